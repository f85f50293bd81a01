"""The run store's index finds all runs, even after it or the run directories were changed."""

from __future__ import annotations

import os
import shutil
from collections.abc import Sequence
from contextlib import closing
from pathlib import Path

import pytest
from msgspec.structs import replace

from hearsay.base.units import Nanos
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.cluster.event import FaultBegan, Note
from hearsay.histories.journal.journal import JournalWriter
from hearsay.options.options import RunOptions
from hearsay.store.index import FILE_NAME, RunFilter, RunIndex, RunSummary
from hearsay.store.store import RunDirectory, RunStore
from hearsay.store.verdict_file import write_verdicts
from tests.checker.verdicts.verdicts import valid
from tests.hearsay.store.searching import search_runs
from tests.hearsay.store.test_store import record

INVALID = Invalid(
    (Anomaly(kind="lost update", source="s", evidence=(1,), explanation="n1 forgot 7"),)
)


def stored(
    root: Path,
    options: RunOptions,
    verdict: Verdict | None,
    started: str = "2026-01-02T03:04:05Z",
    injected: Sequence[str] = (),
) -> RunDirectory:
    campaign = "nightly/1" if options.seed == 3 else ""
    changed = replace(record(), options=options, command=options.command(), started=started)
    run = RunStore(root).create(replace(changed, campaign=campaign))
    if injected:
        with JournalWriter(run.journal) as journal:
            journal.write(Note(time=Nanos(0), text='{"event":"fault_began","kind":"clock"}'))
            for number, kind in enumerate(injected):
                began = FaultBegan(time=Nanos(0), fault=number, kind=kind, nodes=(), detail="")
                journal.write(began)
    if verdict is not None:
        run_check(root, run, verdict)
    return run


def run_check(root: Path, run: RunDirectory, verdict: Verdict) -> None:
    write_verdicts(run.verdict, {"checker": verdict})
    RunStore(root).record_verdict(run, verdict)


@pytest.fixture
def store(tmp_path: Path) -> Path:
    root = tmp_path / "runs"
    stored(root, RunOptions(seed=1), valid("4 keys"), "2026-01-01T00:00:00Z", ["pause"])
    stored(root, RunOptions(seed=2, bug="stale-read", faults=("kill",)), INVALID, injected=["kill"])
    stored(
        root,
        RunOptions(seed=3, workload="set", faults=()),
        Inconclusive(Cause.TIME_LIMIT, "60 s"),
    )
    stored(
        root,
        RunOptions(seed=4, workload="set", faults=("disk",)),
        None,
        "2026-03-01T10:00:00Z",
        ["disk:slow"],
    )
    return root


def seeds(root: Path, which: RunFilter) -> list[int]:
    return sorted(run.seed for run in search_runs(root, which))


@pytest.mark.parametrize(
    ("which", "expected"),
    [
        (RunFilter(), [1, 2, 3, 4]),
        (RunFilter(verdict="valid"), [1]),
        (RunFilter(verdict="invalid"), [2]),
        (RunFilter(verdict="not checked"), [4]),
        (RunFilter(workload="set"), [3, 4]),
        (RunFilter(fault="kill"), [2]),
        (RunFilter(fault="kill:once"), [2]),
        (RunFilter(fault="pause"), [1]),
        (RunFilter(fault="clock"), []),
        (RunFilter(fault="disk"), [4]),
        (RunFilter(fault="disk:full"), []),
        (RunFilter(fault="none"), [3]),
        (RunFilter(fault="kil"), []),
        (RunFilter(fault="disk:slow"), [4]),
        (RunFilter(fault="kill:loop"), []),
        (RunFilter(bug="stale-read"), [2]),
        (RunFilter(bug="any"), [2]),
        (RunFilter(bug="none"), [1, 3, 4]),
        (RunFilter(since="2026-01-02"), [2, 3, 4]),
        (RunFilter(before="2026-01-03"), [1, 2, 3]),
        (RunFilter(since="2026-01-02T03:04:05Z", before="2026-01-02T03:04:06Z"), [2, 3]),
        (RunFilter(campaign="nightly/1"), [3]),
        (RunFilter(text="FORGOT"), [2]),
        (RunFilter(text="lost update"), [2]),
        (RunFilter(text="%"), []),
        (RunFilter(workload="set", verdict="inconclusive"), [3]),
    ],
)
def test_a_filter_finds_exactly_what_fits(
    store: Path, which: RunFilter, expected: list[int]
) -> None:
    assert seeds(store, which) == expected


def test_another_tools_name_finds_only_the_runs_that_used_it(tmp_path: Path) -> None:
    for seed, alias in enumerate((None, "g-counter", "pn-counter")):
        stored(tmp_path, RunOptions(seed=seed, workload="counter", workload_alias=alias), valid())
    assert seeds(tmp_path, RunFilter(workload="g-counter")) == [1]
    assert seeds(tmp_path, RunFilter(workload="counter")) == [0, 1, 2]


def test_a_search_finds_the_runs_of_a_system(store: Path) -> None:
    stored(store, RunOptions(seed=9, system="redis"), None)
    assert seeds(store, RunFilter(text="Redis")) == [9]


def test_runs_come_newest_first_in_pages(store: Path) -> None:
    with closing(RunIndex(store)) as index:
        index.refresh()
        assert [run.seed for run in index.search(limit=2)] == [4, 3]
        assert [run.seed for run in index.search(limit=2, offset=2)] == [2, 1]
        assert index.count(RunFilter(workload="set")) == 2
        assert index.distinct("workload") == ("register", "set")
        assert index.distinct("bug") == ("stale-read",)


