"""The file of known failures, and which runs it excuses."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from hearsay.base.errors import BadInput
from hearsay.campaign.failures.known_failures import (
    KnownFailure,
    near_misses,
    read_known_failures,
    suggest_entry,
    without_signatures,
)
from hearsay.campaign.records import Record, TaskResult
from hearsay.campaign.spec import known_failures_of, read_spec
from hearsay.campaign.task import Task
from hearsay.campaign.workers.known_runs import apply_known_failures
from hearsay.checker.interface.base import Budget
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Verdict
from hearsay.histories.history import History
from hearsay.options.options import RunOptions
from hearsay.worlds.run_result import RunResult
from tests.hearsay.campaign.findings import failing, shrunk, task, task_result
from tests.hearsay.campaign.summary.test_summary import summary
from tests.processes import ROOT

ENTRY = 'signature = "a: b"\nreason = "x"\n'
OPTIONS = RunOptions(
    seed=1, system="db/store.py:fast", settings={"sync": "no"}, workload_options={"max-keys": 2}
)


def checked(*entries: str, other: Verdict | None = None) -> TaskResult:
    """Return the record of a run that shows "set: lost", "set: stale" and "log: lost"."""
    kinds = {"set": ("lost", "stale"), "log": ("lost",)}
    verdicts: dict[str, Verdict] = {
        name: Invalid(anomalies=tuple(anomaly(kind, f"{name} has {kind} items") for kind in some))
        for name, some in kinds.items()
    }
    verdicts |= {} if other is None else {"other": other}
    done = RunResult(verdicts=verdicts, history=History(()), options=OPTIONS)
    known = [KnownFailure(signature=name, reason="x") for name in entries]
    return apply_known_failures(task_result(0, "invalid"), task(0), done, known, Budget())


def anomaly(kind: str, explanation: str) -> Anomaly:
    return Anomaly(kind=kind, explanation=explanation, evidence=())


def test_a_run_is_known_only_if_every_kind_of_anomaly_is_listed() -> None:
    assert checked().found == ("set: lost", "set: stale", "log: lost")
    assert checked("set: stale", "set: lost").found == ("log: lost",)
    whole = checked("set: other", "log: lost", "set: stale", "set: lost")
    assert (whole.verdict, whole.known, whole.has_failed) == ("known", (1, 2, 3), False)


@pytest.mark.parametrize(
    ("cause", "verdict"),
    [
        (Cause.TIME_LIMIT, "inconclusive"),
        (Cause.CHECKER_CRASHED, "environment"),
        (Cause.NOTHING_TO_CHECK, "inconclusive"),
        (Cause.INCOMPLETE_EVIDENCE, "inconclusive"),
    ],
)
def test_a_known_failure_hides_no_unfinished_check(cause: Cause, verdict: str) -> None:
    other = Inconclusive(cause=cause, detail="x")
    assert checked("log: lost", "set: stale", "set: lost", other=other).verdict == verdict
    partly = Invalid((anomaly("odd", "one key is wrong"),), undecided=other)
    known = ("log: lost", "set: stale", "set: lost", "other: odd")
    assert checked(*known, other=partly).verdict == verdict
    assert checked(*known, other=Invalid(partly.anomalies)).verdict == "known"


@pytest.mark.parametrize(
    ("entry", "new"),
    [
        ({"signature": "a: b: stale"}, ("a: b: garbage",)),
        ({"signature": "a: b"}, ("a: b: stale", "a: b: garbage")),
    ],
)
def test_an_entry_with_a_signature_hides_no_other_symptom(
    entry: dict[str, Any], new: tuple[str, ...]
) -> None:
    both = Invalid(tuple(Anomaly("b", "wrong", symptom=name) for name in ("stale", "garbage")))
    done = RunResult(verdicts={"a": both}, history=History(()), options=OPTIONS)
    assert (
        apply_known_failures(
            task_result(0, "invalid"), task(0), done, [KnownFailure(reason="x", **entry)], Budget()
        ).found
        == new
    )


def test_a_new_anomaly_is_reported_even_if_a_known_one_came_first() -> None:
    mixed = checked("set: lost", "log: lost")
    assert (mixed.verdict, mixed.found, mixed.known) == ("invalid", ("set: stale",), (0, 1))
    message = "\n".join((mixed.sentence, *mixed.evidence))
    assert "stale" in message
    assert "lost" not in message


@pytest.mark.parametrize(
    ("field", "fits", "misses"),
    [
        ("workload", "register", "set"),
        ("faults", ("kill",), ("kill", "clock")),
        ("system", "store.py", "store.py:slow"),
        ("nodes", 3, 5),
        ("set", {"sync": False}, {"sync": True}),
        ("option", {"max_keys": 2}, {"other": 2}),
    ],
)
def test_a_field_narrows_an_entry(field: str, fits: object, misses: object) -> None:
    for value in (fits, misses):
        narrowing: dict[str, Any] = {field: value}
        entry = KnownFailure(signature="a: b", reason="x", **narrowing)
        assert len(entry.differences(OPTIONS, ("kill", "pause"))) == (value is misses)


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ('signature = "a: b"', r":1: known\[1\].*reason"),
        ('signature = "a: b"\nreason = ""', r":3: known\[1\].reason: is empty"),
        (ENTRY + 'finding = "a"', r":4: known\[1\].finding"),
        ('signature = "a: b"\nreason = "x"\nfault = []', r":4: known\[1\].fault"),
        ('signature = "stale"\nreason = "x"', r":2: known\[1\].signature: .*CHECKER: KIND"),
        (
            'signature = "any: lost-write"\nreason = "x"',
            r":2: known\[1\].signature: needs the faults",
        ),
        ('signature = "any: lost"\nreason = "x"', r":2: known\[1\].signature: .*any: lost-write"),
        ('signature = []\nreason = "x"', r":2: known\[1\].signature: is empty"),
        ('signature = ["a: b", "c"]\nreason = "x"', r":2: known\[1\].signature: .*CHECKER: KIND"),
        ('reason = "x"', r":1: known\[1\].*signature"),
        (ENTRY + 'faults = ["pause", "kil"]', r":4: known\[1\].faults: .*did you mean kill"),
        (ENTRY + 'faults = ["powre"]', r":4: known\[1\].faults: .*did you mean power"),
        (ENTRY + 'workload = "registr"', r":4: known\[1\].workload: .*did you mean register"),
    ],
)
def test_a_wrong_entry_is_refused_by_line(tmp_path: Path, text: str, problem: str) -> None:
    (file := tmp_path / "known.toml").write_text(f"[[known]]\n{text}\n")
    with pytest.raises(BadInput, match=problem):
        read_known_failures(file, ["store.py"])


@pytest.mark.parametrize(
    ("named", "requested", "injected", "applies"),
    [
        ("kill", ("kill", "pause"), "pause", False),
        ("power", ("power", "kill"), "kill", False),
        ("power", ("kill:all",), "power", True),
        ("kill:once", (), "kill", True),
        ("kill", ("kill:terminate",), "kill:terminate", False),
        ("partition:ring", ("partition",), "partition:bridge", False),
        ("partition", (), "partition:bridge", True),
        ("kill:all", ("kill:all", "partition"), "kill", True),
        ("kill:all", ("kill",), "kill", False),
        ("kill:all", ("kill:all", "kill"), "kill", False),
    ],
)
def test_a_fault_counts_only_if_it_was_injected(
    named: str, requested: tuple[str, ...], injected: str, applies: bool
) -> None:
    entry = KnownFailure(signature="a: b", reason="x", faults=(named,))
    assert bool(entry.differences(RunOptions(seed=1, faults=requested), [injected])) != applies


def test_an_entry_may_name_a_systems_own_fault(tmp_path: Path) -> None:
    own = "class Own(Store):\n    @fault\n    def evict_all(self, node): ...\nsystem = Own()\n"
    store = (ROOT / "docs" / "store" / "system.py").read_text()
    (tmp_path / "own.py").write_text(f"{store}\nfrom hearsay import fault\n{own}")
    matrix = 'world = "live"\nsystem = "own.py"\nrandomize = true\nseeds = "1"\nfaults = "kill"'
    (tmp_path / "night.toml").write_text(f'known = "known.toml"\n[[matrix]]\n{matrix}')
    entries = ('faults = ["evict-all", "power"]', 'system = "other.py"\nworkload = "its-own"')
    (tmp_path / "known.toml").write_text(
        "".join(f"[[known]]\n{ENTRY}{entry}\n" for entry in entries)
    )
    assert len(known_failures_of(read_spec(tmp_path / "night.toml")[0])) == 2


def pasted(folder: Path, tasks: list[Task], *records: Record) -> tuple[KnownFailure, ...]:
    """Return the entries that a summary suggests for its first failure."""
    lines = summary(*records, tasks=0, more_tasks=tasks).groups[0].entry
    (file := folder / "known.toml").write_text("\n".join(lines).replace('n = ""', 'n = "x"'))
    return read_known_failures(file, ["store.py"])


def test_a_suggested_entry_has_what_the_user_set_and_nothing_that_varies(tmp_path: Path) -> None:
    given = {
        "system": "db/store.py",
        "workload": "set",
        "nodes": 5,
        "settings": {"sync": "no", "snapshots": "4"},
        "workload_options": {"max-keys": 2, "clients": "leader"},
    }
    fixed = {"system": "db/store.py", "set": ["sync=no"], "option": {"max_keys": 2}}
    failed = replace(task(0).with_options(given), fixed=fixed)
    result = replace(
        failing(0, "kill", found="a: b"),
        proposed=("any: lost-write",),
        loss_causes=("partition:isolate", "power"),
    )
    (entry,) = pasted(tmp_path, [failed], result)
    assert (entry.signature, entry.faults) == ("any: lost-write", ("partition", "power"))
    assert not entry.differences(OPTIONS, ["power"])
    assert entry.differences(replace(OPTIONS, settings={}, workload_options={}), ["power"]) == [
        'set.sync = "no", and this run had the default',
        "option.max-keys = 2, and this run had the default",
    ]


def test_one_entry_covers_all_runs_of_a_failure(tmp_path: Path) -> None:
    tasks = [
        replace(
            task(number).with_options({"system": "store.py", "nodes": nodes}),
            fixed={"nodes": nodes},
        )
        for number, nodes in enumerate((3, 5))
    ]
    first = replace(failing(0, "kill", found="set: lost"), proposed=("set: lost", "log: lost"))
    second = replace(failing(1, "kill", found="set: lost"), proposed=("set: lost", "set: stale"))
    (entry,) = pasted(tmp_path, tasks, first, second)
    assert list(entry.conditions) == ["system"]

    anomalies = (anomaly("lost", "one"), anomaly("stale", "another"))
    verdicts: dict[str, Verdict] = {"set": Invalid(anomalies), "log": Invalid(anomalies[:1])}
    done = RunResult(verdicts=verdicts, history=History(()), options=OPTIONS)
    result = apply_known_failures(task_result(0, "invalid"), task(0), done, [entry], Budget())
    assert (result.verdict, result.known) == ("known", (0,))


@pytest.mark.parametrize(
    ("shrinking", "other", "faults"),
    [
        (shrunk(0, "power"), "power", ("power",)),
        (replace(shrunk(0, "power"), is_unfinished=True), "power", ()),
        (shrunk(0, "power"), "pause", ()),
        (shrunk(0, "kill"), "power", ()),
    ],
)
def test_a_suggested_entry_names_a_fault_only_if_no_other_will_do(
    tmp_path: Path, shrinking: Record, other: str, faults: tuple[str, ...]
) -> None:
    runs = failing(0, "kill", "power"), failing(1, "kill", other)
    (entry,) = pasted(tmp_path, [task(0), task(1)], *runs, shrinking)
    assert entry.faults == faults


@pytest.mark.parametrize(
    ("entry", "difference"),
    [
        (
            {"signature": "any: lost-write", "faults": ("kill",), "nodes": 1},
            "nodes = 1, and this run had 3",
        ),
        ({"signature": "a: lost-entry", "faults": ("power",)}, 'this run had ["kill"]'),
        ({"signature": "a: lost-entry: x"}, 'x", and this run had "a: lost-entry"'),
        ({"signature": "b: garbage"}, None),
    ],
)
def test_a_near_miss_says_what_differs(entry: dict[str, Any], difference: str | None) -> None:
    known = KnownFailure(reason="x", **entry)
    lines = near_misses([known], {"a: lost-entry": ["any: lost-write"]}, OPTIONS, ["kill"])
    assert [line.endswith(f"{difference}.") for line in lines] == ([True] if difference else [])


def test_only_the_two_closest_entries_are_near_misses() -> None:
    entries = [
        KnownFailure(signature="b: other", reason="unrelated"),
        KnownFailure(signature="a: b", reason="far", nodes=1, workload="set", faults=("kill",)),
        KnownFailure(signature="a: b: stale", reason="near", nodes=1),
        KnownFailure(signature="a: b", reason="nearest", workload="set"),
    ]
    assert near_misses(entries, {"a: b": []}, OPTIONS, []) == (
        'It resembles the known failure "nearest", but that has workload = "set", and this run had'
        ' "register".',
        'It resembles the known failure "near", but that has nodes = 1, and this run had 3; and it'
        ' has signature = "a: b: stale", and this run had "a: b".',
    )


def test_a_setting_that_was_left_alone_is_not_the_word_none() -> None:
    entry = KnownFailure(signature="a: b", reason="x", set={"mode": "None"})
    assert entry.differences(OPTIONS, []) == ['set.mode = "None", and this run had the default']


def test_names_are_checked_in_each_entry_about_one_of_the_systems(tmp_path: Path) -> None:
    entries = ('system = "other.py"\nworkload = "its-own"', 'system = "b.py"\nworkload = "mine"')
    (file := tmp_path / "known.toml").write_text(
        "".join(f"[[known]]\n{ENTRY}{entry}\n" for entry in entries)
    )
    assert len(read_known_failures(file, ["a.py", "b.py"], workloads=["mine"])) == 2
    with pytest.raises(BadInput, match=r"known\[2\].workload"):
        read_known_failures(file, ["a.py", "b.py"])


def test_the_totals_of_a_verdict_stay_only_if_all_its_anomalies_do() -> None:
    lost, stale = anomaly("lost", "one"), anomaly("stale", "another")
    verdicts = {"set": Invalid((lost, stale), note="all at n0", more=5, loss="6 of 9 lost")}
    assert without_signatures(verdicts, ["log: lost"]) == verdicts
    assert without_signatures(verdicts, ["set: lost"]) == {"set": Invalid((stale,))}


@pytest.mark.parametrize(
    ("shared", "needed", "lines"),
    [
        ([], [], []),
        (["kill", "power"], ["power"], ['faults = ["power"]']),
        (["power", "kill"], [], ['# faults = ["kill", "power"]  # Name those that the bug needs.']),
    ],
)
def test_a_suggested_entry_offers_in_a_comment_the_faults_that_may_be_needed(
    shared: list[str], needed: list[str], lines: list[str]
) -> None:
    entry = suggest_entry(["a: b"], [task(0)], shared, needed)
    assert entry == ("[[known]]", 'signature = "a: b"', *lines, 'reason = ""  # Say why.')


def test_a_suggested_entry_with_a_vague_signature_is_limited_to_its_workload() -> None:
    failed = replace(task(0).with_options({"nodes": 5}), fixed={"nodes": 5})
    entry = suggest_entry(["a: b", "a: c: impossible-read"], [failed], [], [])
    assert entry[2:-1] == ('workload = "register"', "nodes = 5")
