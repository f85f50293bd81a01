"""What earlier commits have stored opens whole, with the same verdicts, and stays as it is."""

from __future__ import annotations

import json
import re
import webbrowser
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from hearsay import read_regression
from hearsay.base.exit_codes import ExitCode
from hearsay.base.stored_data.format import VERSION_FIELD, is_version_line
from hearsay.built_in_cluster.simulated.plan import read_plan
from hearsay.campaign.failures.earlier_failures import read_failures
from hearsay.campaign.records import EXIT_CODES
from hearsay.cli.web.app import create_app
from hearsay.store.store import RunDirectory, RunStore
from tests.commands import command, hearsay, hearsay_here
from tests.hearsay.web_client import Client
from tests.processes import eventually
from tests.stored.cluster_by_hand import cluster_up
from tests.stored.samples import (
    CHECKSUMS,
    CLUSTER_ITEMS,
    SAMPLES,
    checksum,
    files_in,
    sample_names,
    unpack,
)
from tests.stored.stored_types import FILES, FORMATS, versions_in
from tests.tiers import full_after

WITH_RUNS = sample_names("simulated", "live", "shrunk", "deterministic", "campaign")


def test_no_sample_is_renewed_or_removed() -> None:
    archives = SAMPLES.glob("*/*")
    present = {f"{checksum(archive)}  {archive.relative_to(SAMPLES)}" for archive in archives}
    assert present == set(CHECKSUMS.read_text().splitlines())


@pytest.mark.cpu_allowance(2)
def test_every_version_of_every_format_has_a_sample(tmp_path: Path) -> None:
    for name in sample_names():
        unpack(name, tmp_path / name)

    for name, file_format in FORMATS.items():
        sampled = {
            version
            for file in tmp_path.rglob(FILES[name][0])
            for version in versions_in(file, name)
        }
        released = set(range(file_format.first_version, file_format.version + 1))
        assert sampled == released, f"{name} needs a sample: python -m tests.stored.freeze"


@pytest.mark.parametrize("name", sample_names())
def test_a_sample_has_no_path_of_a_machine(name: str, tmp_path: Path) -> None:
    machine_path = re.compile(rb"(?<![\w.])/(home|root|tmp|work|opt|mnt|srv|Users|user)/[\w.-]*")
    found = (machine_path.search(text) for text in files_in(unpack(name, tmp_path)).values())
    assert [path[0] for path in found if path] == []


def dropped_fields(stored: Any, decoded: Any, path: str) -> Iterator[str]:
    """Yield the paths of the values that decoding has ignored; an empty one may be a default."""
    if isinstance(stored, dict) and isinstance(decoded, dict):
        for name, value in stored.items():
            if name in decoded:
                yield from dropped_fields(value, decoded[name], f"{path}.{name}")
            elif value and name != VERSION_FIELD:
                yield f"{path}.{name}"
    elif isinstance(stored, list) and isinstance(decoded, list):
        for pair in zip(stored, decoded, strict=True):
            yield from dropped_fields(*pair, f"{path}[]")


@pytest.mark.deep
@pytest.mark.parametrize("name", sample_names())
def test_today_s_types_have_a_place_for_every_field(name: str, tmp_path: Path) -> None:
    unpack(name, tmp_path)
    dropped, document_count = set[str](), 0
    for format_name, (pattern, stored_type) in FILES.items():
        for file in tmp_path.rglob(pattern) if stored_type else ():
            text, version = file.read_bytes(), min(versions_in(file, format_name))
            documents = text.splitlines() if file.suffix == ".jsonl" else [text]
            for document in documents:
                if is_version_line(document):
                    continue
                upgraded = FORMATS[format_name].upgrade(document, version)
                decoded = msgspec.json.encode(msgspec.json.decode(upgraded, type=stored_type))
                dropped.update(dropped_fields(json.loads(upgraded), json.loads(decoded), file.name))
                document_count += 1
    assert document_count > 0
    assert dropped == set()


def verdict_of(run: RunDirectory) -> tuple[str, list[str]]:
    verdict = json.loads(run.verdict.read_text())
    return verdict["verdict"], verdict.get("signatures", [])


