"""The part of a deterministic run that executes inside the machine."""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path
from typing import Final, NamedTuple, NoReturn

import msgspec
from msgspec import Struct

from hearsay.base.loading import is_import_path
from hearsay.base.wall_clock import RunClock
from hearsay.histories.op import FOREVER
from hearsay.nemesis.schedules import schedule as schedules
from hearsay.options.options import RunOptions
from hearsay.store.incomplete import Incomplete
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.interface.addresses import uses_hosts
from hearsay.system_under_test.interface.node_handle import Node
from hearsay.system_under_test.interface.system import System
from hearsay.system_under_test.programs.hosts.host import on_host
from hearsay.system_under_test.programs.images.image import Image
from hearsay.workloads.base import Workload
from hearsay.workloads.options import options_of
from hearsay.worlds.live.deterministic.guest_init import GUEST_DIR, START_NS, send_to_host
from hearsay.worlds.live.deterministic.machine import Mailbox, await_start
from hearsay.worlds.live.executor import LiveRun
from hearsay.worlds.live.isolated import ForwardingWatcher, run_isolated
from hearsay.worlds.live.plan import LivePlan, require_environment, resolve
from hearsay.worlds.live.run import run_live
from hearsay.worlds.live.run_loop import run_in_loop
from hearsay.worlds.live.system import LiveSystem

EXEC_TIMEOUT_S: Final = 60.0
"""The time limit of ``--exec``, in virtual time; a guess."""


def _name_of(value: object) -> str:
    """Return a text for a value that JSON cannot hold, which is the same in every process."""
    if isinstance(value, Path):
        return str(value)
    return getattr(value, "__qualname__", type(value).__qualname__)


_ATTRIBUTE_ENCODER: Final = msgspec.json.Encoder(enc_hook=_name_of, order="sorted")


class GuestRequest(Struct, frozen=True, kw_only=True):
    """The run that the machine makes; at ``until_ns`` it runs ``command`` instead."""

    options: RunOptions
    schedule: str
    stop_on_violation: bool
    images: dict[str, Image]
    rest_s: float = 0
    """How long the nodes are left alone after their start."""
    until_ns: int = FOREVER
    command: str = ""


def describe_attributes(plan: LivePlan) -> dict[str, str]:
    """Return the attributes of the user's system and workload as JSON texts.

    The host compares them with its own, since the machine imports the user's file again with few
    environment variables.  Those that options set are left out.
    """
    options = plan.options
    described = {}
    for import_path, owner, base, given in (
        (options.system, plan.system, System, options.settings),
        (options.workload_place or "", plan.workload, Workload, options.workload_options),
    ):
        if not is_import_path(import_path):
            continue

        declared = options_of(owner, base)
        set_by_options = {option.attribute for option in declared if option.name in given}
        for name in set(dir(owner)) - set_by_options:
            is_computed = isinstance(getattr(type(owner), name, None), property | cached_property)
            if not is_computed and not name.startswith("__"):
                with suppress(AttributeError, TypeError, RecursionError):
                    text = _ATTRIBUTE_ENCODER.encode(getattr(owner, name)).decode()
                    described[f"{type(owner).__name__}.{name}"] = text
    return described


class ExecResult(NamedTuple):
    """The result of the command of ``--exec``; it has no ``exit_code`` if it timed out."""

    output: str
    exit_code: int | None


class _ExecFinished(Exception):
    """Ends a run after ``--exec``; its arguments are the command's output and exit code."""


def guest_main(argument: str) -> Incomplete | ExecResult | None:
    """Make the run that ``argument``, a ``GuestRequest`` in JSON, asks for.

    Return ``None`` if it is complete, and ``Incomplete`` if it has ended early.
    """
    request = msgspec.json.decode(argument, type=GuestRequest)
    schedule = schedules.decode(request.schedule.encode())
    plan = replace(resolve(request.options, schedule), images=request.images)
    require_environment(plan)
    send_to_host("attributes", describe_attributes(plan))
    run = RunDirectory(GUEST_DIR)
    clock = RunClock(origin_ns=START_NS)
    run.nodes.mkdir()
    mailbox = Mailbox()

    def schedule_exec(live: LiveRun, live_system: LiveSystem) -> None:
        # Every run sets this timer, or a replay with a command would differ from the start.
        seconds = (request.until_ns - clock.now()) / 1e9
        execute = partial(_exec_command, request.command, live_system)
        asyncio.get_running_loop().call_later(seconds, live.preempt, execute)

    start_run = partial(
        run_live,
        plan,
        run,
        clock,
        stop_on_violation=request.stop_on_violation,
        start_delay_s=request.rest_s,
        on_begin=schedule_exec,
        before_batch=partial(_take_branch, mailbox),
    )
    watcher = ForwardingWatcher(partial(send_to_host, "updates"))
    await_start()
    try:
        if uses_hosts(plan.system):
            return run_isolated(start_run, watcher, run.path)
        return run_in_loop(start_run(watcher))
    except _ExecFinished as finished:
        output, code = finished.args
        return ExecResult(output, code)


def _take_branch(mailbox: Mailbox, live: LiveRun) -> None:
    if message := mailbox.take():
        seed, new_faults = msgspec.json.decode(message)
        live.reseed(seed, new_faults=new_faults)


async def _exec_command(command: str, live_system: LiveSystem) -> NoReturn:
    output = GUEST_DIR / "command.log"  # A pipe would stay open while a child of the command runs.
    with on_host(live_system.harness_host), output.open("wb") as file:
        shell = await asyncio.create_subprocess_shell(
            command,
            stdout=file,
            stderr=file,
            env=os.environ | dict(_node_env_vars(live_system.nodes.all)),
            start_new_session=True,
        )
    with suppress(TimeoutError):  # The command ends with the machine.
        await asyncio.wait_for(shell.wait(), EXEC_TIMEOUT_S)
    raise _ExecFinished(output.read_text(errors="replace"), shell.returncode)


def _node_env_vars(nodes: tuple[Node, ...]) -> Iterator[tuple[str, str]]:
    """Yield the environment variables that tell a command where the nodes are."""
    yield "ADDRESSES", ",".join(f"{node.host}:{node.port()}" for node in nodes)
    for node in nodes:
        name = node.name.upper()
        yield name, f"{node.host}:{node.port()}"
        yield f"{name}_DIRECTORY", str(node.directory)
        for service, port in node.ports.items():
            yield f"{name}_{re.sub(r'[^A-Z0-9]', '_', service.upper())}", f"{node.host}:{port}"
