"""A file of an unknown version is refused by its version, and is left as it is."""

from __future__ import annotations

import json
import re
from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.names import NodeId
from hearsay.base.stored_data.documents import read_document, write_document
from hearsay.base.stored_data.format import Format, UnknownVersion
from hearsay.base.stored_data.migrations import unchanged
from hearsay.built_in_cluster.simulated.shrinking.regression import read_regression
from hearsay.campaign.records import CampaignDirectory, read_campaign
from hearsay.cli.web.app import create_app
from hearsay.protos.generated import write_ahead_log_pb2 as wire
from hearsay.store.trace_digests import TraceDigests
from hearsay.system_under_test.gossip_raft.core.log.durable_log import Owner
from hearsay.system_under_test.gossip_raft.core.types import Incarnation
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import DataDirectory, FileStorage
from hearsay.system_under_test.gossip_raft.runtime.disk.write_ahead_log import frame
from hearsay.system_under_test.gossip_raft.runtime.errors import UnknownLogVersion
from tests.commands import hearsay_here
from tests.hearsay.web_client import Client
from tests.stored.samples import files_in, sample_names, unpack

NEWER = "a newer version of Hearsay wrote this file (schema_version 99,"
NEWER_LOG = frame(0, wire.Record(owner=wire.Owner(version=99, cluster="hand", node="n1")))
FORMAT = Format(first_version=2, migrations=(unchanged,))


def newest(kind: str, folder: Path) -> Path:
    return unpack(sample_names(kind)[-1], folder)


def make_newer(file: Path) -> None:
    """Replace a file by one of version 99, which has nothing else in common with it."""
    texts = {
        ".json": '{"everything": "else", "schema_version": 99}\n',
        ".jsonl": '{"schema_version": 99}\n{"everything": "else"}\n',
        ".toml": 'schema_version = 99\neverything = "else"\n',
    }
    file.write_bytes(NEWER_LOG if file.name == "wal.log" else texts[file.suffix].encode())


@pytest.mark.parametrize("stated", [1, 4, 0, -1, "2", 2.0, True, [2]])
def test_only_the_versions_from_the_first_to_today_s_are_known(stated: object) -> None:
    assert [FORMAT.known_version(version) for version in (None, 2, 3)] == [2, 2, 3]
    with pytest.raises(UnknownVersion, match="schema_version"):
        FORMAT.version_of(json.dumps({"schema_version": stated}).encode())


def test_a_document_replaces_any_file_but_one_of_an_unknown_version(tmp_path: Path) -> None:
    file, value = tmp_path / "file.json", TraceDigests({"n0": "ab"})
    for older in ('{"schema_version": 2}', '{"schema_vers'):
        file.write_text(older)
        write_document(file, FORMAT, value)
        assert read_document(file, FORMAT, TraceDigests) == value

    file.write_text('{"schema_version": 4}')
    with pytest.raises(BadInput, match="newer version"):
        write_document(file, FORMAT, value)
    assert file.read_text() == '{"schema_version": 4}'


@pytest.mark.deep
@pytest.mark.parametrize(
    ("kind", "pattern", "command"),
    [
        ("simulated", "runs/*/*/run.json", "check {run}"),
        ("simulated", "runs/*/*/journal.jsonl", "check {run}"),
        ("simulated", "runs/*/*/journal.jsonl", "log {run}"),
        ("simulated", "runs/*/*/audits.json", "check {run}"),
        ("simulated", "runs/*/*/traces.json", "check {run}"),
        ("simulated", "runs/*/*/schedule.json", "replay {run}"),
        ("simulated", "runs/*/*/bisection.json", "bisect {run}"),
        ("simulated", "runs/*/*/verdict.json", "export {run} --to dot"),
        ("live", "runs/*/*/polls.jsonl", "check {run}"),
        ("live", "runs/*/*/clients.jsonl", "check {run}"),
        ("live", "runs/*/*/messages.jsonl", "check {run}"),
        ("live", "runs/*/*/observations.jsonl", "log {run}"),
        ("live", "runs/*/*/nodes/n0/trace.jsonl", "check {folder}/.."),
        ("shrunk", "runs/*/*/schedule.toml", "run --schedule {file}"),
        ("deterministic", "runs/*/*/machine.json", "replay {run} --until 1"),
        ("campaign", "runs/campaigns/*.failures.json", "campaign nightly.toml"),
        ("cluster", "cluster-data/cluster-configuration.json", "cluster up"),
        ("cluster", "cluster-data/n1/wal.log", "cluster up --rebuild"),
        ("cluster", "cluster-data/n1/wal.log", "cluster node n1 --rebuild"),
    ],
)
def test_a_command_refuses_a_newer_file(
    kind: str, pattern: str, command: str, tmp_path: Path
) -> None:
    project = newest(kind, tmp_path)
    file = max(project.glob(pattern))
    make_newer(file)
    before = files_in(project)

    arguments = command.format(run=file.parent, folder=file.parent, file=file).split()
    done = hearsay_here(*arguments, cwd=project)

    assert done.returncode == ExitCode.BAD_INPUT, done
    assert NEWER in " ".join(done.stderr.split())
    assert file.name in done.stderr
    assert files_in(project).items() >= before.items()


@pytest.mark.deep
def test_a_check_leaves_the_verdict_of_a_newer_hearsay_alone(tmp_path: Path) -> None:
    project = newest("deterministic", tmp_path)
    (file,) = project.glob("runs/*/*/verdict.json")
    make_newer(file)
    before = file.read_bytes()

    done = hearsay_here("check", file.parent, cwd=project)

    assert done.returncode == ExitCode.INVALID
    assert NEWER in " ".join((done.stdout + done.stderr).split())
    assert file.read_bytes() == before


@pytest.mark.deep
def test_an_export_of_a_newer_journal_is_refused(tmp_path: Path) -> None:
    file = newest("simulated", tmp_path) / "export.edn"
    file.write_text(re.sub(r'(schema_version\\":)\d+', r"\g<1>99", file.read_text()))

    done = hearsay_here("check", file)

    assert done.returncode == ExitCode.BAD_INPUT
    assert NEWER in " ".join(done.stderr.split())


@pytest.mark.deep
def test_the_newer_files_of_a_campaign_and_of_a_regression_test_are_refused(tmp_path: Path) -> None:
    store = newest("campaign", tmp_path) / "runs"
    folder = max(store.glob("campaigns/nightly/*"))
    regression = max(store.glob("*/*/shrunk.json"))
    for file in (regression, *folder.glob("*.json*")):
        make_newer(file)

    with pytest.raises(BadInput, match=re.escape(NEWER)):
        read_regression(regression)
    with pytest.raises(BadInput, match=re.escape(NEWER)):
        read_campaign(folder)
    with CampaignDirectory(folder) as directory, pytest.raises(BadInput, match=re.escape(NEWER)):
        directory.read_findings()
    assert (
        NEWER
        in Client(create_app(store)).get(f"/store/{folder.relative_to(store)}/summary.html").text
    )


async def test_a_node_does_not_take_a_newer_log_for_a_damaged_one(tmp_path: Path) -> None:
    (tmp_path / "wal.log").write_bytes(NEWER_LOG)
    directory = DataDirectory(tmp_path)
    owner = Owner("hand", NodeId("n1"))
    storage = FileStorage(directory, owner, lambda _: None, rebuild_incarnation=Incarnation(2))

    with pytest.raises(UnknownLogVersion, match="newer version"):
        storage.load()
    storage.close()
    directory.close()

    assert [text for text in files_in(tmp_path).values() if text] == [NEWER_LOG]
