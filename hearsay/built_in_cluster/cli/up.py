"""``hearsay cluster up | node | gateway``: run a cluster, or one part of it, for use by hand."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Iterable, Sequence
from contextlib import ExitStack, closing
from dataclasses import replace
from pathlib import Path

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.files import wrap_os_errors, write_atomically
from hearsay.base.names import NodeId
from hearsay.base.operating_system import require_linux
from hearsay.built_in_cluster.cli.discovery import as_command_errors, find_configuration
from hearsay.built_in_cluster.cli.status import has_held_an_election
from hearsay.cli.output.terminal import Terminal
from hearsay.options.limits import unknown_bug_message
from hearsay.system_under_test.gossip_raft.runtime.cluster import (
    ClusterProcesses,
    GatewayProcess,
    NodeSpec,
)
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    LOOPBACK,
    Configuration,
    load_configuration,
)
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import IDENTITY, WAL
from hearsay.system_under_test.gossip_raft.runtime.disk.write_ahead_log import require_known_version
from hearsay.system_under_test.gossip_raft.runtime.errors import ConfigurationError
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS
from hearsay.system_under_test.programs.processes.child import UnexpectedExit
from hearsay.system_under_test.programs.processes.ports import ReservedPort


def up(
    node_count: int,
    configuration: Path | None,
    gateway_port: int,
    data: Path,
    bug: str | None,
    *,
    rebuild: bool = False,
) -> ExitCode:
    """Run a cluster until Ctrl-C, and write its configuration file into ``data``.

    If ``rebuild`` is set, nodes whose data are lost or damaged are rebuilt from the others.

    Raises:
        BadInput: An option or the configuration file is wrong.
        EnvironmentFailure: A port is taken, or a process does not start.
    """
    require_linux()
    if bug is not None and bug not in BUGS:
        raise BadOption("--bug", unknown_bug_message(bug, BUGS))
    with wrap_os_errors(data), as_command_errors(), ExitStack() as reserved:
        _require_known_versions(data.glob(f"*/{WAL}"))
        data.mkdir(parents=True, exist_ok=True)
        if configuration is not None:
            given = load_configuration(configuration)
            copy = replace(given, file=data / FILE_NAME)
            if configuration.resolve() != copy.file.resolve():
                _write_configuration(copy)
            return _run_all(copy, data, bug, rebuild=rebuild)

        ports = [reserved.enter_context(closing(ReservedPort())) for _ in range(node_count)]
        addresses = {NodeId(f"n{number}"): port.address for number, port in enumerate(ports)}
        gateway = f"{LOOPBACK}:{gateway_port}"
        config = Configuration(
            file=data / FILE_NAME, cluster="hand", addresses=addresses, gateway=gateway
        )
        _write_configuration(config)
        return _run_all(config, data, bug, rebuild=rebuild)


def run_node(name: str, configuration: Path | None, data: Path, *, rebuild: bool) -> ExitCode:
    """Run one node until Ctrl-C.  Raises the same errors as ``up``.

    A node with no data may have lost its disk, and with it a vote that it cast (PROTOCOL rule 12).
    So if the cluster has already held an election, such a node catches up before it votes.
    """
    require_linux()
    with wrap_os_errors(data), as_command_errors():
        config = find_configuration(configuration, data)
        node = NodeId(name)
        config.node_config(node)  # This raises if the file does not describe the node.
        if node not in config.initial_members:
            raise BadInput(f'{config.file}: "members" lacks {node}; add it there, or name a member')

        _require_known_versions(data.glob(f"{node}/{WAL}"))
        if not rebuild and not _has_data(data, node):
            if _started_marker(data, node).exists():
                raise BadInput(
                    f"{data}: {node} has run before, but its data are missing:"
                    " --rebuild restores them from the other nodes"
                )
            rebuild = asyncio.run(has_held_an_election(config))
            how = "copies the others' data before it votes" if rebuild else "starts as a new node"
            Terminal().print(f"{node} has no data, so it {how}.")
        return asyncio.run(_serve(config, data, (node,), rebuild=rebuild))


def run_gateway(configuration: Path | None, data: Path) -> ExitCode:
    """Run the HTTP gateway until Ctrl-C.  Raises the same errors as ``up``."""
    require_linux()
    with wrap_os_errors(data), as_command_errors():
        config = find_configuration(configuration, data)
        if config.gateway is None:
            example = '"gateway": {"address": "127.0.0.1:8000"}'
            raise ConfigurationError(
                config.file, "gateway", f"is missing; add {example} to this file"
            )
        data.mkdir(parents=True, exist_ok=True)
        return asyncio.run(_serve(config, data, (), with_gateway=True))


def _write_configuration(config: Configuration) -> None:
    """Write the configuration file; raise ``BadInput`` rather than replace another cluster's."""
    if (
        config.file.exists()
        and (other := load_configuration(config.file).cluster) != config.cluster
    ):
        raise BadInput(
            f"{config.file}: describes the cluster {other!r}, and would be overwritten; pass this"
            " file with --configuration to run that cluster, or choose another folder with --data"
        )
    write_atomically(config.file, config.encode())


