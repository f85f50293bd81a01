"""``hearsay cluster up``: run a cluster and its gateway for use by hand."""

from __future__ import annotations

import asyncio
import signal
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

from hearsay.harness.cli.terminal import Terminal
from hearsay.harness.errors import BadInput, EnvironmentFailure
from hearsay.harness.exit_codes import ExitCode
from hearsay.harness.limits import not_a_bug
from hearsay.harness.systems.certificates import make_security
from hearsay.system_under_test.gossip_raft.mutants.catalogue import CATALOGUE
from hearsay.system_under_test.gossip_raft.runtime.cluster import (
    ClusterProcesses,
    GatewayProcess,
    NodeSpec,
    ReservedPort,
)
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    LOOPBACK,
    Configuration,
    load_configuration,
)
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import IDENTITY
from hearsay.system_under_test.gossip_raft.runtime.errors import ConfigurationError
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.child import Death
from hearsay.system_under_test.processes.errors import LiveError


def up(
    nodes: int,
    configuration: Path | None,
    gateway_port: int,
    data: Path,
    bug: str | None,
    *,
    tls: bool = False,
    rebuild: bool = False,
) -> ExitCode:
    """Run a cluster until Ctrl-C; its configuration file in ``data`` has all addresses.

    With ``rebuild``, nodes whose data are lost or damaged are rebuilt from the others.

    Raises:
        BadInput: An option or the configuration file is wrong.
        EnvironmentFailure: A port is taken, or a process does not start.
    """
    if bug is not None and bug not in CATALOGUE:
        raise BadInput(f"--bug: {not_a_bug(bug, CATALOGUE)}")
    if tls and configuration is not None:
        raise BadInput('--tls: set "tls" in the configuration file instead')
    try:
        data.mkdir(parents=True, exist_ok=True)
        if configuration is not None:
            given = load_configuration(configuration)
            copy = replace(given, file=data / FILE_NAME)
            if configuration.resolve() != copy.file.resolve():
                copy.file.write_bytes(copy.encode())
            return asyncio.run(_serve(copy, data, bug, rebuild=rebuild))
        ports = [ReservedPort() for _ in range(nodes)]
        addresses = {NodeId(f"n{number}"): port.address for number, port in enumerate(ports)}
        gateway = f"{LOOPBACK}:{gateway_port}"
        observed = {node: ReservedPort() for node in addresses}
        chosen = Configuration(
            data / FILE_NAME,
            "hand",
            addresses,
            gateway,
            tls=(data / "certificates").resolve() if tls else None,
            metrics={node: port.address for node, port in observed.items()},
        )
        chosen.file.write_bytes(chosen.encode())
        return asyncio.run(_serve(chosen, data, bug, rebuild=rebuild))
    except ConfigurationError as error:
        raise BadInput(str(error)) from error
    except LiveError as error:
        raise EnvironmentFailure(str(error)) from error
    except OSError as error:
        raise EnvironmentFailure(f"{data}: {error.strerror}") from error


async def _serve(
    configuration: Configuration, data: Path, bug: str | None, *, rebuild: bool
) -> ExitCode:
    is_new = _is_new(configuration.addresses, data, rebuild=rebuild)
    console = Terminal()
    stop = asyncio.Event()

    def died(death: Death) -> None:
        console.print(str(death), style="red", markup=False)

    if configuration.tls is not None:
        make_security(configuration.tls, configuration.addresses)
    specs = [
        NodeSpec(
            id=node,
            address=address,
            peers={n: a for n, a in configuration.addresses.items() if n != node},
            directory=data / node,
            timing=configuration.timing,
            topology=configuration.topology,
            bug=bug,
            tls=configuration.tls,
            metrics=configuration.metrics.get(node),
        )
        for node, address in configuration.addresses.items()
    ]
    cluster = ClusterProcesses(configuration.cluster, specs, died)
    gateway = GatewayProcess(configuration.file, data / "gateway.log", died)
    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop.set)
    try:
        scheme = "http" if configuration.tls is None else "https"
        for node, started in (await cluster.start_all(rebuild=rebuild)).items():
            seen = "" if started.metrics is None else f"  {scheme}://{started.metrics}/metrics"
            console.print(f"{node}  {started.address}{seen}", markup=False)
        if is_new:
            console.print("The cluster is new and empty.")
        if configuration.tls is not None:
            console.print(f"certificates  {configuration.tls}", markup=False)
        if configuration.gateway is not None:
            url = f"{scheme}://{await gateway.start()}"
            console.print(f"gateway  {url}  (Ctrl-C stops everything)", markup=False)
        await stop.wait()
    finally:
        await asyncio.gather(gateway.stop(), cluster.stop_all())
    return ExitCode.VALID


def _is_new(nodes: Iterable[NodeId], data: Path, *, rebuild: bool) -> bool:
    """Return whether no node has run yet.

    Raises:
        BadInput: Some nodes have run, others have no data, and ``rebuild`` is not set: those
            without data may have voted and would not know it (PROTOCOL rule 12).  Or ``rebuild``
            is set and no node has data: an empty cluster would take the place of the old one.
    """
    ran = {node: (data / node / IDENTITY).exists() for node in nodes}
    lost = [node for node, has_run in ran.items() if not has_run]
    if lost and any(ran.values()) and not rebuild:
        raise BadInput(
            f"{data}: the data of {', '.join(lost)} are missing, although other nodes have run:"
            " --rebuild restores them from the others, 'hearsay cluster add' adds new nodes"
        )
    if rebuild and not any(ran.values()):
        raise BadInput(
            f"{data}: --rebuild needs the data of at least one node, and there are none; without"
            " --rebuild the command creates a new, empty cluster"
        )
    return not any(ran.values())