@pytest.mark.deep
@pytest.mark.parametrize("name", WITH_RUNS)
def test_every_command_reads_the_runs_and_gives_their_verdicts(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(webbrowser, "open", lambda _: True)
    project = unpack(name, tmp_path / "project")
    runs = list(RunStore(project / "runs").runs())
    before = files_in(project)

    listed = json.loads(hearsay_here("runs", "--json", cwd=project).stdout)
    assert sorted(row["verdict"] for row in listed) == sorted(verdict_of(run)[0] for run in runs)

    for run in runs:
        verdict, signatures = verdict_of(run)
        commands: list[tuple[str | Path, ...]] = [("log",), ("report",)]
        commands += (
            ("export", "--to", to, "--out", tmp_path / to) for to in ("perfetto", "edn", "csv")
        )
        for verb, *options in commands:
            done = hearsay_here(verb, run.path, *options, cwd=project)
            assert done.returncode == ExitCode.VALID, done

        assert hearsay_here("check", run.path, cwd=project).returncode == EXIT_CODES[verdict]
        assert verdict_of(run) == (verdict, signatures)
        assert "could not be collected" not in run.report.read_text()

    # A new check replaces the verdict, and nothing else.
    after = files_in(project)
    assert {path.name for path in before if after[path] != before[path]} <= {"verdict.json"}


@pytest.mark.parametrize("name", sample_names("simulated"))
@pytest.mark.cpu_allowance(2)
def test_the_plan_the_regression_file_and_the_export_of_a_simulated_run_open(
    name: str, tmp_path: Path
) -> None:
    project = unpack(name, tmp_path)
    runs = list(RunStore(project / "runs").runs())
    assert {read_plan(run).options.workload for run in runs} == {"register"}

    (shrunk,) = (run.shrunk for run in runs if run.shrunk.exists())
    regression = read_regression(shrunk)
    assert str(regression.failure) == "linearizable: nonlinearizable: stale-read"
    assert regression.options.reads == "local"

    assert hearsay_here("check", project / "export.edn").returncode == ExitCode.INVALID


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize("name", full_after(1, sample_names("shrunk")))
def test_the_schedules_of_a_shrunk_run_can_be_run(name: str, tmp_path: Path) -> None:
    project = unpack(name, tmp_path)
    (schedule,) = project.glob("runs/*/*/schedule.toml")
    for file in (schedule, schedule.with_suffix(".json")):
        options = ("--schedule", file, "--nodes", "1", "--seeds", "1", "--jobs", "1", "--keep")
        assert hearsay("simulate", *options, "--store", file.suffix, cwd=project).returncode in {
            0,
            3,
        }
        (run,) = RunStore(project / file.suffix).runs()
        assert "kill" in run.read_schedule().describe()


@pytest.mark.deep
@pytest.mark.parametrize("name", sample_names("campaign"))
def test_campaigns_are_served_with_their_failures(name: str, tmp_path: Path) -> None:
    store = unpack(name, tmp_path) / "runs"
    summaries = sorted(store.glob("campaigns/nightly/*/summary.json"))
    assert len(summaries) == 2

    browser = Client(create_app(store))
    for summary in summaries:
        page = browser.get(f"/store/{summary.parent.relative_to(store)}/summary.html")
        assert page.status_code == 200
        assert "stale-read" in page.text


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize("name", full_after(2, sample_names("campaign")))
def test_a_campaign_tries_the_kept_failures_and_keeps_them(name: str, tmp_path: Path) -> None:
    project = unpack(name, tmp_path)
    file = project / "runs/campaigns/nightly.failures.json"
    kept = {failure.signature for failure in read_failures(file)}
    assert len(kept) == file.read_text().count('"signature"') > 1

    # Only the simulated matrix is left, which is quick.
    simulated, _, _ = (project / "nightly.toml").read_text().rpartition("[[matrix]]")
    (project / "nightly.toml").write_text(simulated.replace('"stale-read"', '"none"'))
    hearsay("campaign", "nightly.toml", "--jobs", "1", cwd=project)

    summary = json.loads(max(project.glob("runs/campaigns/nightly/*/summary.json")).read_text())
    assert {retried["failure"]["signature"] for retried in summary["earlier"]} == kept
    assert {failure.signature for failure in read_failures(file)} >= kept


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize("name", sample_names("cluster"))
def test_a_cluster_starts_with_all_its_data(name: str, tmp_path: Path) -> None:
    project = unpack(name, tmp_path)
    assert list(project.glob("cluster-data/n*/snapshot-*.bin"))

    with cluster_up(command(), project, "--gateway-port", "0") as gateway:
        gateway.post("/put_all", json=[{"item": "new"}]).raise_for_status()
        # The log comes from one node, which may lag behind.
        eventually(lambda: {"item": "new"} in gateway.get("/log").json())
        assert gateway.get("/log").json()[: len(CLUSTER_ITEMS)] == CLUSTER_ITEMS