def _run_all(config: Configuration, data: Path, bug: str | None, *, rebuild: bool) -> ExitCode:
    nodes = config.initial_members
    has_gateway = config.gateway is not None
    _require_consistent_data(nodes, data, rebuild=rebuild)
    if not any(_has_data(data, node) for node in nodes):
        Terminal().print("The cluster is new and empty.")
    return asyncio.run(_serve(config, data, nodes, bug, rebuild=rebuild, with_gateway=has_gateway))


def _require_known_versions(logs: Iterable[Path]) -> None:
    """Refuse the logs of a newer Hearsay before any node starts, and changes its files."""
    for log in logs:
        require_known_version(log.read_bytes(), log)


def _has_data(data: Path, node: NodeId) -> bool:
    return (data / node / IDENTITY).exists()


def _started_marker(data: Path, node: NodeId) -> Path:
    """Return the path of the marker file that records that ``node`` has run before.

    It lies outside the node's directory, so it survives the loss of that directory.
    """
    return data / f".{node}.started"


async def _serve(
    config: Configuration,
    data: Path,
    nodes: Sequence[NodeId],
    bug: str | None = None,
    *,
    rebuild: bool = False,
    with_gateway: bool = False,
) -> ExitCode:
    """Run ``nodes``, and the gateway if requested, until Ctrl-C or until all have died."""
    console = Terminal()
    stop = asyncio.Event()
    alive = len(nodes) + (1 if with_gateway else 0)

    def on_death(death: UnexpectedExit) -> None:
        nonlocal alive
        console.print(str(death), style="red")
        alive -= 1
        if not alive:
            stop.set()

    specs = [
        NodeSpec(
            id=node,
            address=config.addresses[node],
            peers={peer: address for peer, address in config.addresses.items() if peer != node},
            directory=data / node,
            timing=config.timing,
            topology=config.topology,
            bug=bug,
            members=config.members,
        )
        for node in nodes
    ]
    cluster = ClusterProcesses(config.cluster, specs, on_death, console.print)
    gateway = GatewayProcess(config.file, data / "gateway.log", on_death)

    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop.set)
    try:
        for node, started in (await cluster.start_all(rebuild=rebuild)).items():
            _started_marker(data, node).touch()
            console.print(f"{node}  {started.address}")
        if with_gateway:
            console.print(f"gateway  http://{await gateway.start()}")
        console.print("Press Ctrl-C to stop.")
        await stop.wait()
    finally:
        await asyncio.gather(gateway.stop(), cluster.stop_all())
    return ExitCode.VALID if alive else ExitCode.ENVIRONMENT


def _require_consistent_data(nodes: Sequence[NodeId], data: Path, *, rebuild: bool) -> None:
    """Refuse to start a cluster that may have lost data, unless they can be rebuilt.

    Raises:
        BadInput: Only some nodes have data, and ``rebuild`` is not set. The nodes without data may
            have forgotten their votes (PROTOCOL rule 12).
        BadInput: No node has data, and ``rebuild`` is set. An empty cluster would silently replace
            the old one.
    """
    lost = [node for node in nodes if not _has_data(data, node)]
    some_have_data = len(lost) < len(nodes)
    if lost and some_have_data and not rebuild:
        raise BadInput(
            f"{data}: the data of {', '.join(lost)} are missing, although other nodes have data."
            " To restore lost data, use --rebuild"
        )
    if rebuild and not some_have_data:
        raise BadInput(
            f"{data}: --rebuild needs the data of at least one node, but no node has any; without"
            " --rebuild the command creates a new, empty cluster"
        )
