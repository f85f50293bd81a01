"""Read ``cluster-configuration.json``, which names the nodes of a cluster and their addresses.

::

    {"cluster": "demo",
     "nodes": {"n0": {"address": "127.0.0.1:7001"}, "n1": {"address": "127.0.0.1:7002"}},
     "gateway": {"address": "127.0.0.1:8000"},
     "timing": {"heartbeat_interval_ms": 100},
     "topology": {"heartbeats": "gossip", "shape": "chained", "children_max": 2}}

``gateway``, ``timing`` and ``topology`` are optional. Every address is on 127.0.0.1.

``"members": ["n0", ...]`` names the first members of the cluster if not all nodes are; the others
join when they are added with AdministerRPC.

Every error is a ``ConfigurationError`` that names the file and the field. Unknown fields are
errors, too.
"""

from __future__ import annotations

import json
import re
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, NoReturn

from hearsay.base.errors import BadField
from hearsay.base.files import read_saved_text
from hearsay.base.names import NodeId
from hearsay.base.spelling import explain_syntax_error, not_one_of, suggest_choices
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.format import VERSION_FIELD, UnknownVersion
from hearsay.base.toml_lines import NUMBER_MAX
from hearsay.base.units import MS
from hearsay.system_under_test.gossip_raft.core.config import (
    HeartbeatMode,
    NodeConfig,
    ReplicationShape,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import ConfigurationError

LOOPBACK: Final = "127.0.0.1"
FILE_NAME: Final = "cluster-configuration.json"

_TIMING_MS: Final = (
    "election_timeout_min",
    "election_timeout_max",
    "heartbeat_interval",
    "pull_wait",
    "commit_notice_delay",
    "request_timeout",
)
_TIMING_COUNTS: Final = (
    "fanout",
    "entries_max",
    "batch_bytes_max",
    "clock_drift_max_ppm",
    "suspicion_intervals",
    "indirect_probes",
    "writes_waiting_max",
    "reads_waiting_max",
    "uncommitted_bytes_max",
    "uncommitted_operations_max",
    "request_bytes_max",
    "inbox_max",
    "snapshot_entries_max",
    "snapshot_bytes_max",
    "log_keep",
    "snapshot_chunk_bytes",
)
_TOPOLOGY_ENUMS: Final[Mapping[str, type[HeartbeatMode | ReplicationShape]]] = {
    "heartbeats": HeartbeatMode,
    "shape": ReplicationShape,
}
_TOPOLOGY_COUNTS: Final = ("children_max", "depth_max")
_TOPOLOGY_FIELDS: Final = {*_TOPOLOGY_ENUMS, *_TOPOLOGY_COUNTS}
_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")
_ADDRESS: Final = re.compile(r"([A-Za-z0-9][A-Za-z0-9.-]*):([0-9]{1,5})")
_PORT_MAX: Final = 65535


@dataclass(frozen=True, slots=True)
class Configuration:
    """A valid configuration.

    Attributes:
        addresses: The address at which this process reaches each node; port 0 means any free port.
        members: The initial voters of the cluster; ``None`` means all nodes.
        timing, topology: The sections "timing" and "topology", as written in the file.
    """

    file: Path
    cluster: str
    addresses: Mapping[NodeId, str]
    gateway: str | None = None
    timing: Mapping[str, int] = field(default_factory=dict)
    members: tuple[NodeId, ...] | None = None
    topology: Mapping[str, int | str] = field(default_factory=dict)

    @property
    def initial_members(self) -> tuple[NodeId, ...]:
        return tuple(self.addresses) if self.members is None else self.members

    def node_config(self, node: NodeId) -> NodeConfig:
        """Return the ``NodeConfig`` with which the protocol logic of ``node`` runs.

        Raises:
            ConfigurationError: There is no such node, or the timing or topology settings are
                invalid.
        """
        self.address(node)  # This raises for an unknown node.
        overrides: dict[str, Any] = in_nanoseconds(self.timing)
        for name, value in self.topology.items():
            enum_type = _TOPOLOGY_ENUMS.get(name)
            overrides[name] = value if enum_type is None else enum_type(value)
        try:
            return NodeConfig(id=node, members=self.initial_members, **overrides)
        except BadField as error:
            section = "topology" if error.field in _TOPOLOGY_FIELDS else "timing"
            raise ConfigurationError(self.file, section, str(error)) from error

    def address(self, node: NodeId) -> str:
        """Return where ``node`` listens.

        Raises:
            ConfigurationError: There is no such node.
        """
        if node not in self.addresses:
            known = ", ".join(self.addresses)
            raise ConfigurationError(self.file, "nodes", f"{node!r} is not one of {known}")
        return self.addresses[node]

    def encode(self) -> bytes:
        """Return this configuration as JSON, in the format that ``parse_configuration`` reads."""
        nodes: dict[str, dict[str, object]] = {
            node: {"address": address} for node, address in self.addresses.items()
        }
        document: dict[str, object] = {
            VERSION_FIELD: formats.CLUSTER_CONFIGURATION.version,
            "cluster": self.cluster,
            "nodes": nodes,
        }
        if self.gateway is not None:
            document["gateway"] = {"address": self.gateway}
        if self.timing:
            document["timing"] = dict(self.timing)
        if self.topology:
            document["topology"] = dict(self.topology)
        if self.members is not None:
            document["members"] = list(self.members)
        return json.dumps(document, indent=2).encode() + b"\n"


def in_nanoseconds(timing: Mapping[str, int]) -> dict[str, int]:
    """Convert the section "timing" to fields of ``NodeConfig``."""
    fields = {}
    for name, value in timing.items():
        if name.endswith("_ms"):
            fields[f"{name.removesuffix('_ms')}_ns"] = value * MS
        else:
            fields[name] = value
    return fields


def is_loopback(address: str) -> bool:
    """Return whether ``address`` is on loopback: nodes answer anybody who can connect."""
    return address.startswith(f"{LOOPBACK}:")


def load_configuration(file: Path) -> Configuration:
    """Read a configuration file.

    Raises:
        BadInput: The file cannot be read as text.
        ConfigurationError: It is not a valid configuration.
    """
    return parse_configuration(read_saved_text(file), file)


def parse_configuration(text: str, file: Path) -> Configuration:
    """Parse ``text``, the contents of ``file``.

    Raises:
        ConfigurationError: It is not a valid configuration.
    """
    root = _JsonObject(file, "", _in_todays_format(_parse_json(text, file), file))
    cluster = root.text("cluster")
    nodes = root.section("nodes")
    addresses = {
        NodeId(nodes.checked_name(name)): nodes.section(name).address() for name in nodes.names()
    }
    if not addresses:
        nodes.fail("", "must name at least one node")
    gateway = root.section("gateway").address() if root.has("gateway") else None
    timing = _parse_timing(root.section("timing")) if root.has("timing") else {}
    topology = _parse_topology(root.section("topology")) if root.has("topology") else {}
    members = _parse_members(root, addresses) if root.has("members") else None
    root.reject_unknown_fields()

    addresses_by_path = {f"nodes.{node}": address for node, address in addresses.items()}
    if gateway is not None:
        addresses_by_path["gateway"] = gateway
    _check_addresses(file, addresses_by_path)
    return Configuration(file, cluster, addresses, gateway, timing, members, topology)


class _JsonObject:
    """A JSON object at ``path`` in the file, read field by field.

    Each method that reads a field raises ``ConfigurationError`` if the field is missing or wrong.
    """

    def __init__(self, file: Path, path: str, value: object) -> None:
        self._file = file
        self._path = path
        if not isinstance(value, dict):
            self.fail("", f"must be an object, but is {_describe_value(value)}")
        self._fields: dict[str, Any] = value
        self._unread = dict(value)
        self._known_fields: dict[str, None] = {}

    def fail(self, name: str, problem: str) -> NoReturn:
        raise ConfigurationError(self._file, self._join(name), problem)

    def has(self, name: str) -> bool:
        self._known_fields[name] = None
        return name in self._fields

    def names(self) -> Iterator[str]:
        return iter(self._fields)

    def checked_name(self, name: str) -> str:
        if not _NAME.fullmatch(name):
            self.fail(name, "a name can only have letters, digits, dots, dashes and underscores")
        return name

    def section(self, name: str) -> _JsonObject:
        return _JsonObject(self._file, self._join(name), self._value(name))

    def text(self, name: str) -> str:
        value = self._value(name)
        if not isinstance(value, str) or not value:
            self.fail(name, f"must be a string that is not empty, but is {_describe_value(value)}")
        return value

    def texts(self, name: str) -> tuple[str, ...]:
        value = self._value(name)
        if not isinstance(value, list) or not all(isinstance(item, str) for item in value):
            self.fail(name, f"must be a list of strings, but is {_describe_value(value)}")
        return tuple(value)

    def non_negative_int(self, name: str) -> int:
        value = self._value(name)
        if not isinstance(value, int) or isinstance(value, bool) or value < 0:
            self.fail(name, f"must be a whole number, 0 or more, but is {_describe_value(value)}")
        return value

    def choice(self, name: str, known: Collection[str]) -> str:
        text = self.text(name)
        if text not in known:
            self.fail(name, not_one_of(text, known))
        return text

    def address(self) -> str:
        """Return the field ``address`` as host:port.

        Read all other fields first: this method also calls ``reject_unknown_fields``, which rejects
        unread fields.
        """
        text = self.text("address")
        self.reject_unknown_fields()
        matched = _ADDRESS.fullmatch(text)
        if matched is None or int(matched[2]) > _PORT_MAX:
            self.fail("address", f"must be host:port, but is {text!r}")
        return f"{matched[1].lower()}:{int(matched[2])}"

    def reject_unknown_fields(self) -> None:
        """Raise ``ConfigurationError`` for unknown fields: those that no method has read."""
        for name in self._unread:
            self.fail(name, f"unknown field; {suggest_choices(name, self._known_fields)}")

    def _value(self, name: str) -> Any:
        self._known_fields[name] = None
        if name not in self._fields:
            self.fail(name, "is missing")
        self._unread.pop(name, None)
        return self._fields[name]

    def _join(self, name: str) -> str:
        return ".".join(filter(None, (self._path, name)))


def _parse_json(text: str, file: Path) -> object:
    def refuse_repeated_names(pairs: list[tuple[str, object]]) -> dict[str, object]:
        fields = dict(pairs)
        if len(fields) != len(pairs):
            [(repeated, _)] = Counter(name for name, _ in pairs).most_common(1)
            raise ConfigurationError(file, repeated, "is given twice")
        return fields

    def parse_integer(digits: str) -> int:
        # Python refuses to convert thousands of digits, so their number is tested first.
        if len(digits) > len(str(-NUMBER_MAX)) or abs(int(digits)) > NUMBER_MAX:
            raise ConfigurationError(file, "", f"the number {digits:.20}... exceeds 64 bits")
        return int(digits)

    try:
        return json.loads(text, object_pairs_hook=refuse_repeated_names, parse_int=parse_integer)
    except json.JSONDecodeError as error:
        where = f"line {error.lineno}, column {error.colno}"
        problem = explain_syntax_error(error.msg, text, error.pos)
        raise ConfigurationError(file, "", f"not JSON: {where}: {problem}") from error
    except RecursionError as error:
        raise ConfigurationError(file, "", "values are nested too deeply") from error


def _in_todays_format(document: object, file: Path) -> object:
    """Return the fields besides the version.  A file that a person wrote need not have one."""
    if not isinstance(document, dict):
        return document
    try:
        version = formats.CLUSTER_CONFIGURATION.known_version(document.pop(VERSION_FIELD, None))
    except UnknownVersion as error:
        raise ConfigurationError(file, "", str(error)) from error
    return formats.CLUSTER_CONFIGURATION.migrate(document, version)


def _parse_members(root: _JsonObject, addresses: Mapping[NodeId, str]) -> tuple[NodeId, ...]:
    members = tuple(map(NodeId, root.texts("members")))
    for member in members:
        if member not in addresses:
            root.fail("members", not_one_of(member, addresses))
    if not members or len(set(members)) != len(members):
        root.fail("members", "must name at least one node, and none twice")
    return members


def _parse_timing(section: _JsonObject) -> dict[str, int]:
    known = [*(f"{name}_ms" for name in _TIMING_MS), *_TIMING_COUNTS]
    timing = {name: section.non_negative_int(name) for name in known if section.has(name)}
    section.reject_unknown_fields()
    return timing


def _parse_topology(section: _JsonObject) -> dict[str, int | str]:
    topology: dict[str, int | str] = {
        name: section.choice(name, [member.value for member in enum_type])
        for name, enum_type in _TOPOLOGY_ENUMS.items()
        if section.has(name)
    }
    topology |= {
        name: section.non_negative_int(name) for name in _TOPOLOGY_COUNTS if section.has(name)
    }
    section.reject_unknown_fields()
    return topology


def _check_addresses(file: Path, addresses: Mapping[str, str]) -> None:
    """Refuse an address that is used twice, or is not on loopback."""
    taken: dict[str, str] = {}
    for path, address in addresses.items():
        if not is_loopback(address):
            problem = f"must be on {LOOPBACK}, but is {address!r}"
            raise ConfigurationError(file, f"{path}.address", problem)
        if address.endswith(":0"):
            continue
        if address in taken:
            problem = f"{address} is already the address of {taken[address]}"
            raise ConfigurationError(file, f"{path}.address", problem)
        taken[address] = path


def _describe_value(value: object) -> str:
    match value:
        case None:
            return "null"
        case bool():
            return "true or false"
        case int() | float():
            return f"the number {value}"
        case str():
            return f"the string {value!r}"
        case list():
            return "a list"
        case _:
            return "an object"