def test_a_row_says_what_the_files_say(store: Path) -> None:
    (run,) = search_runs(store, RunFilter(bug="stale-read"))
    assert run == RunSummary(
        name="register/20260102T030405Z-2",
        workload="register",
        started="2026-01-02T03:04:05Z",
        seed=2,
        nodes=3,
        faults=("kill",),
        injected_faults=("kill",),
        system="gossip-raft",
        bug="stale-read",
        simulated=False,
        verdict="invalid",
        sentence="Invalid: n1 forgot 7",
        description="n1 forgot 7",
        found=("checker: lost update",),
        campaign="",
        size=run.size,
    )
    assert run.size > 0
    assert run.title == "20260102T030405Z-2"


def age(root: Path) -> None:
    """Make all folders in ``root`` look old, so that the index trusts what it has cached.

    The index always rereads a folder that changed in the last two seconds.
    """
    for folder in root.iterdir():
        if folder.is_dir() and not folder.is_symlink():
            os.utime(folder, ns=(10**18, 10**18))


def test_an_index_that_has_seen_all_follows_every_change(store: Path) -> None:
    age(store)
    with closing(RunIndex(store)) as index:
        assert index.refresh() == 4
        assert index.refresh() == 0
        fresh = stored(store, RunOptions(seed=5), None)
        assert index.refresh() == 1
        assert index.search(RunFilter(verdict="not checked", workload="register"))[0].seed == 5
        run_check(store, fresh, valid())
        assert index.refresh() == 1
        assert len(index.search(RunFilter(verdict="valid"))) == 2
        run_check(store, fresh, INVALID)
        assert index.refresh() == 1
        assert len(index.search(RunFilter(verdict="invalid"))) == 2
        shutil.rmtree(fresh.path)
        assert index.refresh() == 1
        assert index.count() == 4
        shutil.rmtree(store / "set")
        assert index.refresh() == 2
        assert index.count() == 2


def test_a_verdict_written_without_a_word_to_the_store_is_seen(store: Path) -> None:
    age(store)
    with closing(RunIndex(store)) as index:
        index.refresh()
        age(store)
        index.refresh()
        (run,) = index.search(RunFilter(verdict="not checked"))
        write_verdicts(store / run.name / "verdict.json", {"c": valid()})
        assert index.refresh() == 1
        assert index.count(RunFilter(verdict="not checked")) == 0


def test_a_rebuilt_index_is_the_same(store: Path) -> None:
    with closing(RunIndex(store)) as index:
        index.refresh()
        before = index.search()
        assert index.rebuild() == 4
        assert index.search() == before


@pytest.mark.parametrize("damage", ["garbage", "other layout", "gone"])
def test_a_damaged_index_is_made_afresh(store: Path, damage: str) -> None:
    before = search_runs(store)
    path = store / FILE_NAME
    if damage == "garbage":
        path.write_bytes(b"no database at all" * 1000)
    elif damage == "other layout":
        with closing(RunIndex(store)) as index:
            index._database.execute("pragma user_version = 99")
    else:
        path.unlink()
    assert search_runs(store) == before


def test_a_read_only_store_is_listed_without_its_index(
    store: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    search_runs(store)
    stored(store, RunOptions(seed=5), valid())
    before = (store / FILE_NAME).read_bytes()
    monkeypatch.setattr(os, "access", lambda *_: False)  # Permissions do not stop root.
    assert seeds(store, RunFilter()) == [1, 2, 3, 4, 5]
    assert (store / FILE_NAME).read_bytes() == before


@pytest.mark.parametrize("suffix", ["journal", "wal"])
def test_an_index_that_comes_with_a_journal_is_not_opened(store: Path, suffix: str) -> None:
    search_runs(store)
    stored(store, RunOptions(seed=5), valid())
    (journal := store / f"{FILE_NAME}-{suffix}").write_text("from a stranger")
    assert seeds(store, RunFilter()) == [1, 2, 3, 4, 5]
    assert journal.read_text() == "from a stranger"


def test_a_broken_run_is_one_row_and_breaks_no_other(store: Path) -> None:
    (run,) = search_runs(store, RunFilter(verdict="valid"))
    (store / run.name / "run.json").write_text("{")
    (other,) = search_runs(store, RunFilter(verdict="invalid"))
    (store / other.name / "verdict.json").write_text("[]")
    with closing(RunIndex(store)) as index:
        index.rebuild()
        found = index.search(RunFilter(verdict="unreadable"))
    assert {one.name for one in found} == {run.name, other.name}
    assert all(one.sentence for one in found)


def test_an_empty_or_missing_store_has_no_runs(tmp_path: Path) -> None:
    assert search_runs(tmp_path) == []
    assert search_runs(tmp_path / "nowhere") == []
    assert not (tmp_path / "nowhere").exists()


def test_index_leaves_out_what_is_no_run(store: Path) -> None:
    (store / "register" / "notes").mkdir()
    (store / "campaigns" / "x").mkdir(parents=True)
    (store / "file").write_text("")
    assert seeds(store, RunFilter()) == [1, 2, 3, 4]


def test_two_at_once_do_not_disturb_each_other(store: Path) -> None:
    with closing(RunIndex(store)) as one, closing(RunIndex(store)) as other:
        one.refresh()
        assert other.refresh() == 0 or other.count() == 4
        assert one.search() == other.search()


def test_the_campaign_is_stored_with_the_run(store: Path) -> None:
    (run,) = search_runs(store, RunFilter(campaign="nightly/1"))
    record = RunDirectory(store / run.name).read_record()
    assert replace(record, campaign="").campaign == ""
    assert record.campaign == "nightly/1"
