"""Describe the types of each stored format as text, with only what shows in its files."""

from __future__ import annotations

import tomllib
from collections.abc import Iterator
from dataclasses import fields
from pathlib import Path
from typing import Any

import msgspec
from google.protobuf.descriptor import Descriptor
from msgspec import inspect

from hearsay.base.stored_data import formats
from hearsay.base.stored_data.format import VERSION_FIELD, Format
from hearsay.built_in_cluster.adapter.client_log import Attempt
from hearsay.built_in_cluster.simulated.guarantees import Guarantees
from hearsay.built_in_cluster.simulated.shrinking.regression import Regression
from hearsay.campaign.failures.earlier_failures import KeptFailures
from hearsay.campaign.records import CampaignRecord, Record
from hearsay.campaign.summary.summary import Summary
from hearsay.campaign.workers.run_notes import RunNote
from hearsay.histories.cluster.event import Event
from hearsay.histories.cluster.observation import Observation
from hearsay.histories.cluster.poll import NodePoll
from hearsay.histories.cluster.trace import NodeEvent
from hearsay.histories.journal.messages import MessageCounts, RecordedMessage
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.protos.generated import write_ahead_log_pb2
from hearsay.shrinking.bisection import Bisection
from hearsay.store.record import RunRecord
from hearsay.store.trace_digests import TraceDigests
from hearsay.store.verdict_file import VerdictFile
from hearsay.system_under_test.gossip_raft.core.config import NodeConfig
from hearsay.system_under_test.gossip_raft.runtime import configuration
from hearsay.system_under_test.gossip_raft.runtime.disk.write_ahead_log import payload_at
from hearsay.system_under_test.gossip_raft.simulation.audits.catalogue import AuditReport
from hearsay.system_under_test.gossip_raft.simulation.cluster import ClusterOptions
from hearsay.worlds.live.deterministic.machine_record import MachineRecord

FORMATS = {name: value for name, value in vars(formats).items() if isinstance(value, Format)}

FILES: dict[str, tuple[str, Any]] = {
    "RUN": ("run.json", RunRecord),
    "JOURNAL": ("journal.jsonl", Event),
    "SCHEDULE": ("schedule.json", Schedule),
    "VERDICT": ("verdict.json", VerdictFile),
    "POLLS": ("polls.jsonl", NodePoll),
    "OBSERVATIONS": ("observations.jsonl", Observation),
    "MESSAGES": ("messages.jsonl", RecordedMessage | dict[str, int]),
    "CLIENT_LOG": ("clients.jsonl", Attempt),
    "TRACE": ("trace.jsonl", NodeEvent),
    "TRACE_DIGESTS": ("traces.json", TraceDigests),
    "AUDIT_REPORT": ("audits.json", AuditReport),
    "MACHINE": ("machine.json", MachineRecord),
    "BISECTION": ("bisection.json", Bisection),
    "REGRESSION": ("shrunk.json", Regression),
    "TOML_SCHEDULE": ("schedule.toml", None),
    "CAMPAIGN": ("campaign.json", CampaignRecord),
    "CAMPAIGN_RESULT": ("records.jsonl", Record),
    "RUN_NOTE": ("under-way/*.json", RunNote),
    "SUMMARY": ("summary.json", Summary),
    "KEPT_FAILURES": ("*.failures.json", KeptFailures),
    "CLUSTER_CONFIGURATION": ("cluster-configuration.json", None),
    "WRITE_AHEAD_LOG": ("wal.log", None),
}
"""The name of each format's files, and the type that msgspec decodes them as, if it does."""


def schema_of(name: str) -> list[str]:
    """Return one line for each field and each allowed value of the format ``name``."""
    # These fields are dicts to the types that hold them.
    node_settings = sorted(f"world.node.{field.name}" for field in fields(NodeConfig))
    match name:
        case "RUN":
            parts = {"": RunRecord, "world": ClusterOptions, "guarantees": Guarantees}
            lines = (line for path, part in parts.items() for line in describe(part, path))
            return [*lines, *node_settings]
        case "REGRESSION":
            return [*describe(Regression), *node_settings]
        case "MESSAGES":
            return [*describe(RecordedMessage), *describe(MessageCounts, "last line")]
        case "TOML_SCHEDULE":  # Its keys are the names of these fields.
            return describe(Schedule)
        case "CLUSTER_CONFIGURATION":
            timing = (*configuration._TIMING_MS, *configuration._TIMING_COUNTS)
            sections = (field.name for field in fields(configuration.Configuration))
            return sorted((*sections, *timing, *configuration._TOPOLOGY_FIELDS))
        case "WRITE_AHEAD_LOG":
            seen: set[str] = set()
            messages = (write_ahead_log_pb2.Record, write_ahead_log_pb2.SnapshotFile)
            return [
                line for kind in messages for line in _proto(kind.DESCRIPTOR, kind.__name__, seen)
            ]
        case _:
            return describe(FILES[name][1])


