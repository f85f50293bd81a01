"""``hearsay cluster add | remove | transfer``: change a running cluster."""

from __future__ import annotations

import asyncio
import signal
from contextlib import closing
from pathlib import Path
from typing import Final, assert_never

from hearsay.cli.terminal import Terminal
from hearsay.errors import BadInput
from hearsay.exit_codes import ExitCode
from hearsay.lab.cli.cluster.known import as_command_errors, known_cluster, set_up_tls
from hearsay.system_under_test.gossip_raft.core.messages import (
    AddServer,
    Administration,
    Lost,
    RemoveServer,
    Results,
    TransferLeadership,
    Unavailable,
)
from hearsay.system_under_test.gossip_raft.runtime.cluster import NodeProcess, NodeSpec
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    FILE_NAME,
    Configuration,
    load_configuration,
    parse_configuration,
)
from hearsay.system_under_test.gossip_raft.runtime.wire.administration import Administrator
from hearsay.system_under_test.names import NodeId
from hearsay.system_under_test.processes.child import Death
from hearsay.system_under_test.processes.ports import ReservedPort

ASK_TIMEOUT_S: Final = 10.0


def add(name: str, configuration: Path | None, data: Path) -> ExitCode:
    """Start node ``name``, add it to the cluster, and run it until Ctrl-C.

    Raises:
        BadInput: The configuration file is missing or wrong, or the cluster refuses the change;
            nothing was changed.
        EnvironmentFailure: The node does not start, or the cluster has no leader.
    """
    # These ports stay reserved until the command ends; a node that has addresses ignores them.
    port, observed = ReservedPort(), ReservedPort()
    with closing(port), closing(observed), as_command_errors():
        known = known_cluster(configuration, data)
        spec = _newcomer(NodeId(name), known, data, port.address, observed.address)
        return asyncio.run(_add(spec, known))


def remove(name: str, configuration: Path | None, data: Path) -> ExitCode:
    """Remove node ``name`` from the cluster.  Raises the same errors as ``add``."""
    request = RemoveServer(NodeId(name))
    return _administer(request, f"{name} was removed", configuration, data)


def transfer(name: str | None, configuration: Path | None, data: Path) -> ExitCode:
    """Make node ``name`` the leader; with ``None``, the current leader picks its successor.

    Raises the same errors as ``add``.
    """
    request = TransferLeadership(None if name is None else NodeId(name))
    return _administer(request, "leadership was handed over", configuration, data)


def _administer(
    request: Administration, success: str, configuration: Path | None, data: Path
) -> ExitCode:
    with as_command_errors():
        known = known_cluster(configuration, data)
        answer = asyncio.run(_ask(known, request))
    return _conclude(answer, success)


async def _ask(known: Configuration, request: Administration) -> Results | Unavailable | Lost:
    async with _administrator(known) as administrator:
        return await administrator.ask(request, ASK_TIMEOUT_S)


def _administrator(known: Configuration) -> Administrator:
    return Administrator(known.addresses, known.cluster, set_up_tls(known))


def _conclude(answer: Results | Unavailable | Lost, success: str) -> ExitCode:
    console = Terminal()
    match answer:
        case Results():
            console.print(success)
            return ExitCode.VALID
        case Unavailable(reason=reason):
            raise BadInput(f"the cluster refused, and nothing was changed: {reason}")
        case Lost(reason=reason):
            console.print(f"the outcome is unknown: {reason}")
            return ExitCode.INCONCLUSIVE
        case _:
            assert_never(answer)


def _newcomer(
    node: NodeId, known: Configuration, data: Path, address: str, metrics: str
) -> NodeSpec:
    """Return the ``NodeSpec`` for starting ``node``, which is being added to the cluster.

    A node that ran before keeps its addresses. A new node takes them from the cluster's
    configuration, or else from the arguments ``address`` and ``metrics``. It serves metrics only if
    the configuration has metrics addresses.
    """
    earlier = data / node / FILE_NAME
    address = known.addresses.get(node, address)
    observed = known.metrics.get(node, metrics) if known.metrics else None
    if earlier.exists():
        before = load_configuration(earlier)
        address, observed = before.address(node), before.metrics.get(node)
    peers = {peer: where for peer, where in known.addresses.items() if peer != node}
    spec = NodeSpec(
        id=node,
        address=address,
        peers=peers,
        directory=data / node,
        timing=known.timing,
        topology=known.topology,
        tls=known.tls,
        metrics=observed,
        members=tuple(member for member in known.first_members if member != node),
    )
    addresses = {**peers, node: spec.address}
    whole = Configuration(
        earlier, known.cluster, addresses, None, known.timing, spec.members, known.tls
    )
    parse_configuration(whole.encode().decode(), earlier)  # Reports mistakes early.
    return spec


async def _add(spec: NodeSpec, known: Configuration) -> ExitCode:
    console = Terminal()
    stop = asyncio.Event()

    def died(death: Death) -> None:
        console.print(str(death), style="red")
        stop.set()

    set_up_tls(known, spec.id)
    process = NodeProcess(known.cluster, spec, died)
    loop = asyncio.get_running_loop()
    for number in (signal.SIGINT, signal.SIGTERM):
        loop.add_signal_handler(number, stop.set)
    stopped = loop.create_task(stop.wait())
    ran_before = (spec.directory / FILE_NAME).exists()
    try:
        async with _administrator(known) as administrator:
            if not ran_before:
                await _refuse_a_lost_disk(spec.id, administrator)
            started = await process.start()
            address = started.address
            if started.metrics is not None:
                scheme = "http" if known.tls is None else "https"
                console.print(f"{spec.id}  {scheme}://{started.metrics}/metrics")
            # Ask only after the node has started: if it is already a member, the others may need
            # its vote to elect a leader that can answer.
            if spec.id not in (await administrator.membership(ASK_TIMEOUT_S)).members:
                answer = await administrator.ask(AddServer(spec.id, address), ASK_TIMEOUT_S)
                code = _conclude(answer, f"{spec.id}  {address}  joined as a learner")
                if code is not ExitCode.VALID:
                    return code
            voter = loop.create_task(administrator.voter(spec.id))
            await asyncio.wait((voter, stopped), return_when=asyncio.FIRST_COMPLETED)
            if voter.done():
                console.print(
                    f"{spec.id}  is a voter now  (Ctrl-C stops the node, but does not remove it"
                    " from the cluster)"
                )
            voter.cancel()
        await stopped
    finally:
        stopped.cancel()
        await process.terminate()
    return ExitCode.VALID


async def _refuse_a_lost_disk(node: NodeId, administrator: Administrator) -> None:
    """Raise ``BadInput`` if ``node``, which has no data on disk, is already a member.

    Such a node has forgotten its votes, so it must not start (PROTOCOL D12).
    """
    if node in (await administrator.membership(ASK_TIMEOUT_S)).members:
        raise BadInput(
            f"{node} is a member, but its data are lost; remove it first:"
            f" hearsay cluster remove {node}"
        )
