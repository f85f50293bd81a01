"""``hearsay cluster status``: show the state of every node, once or continuously."""

from __future__ import annotations

import asyncio
import contextlib
import itertools
import signal
from collections.abc import AsyncIterator, Mapping
from pathlib import Path
from typing import Final

import msgspec
from rich.live import Live
from rich.table import Table

from hearsay.base.exit_codes import ExitCode
from hearsay.base.names import NodeId
from hearsay.built_in_cluster.cli.discovery import as_command_errors, find_configuration
from hearsay.cli.output.streams import is_stdout_broken
from hearsay.cli.output.terminal import Terminal
from hearsay.system_under_test.gossip_raft.core.messages import GetStatus, Message, Status
from hearsay.system_under_test.gossip_raft.core.types import Membership, Position, RequestId, Term
from hearsay.system_under_test.gossip_raft.runtime.configuration import (
    Configuration,
)
from hearsay.system_under_test.gossip_raft.runtime.errors import (
    CodecError,
    NoAnswer,
    NotConnected,
)
from hearsay.system_under_test.gossip_raft.runtime.wire.client import Connections

STATUS_TIMEOUT_S: Final = 1.0
"""A node that takes longer is shown as not answering; a guess."""
WATCH_INTERVAL_S: Final = 0.5

Statuses = Mapping[NodeId, Status | None]


def status(data: Path, configuration: Path | None, *, watch: bool, as_json: bool) -> ExitCode:
    """Print the state of every node; with ``watch`` repeatedly, until Ctrl-C.

    Returns:
        ``ENVIRONMENT`` if no node answered the last query, else ``VALID``.

    Raises:
        BadInput: The configuration file is missing or wrong.
    """
    with as_command_errors():
        config = find_configuration(configuration, data)
        return asyncio.run(_show(config, watch=watch, as_json=as_json))


async def _show(configuration: Configuration, *, watch: bool, as_json: bool) -> ExitCode:
    stop = asyncio.Event()
    for signum in (signal.SIGINT, signal.SIGTERM):
        asyncio.get_running_loop().add_signal_handler(signum, stop.set)

    console = Terminal()
    connections = Connections(configuration.addresses, configuration.cluster)
    live = Live(console=console, auto_refresh=False) if watch and not as_json else None
    answered = False
    try:
        with live or contextlib.nullcontext():
            async for statuses in _poll_statuses(connections, stop, watch=watch):
                answered = any(answer is not None for answer in statuses.values())
                if as_json:
                    print(as_json_line(statuses), flush=True)
                elif live is None:
                    console.print(status_table(statuses))
                else:
                    live.update(console.lay_out(status_table(statuses)), refresh=True)
                if is_stdout_broken():  # As after "| head -1": nobody reads the output any more.
                    stop.set()
    finally:
        await connections.close()

    if answered:
        return ExitCode.VALID
    if not as_json:
        console.print(
            f"no node of {configuration.file} answers; 'hearsay cluster up' starts them",
            style="red",
        )
    return ExitCode.ENVIRONMENT


async def has_held_an_election(configuration: Configuration) -> bool:
    """Return whether any node reports a term above 0."""
    connections = Connections(configuration.addresses, configuration.cluster)
    try:
        queries = (_query_status(connections, node, RequestId(1)) for node in connections.nodes)
        return any(status and status.term for status in await asyncio.gather(*queries))
    finally:
        await connections.close()


async def _poll_statuses(
    connections: Connections, stop: asyncio.Event, *, watch: bool
) -> AsyncIterator[Statuses]:
    """Yield the status of every node, including nodes that are known only to their peers.

    If ``watch`` is true, repeat until ``stop`` is set.
    """
    requests = itertools.count(1)
    while True:
        statuses: dict[NodeId, Status | None] = {}
        while pending := [node for node in connections.nodes if node not in statuses]:
            queries = (
                _query_status(connections, node, RequestId(next(requests))) for node in pending
            )
            statuses |= zip(pending, await asyncio.gather(*queries), strict=True)
            for answer in statuses.values():
                if answer is not None:
                    await connections.update_addresses(answer.membership.addresses)
        yield statuses
        if not watch:
            return
        with contextlib.suppress(TimeoutError):
            async with asyncio.timeout(WATCH_INTERVAL_S):
                await stop.wait()
                return


async def _query_status(
    connections: Connections, node: NodeId, request: RequestId
) -> Status | None:
    message = Message("status", node, request, Term(0), (), GetStatus())
    try:
        answer = await connections.request(message, STATUS_TIMEOUT_S)
    except NotConnected, NoAnswer, CodecError:
        return None
    return answer.body if isinstance(answer.body, Status) else None


def status_table(statuses: Statuses) -> Table:
    """Return a table with one row for each node.

    A node's lag is the last index of the longest log minus the node's applied index. Learners and
    removed nodes are marked as such, according to the membership in the newest log.
    """
    table = Table(
        "node", "role", "term", "leader", "last", "commit", "applied", "lag", "source", "hears"
    )
    answers = [answer for answer in statuses.values() if answer is not None]
    # The node with the longest log knows the newest configuration of the cluster.
    membership = (
        max(answers, key=lambda answer: answer.last).membership if answers else Membership()
    )
    longest = max((answer.last.index for answer in answers), default=0)
    for node, answer in statuses.items():
        if answer is None:
            table.add_row(node, "silent", style="red")
            continue
        table.add_row(
            node,
            _role(node, answer, membership),
            str(answer.term),
            answer.leader or "-",
            f"{answer.last.term}/{answer.last.index}",
            f"{answer.commit.term}/{answer.commit.index}",
            str(answer.applied),
            str(longest - answer.applied),
            answer.source or "-",
            ",".join(answer.reachable) or "-",
            style="bold" if answer.role == "leader" else None,
        )
    return table


def _role(node: NodeId, status: Status, membership: Membership) -> str:
    if node in membership.learners:
        return "learner"
    return status.role if node in membership.voters else f"{status.role}, left"


def as_json_line(statuses: Statuses) -> str:
    """Return ``{"nodes": {"n0": {...}, "n1": null}}``, with null for a silent node."""
    nodes = {node: status and _to_jsonable(status) for node, status in statuses.items()}
    return msgspec.json.encode({"nodes": nodes}).decode()


def _to_jsonable(value: object) -> object:
    """Convert ``value`` to JSON-ready data; a ``Position`` becomes a dict rather than a list."""
    match value:
        case msgspec.Struct():
            return {
                name: _to_jsonable(part) for name, part in msgspec.structs.asdict(value).items()
            }
        case Position():
            return value._asdict()
        case tuple():
            return [_to_jsonable(part) for part in value]
        case _:
            return value