def describe(stored_type: Any, path: str = "") -> list[str]:
    """Describe a type by the paths in its JSON, so that renaming a class changes nothing."""
    return list(_lines(inspect.type_info(stored_type), path, {}))


def _lines(kind: inspect.Type, path: str, seen: dict[type, str]) -> Iterator[str]:
    match kind:
        case inspect.Metadata():
            yield from _lines(kind.type, path, seen)
        case inspect.UnionType():
            yield from _union(kind, path, seen)
        case inspect.StructType() | inspect.DataclassType() | inspect.NamedTupleType():
            yield from _record(kind, path, seen)
        case inspect.DictType():
            yield from _lines(kind.key_type, f"{path}{{key}}", seen)
            yield from _lines(kind.value_type, f"{path}{{}}", seen)
        case inspect.TupleType():
            for index, item in enumerate(kind.item_types):
                yield from _lines(item, f"{path}[{index}]", seen)
        case inspect.CollectionType():
            yield from _lines(kind.item_type, f"{path}[]", seen)
        case _:
            yield f"{path}: {_values_of(kind)}"


def _union(kind: inspect.UnionType, path: str, seen: dict[type, str]) -> Iterator[str]:
    """Describe the members; those that have occurred before, such as a fault's targets, briefly."""
    known = []
    for member in sorted(kind.types, key=_tag_or_name):
        if isinstance(member, inspect.StructType) and member.tag and member.cls in seen:
            known.append(member.tag)
        else:
            yield from _lines(member, path, seen)
    if known:
        yield f"{path}: as above, {known}"


def _record(
    kind: inspect.StructType | inspect.DataclassType | inspect.NamedTupleType,
    path: str,
    seen: dict[type, str],
) -> Iterator[str]:
    is_array, omits_defaults = isinstance(kind, inspect.NamedTupleType), False
    if isinstance(kind, inspect.StructType):
        is_array, omits_defaults = kind.array_like, kind.cls.__struct_config__.omit_defaults
        path += "" if kind.tag is None else f"<{kind.tag_field}={kind.tag}>"
    if seen.setdefault(kind.cls, path) != path:
        yield f"{path}: as {seen[kind.cls]}"
        return

    yield f"{path}: {'array' if is_array else 'object'}"
    named = {
        f"{index} {field.name}" if is_array else field.encode_name: field
        for index, field in enumerate(kind.fields)
    }
    for name, field in sorted(named.items()):
        optional = "" if field.required else "?"
        yield from _lines(field.type, f"{path}.{name}{optional}", seen)
        # A file that leaves a field out means this value.
        if omits_defaults and field.default not in (msgspec.NODEFAULT, msgspec.UNSET):
            yield f"{path}.{name} = {msgspec.json.encode(field.default).decode()}"


def _values_of(kind: inspect.Type) -> str:
    match kind:
        case inspect.EnumType():
            return f"one of {sorted(member.value for member in kind.cls)}"
        case inspect.LiteralType():
            return f"one of {sorted(kind.values, key=str)}"
        case _:
            return _tag_or_name(kind)


def _tag_or_name(kind: inspect.Type) -> str:
    return str(getattr(kind, "tag", "") or type(kind).__name__.removesuffix("Type").lower())


def _proto(message: Descriptor, path: str, seen: set[str]) -> Iterator[str]:
    """Describe the fields by their numbers; their names are in no file."""
    if message.full_name in seen:
        return
    seen.add(message.full_name)
    for field in sorted(message.fields, key=lambda field: field.number):
        yield f"{path}.{field.number}: type {field.type}{' repeated' if field.is_repeated else ''}"
        if field.message_type is not None:
            yield from _proto(field.message_type, f"{path}.{field.number}", seen)


def versions_in(file: Path, name: str) -> set[int]:
    """Return the versions that a file of the format ``name`` has; most have only one."""
    file_format, text = FORMATS[name], file.read_bytes()
    match name:
        case "WRITE_AHEAD_LOG":
            return {write_ahead_log_pb2.Record.FromString(payload_at(text, 0) or b"").owner.version}
        case "TOML_SCHEDULE":
            return {file_format.known_version(tomllib.loads(text.decode()).get(VERSION_FIELD))}
        case "TRACE":  # It states no version, and the second has only added this field.
            return {2 if b'"results":' in text else 1}
        case "CAMPAIGN_RESULT":
            return set(map(file_format.version_of, text.splitlines()))
        case _:
            first = text.partition(b"\n")[0] if file.suffix == ".jsonl" else text
            return {file_format.version_of(first)}
