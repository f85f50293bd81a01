"""Make an ordinary live run inside a machine, so that it can be replayed exactly.

The run is judged outside: the budgets of checkers are deadlines, and inside they would never end.
"""

from __future__ import annotations

import asyncio
import os
import re
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cached_property, partial
from itertools import takewhile, zip_longest
from pathlib import Path
from typing import Any, Final, NoReturn

import msgspec
from msgspec import Struct, structs

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.files import digest_of, read_json, replace_file, writing
from hearsay.base.loading import names_code
from hearsay.base.names import MS, Nanos
from hearsay.base.seeds import derive
from hearsay.base.wall_clock import RunClock
from hearsay.histories.cluster.event import Opened
from hearsay.histories.journal import read_journal
from hearsay.histories.op import FOREVER
from hearsay.live.executor import LiveRun, Watcher
from hearsay.live.run import Incomplete, Reporter, pass_on, run_isolated, run_live
from hearsay.live.run_loop import run_in_loop
from hearsay.live.system import LiveSystem
from hearsay.machine.first_process import INSIDE, START_NS, tell
from hearsay.machine.kernel import find_kernel
from hearsay.machine.machine import Inheritance, MachineJob, await_start, call_inside
from hearsay.machine.settings import MachineSettings, machine_settings
from hearsay.nemesis import schedule as schedules
from hearsay.nemesis.schedule import Schedule
from hearsay.planning.resolve import RunSpec, require_environment, resolve
from hearsay.runs.options import RunOptions
from hearsay.runs.project import move_of
from hearsay.runs.store import RunDirectory
from hearsay.system_under_test.hosts.host import on
from hearsay.system_under_test.node import Node
from hearsay.system_under_test.system import System
from hearsay.workloads.base import Workload
from hearsay.workloads.options import options_of

COMMAND_MAX_S: Final = 60.0
"""The time limit of ``--exec``, in virtual time."""

_DESCRIBER: Final = msgspec.json.Encoder(
    enc_hook=lambda it: (
        str(it) if isinstance(it, Path) else getattr(it, "__qualname__", type(it).__qualname__)
    ),
    order="sorted",
)


class MachineRecord(Struct, frozen=True, kw_only=True):
    """The contents of ``machine.json``: what a replay needs, and what it is compared with.

    Attributes:
        kernel, journal: Their digests.
        plan: The faults as they were planned; a replay paces them again.
        interrupt_ns: The virtual time at which Ctrl-C took effect, if it came.
        files: The digest of each file that the run has read, by its path.
    """

    kernel: str
    journal: str
    settings: MachineSettings
    inheritance: Inheritance
    plan: Schedule
    stop_on_violation: bool
    interrupt_ns: int | None
    files: dict[str, str]


class VirtualClock(RunClock):
    """The time of a run in a machine, as far as the machine has told it."""

    def __init__(self) -> None:
        self.began_at = START_NS
        self._now = 0

    def now(self) -> Nanos:
        return Nanos(self._now)

    def set(self, now: int) -> None:
        self._now = now


class _Asked(Struct, frozen=True, kw_only=True):
    """The run that the machine makes; at ``until_ns`` it runs ``command`` instead."""

    options: RunOptions
    schedule: str
    stop_on_violation: bool
    rest_s: float = 0
    until_ns: int = FOREVER
    command: str = ""


def read_machine(run: RunDirectory) -> MachineRecord:
    """Read ``machine.json``, with the paths of this checkout; raise ``BadInput`` if it is bad."""
    if not run.machine.exists():
        raise BadInput(
            f"{run.path} broke off, so it cannot be replayed; make it again with:"
            f" {run.read_record().command}"
        )
    record = read_json(run.machine, MachineRecord)
    move = move_of(run, repeats=True)
    if move.old == move.new:
        return record
    # The original's search paths would lead to the programs and modules of the other checkout.
    around = structs.replace(Inheritance.here(), folder=move.apply(record.inheritance.folder))
    files = {move.apply(path): digest for path, digest in record.files.items()}
    return structs.replace(record, inheritance=around, files=files)


def run_deterministic(
    spec: RunSpec,
    run: RunDirectory,
    clock: VirtualClock,
    watcher: Watcher,
    *,
    stop_on_violation: bool = False,
    original: MachineRecord | None = None,
) -> Incomplete | None:
    """Do what ``run_live`` does, in a machine, which resolves the stored options again.

    A replay names its ``original``.  Further errors are those of ``call_inside``.
    """
    stop_on_violation = original.stop_on_violation if original else stop_on_violation
    job = _job(_asked(run, spec.schedule, stop_on_violation=stop_on_violation), run, original)
    listeners: dict[str, Callable[[Any], None]] = {
        "news": partial(pass_on, watcher),
        "time": clock.set,
    }
    if original is None:  # A replay has the original's environment, and not this one.
        listeners["attributes"] = partial(_require_same, _attributes(spec))
    done = call_inside(job, run.path, listeners)
    with writing(run.path):
        record = MachineRecord(
            kernel=digest_of(find_kernel()),
            journal=digest_of(run.journal),
            settings=job.settings,
            inheritance=job.inheritance,
            plan=spec.schedule,
            stop_on_violation=stop_on_violation,
            interrupt_ns=None if done.interrupt_ns == FOREVER else done.interrupt_ns,
            files=done.files,
        )
        replace_file(run.machine, msgspec.json.format(msgspec.json.encode(record)) + b"\n")
    incomplete: Incomplete | None = done.answer
    return incomplete


def replay_until(
    run: RunDirectory, until_ns: int, command: str, target: RunDirectory
) -> tuple[tuple[str, int | None] | None, dict[str, str]]:
    """Replay ``run`` up to a time of its journal, and leave the files of then in ``target``.

    Return the output and the exit code of the shell ``command``, if it ran then (no code if it did
    not end in time); and the digests of the files that were read.
    """
    original = read_machine(run)
    asked = _asked(run, original.plan, stop_on_violation=original.stop_on_violation)
    if command:
        asked = structs.replace(asked, until_ns=until_ns, command=command)
    job = structs.replace(_job(asked, run, original), until_ns=until_ns, lingers=bool(command))
    done = call_inside(job, target.path, {})
    if done.interrupt_ns < job.interrupt_ns:
        raise KeyboardInterrupt
    return done.answer if isinstance(done.answer, tuple) else None, done.files


def _asked(run: RunDirectory, schedule: Schedule, *, stop_on_violation: bool) -> _Asked:
    record = run.read_record()
    system = record.system_place or record.options.system
    # It must not matter whether the schedule was planned or read: planning leaves notes.
    plain = {"deterministic": False, "machine": {}, "schedule": run.schedule.name}
    return _Asked(
        options=structs.replace(record.options, system=system, **plain),
        schedule=schedules.encode(schedule).decode(),
        stop_on_violation=stop_on_violation,
    )


def _job(asked: _Asked, run: RunDirectory, original: MachineRecord | None) -> MachineJob:
    options = run.read_record().options
    around = Inheritance.here()
    if original is not None and Path(original.inheritance.folder).is_dir():
        # A replay may be started anywhere, but it must use the packages that are installed now.
        modules = tuple(dict.fromkeys((*around.modules, *original.inheritance.modules)))
        around = structs.replace(original.inheritance, modules=modules)
    settings = original.settings if original else machine_settings(options.machine, options.seed)
    # Nodes start in no time here, so faults would always meet their timers in the same phase.
    asked = structs.replace(asked, rest_s=derive(settings.seed, "rest").random())
    return MachineJob(
        function=f"{__name__}:{_inside.__name__}",
        argument=msgspec.json.encode(asked).decode(),
        settings=settings,
        inheritance=around,
        interrupt_ns=(original and original.interrupt_ns) or FOREVER,
    )


def _attributes(spec: RunSpec) -> dict[str, str]:
    """Describe the user's system and workload, but for what the options set on them."""
    options = spec.options
    described = {}
    for place, owner, base, given in (
        (options.system, spec.system, System, options.settings),
        (options.workload, spec.workload, Workload, options.workload_options),
    ):
        if not names_code(place):
            continue
        carried = {it.attribute for it in options_of(owner, base) if it.name in given}
        for name in set(dir(owner)) - carried:
            is_computed = isinstance(getattr(type(owner), name, None), property | cached_property)
            if not is_computed and not name.startswith("__"):
                with suppress(AttributeError, TypeError, RecursionError):
                    text = _DESCRIBER.encode(getattr(owner, name)).decode()
                    described[f"{type(owner).__name__}.{name}"] = text
    return described


def _require_same(here: dict[str, str], inside: dict[str, str]) -> None:
    """Raise ``BadInput`` if the machine is about to test another configuration."""
    for name in sorted(here | inside):
        if (ours := here.get(name, "unset")) != (theirs := inside.get(name, "unset")):
            raise BadOption(
                "--deterministic",
                f"{name} is {ours:.80} here, but {theirs:.80} in the machine, which imports your"
                " file anew, with few environment variables; pass the value with --set, or let a"
                " variable at the top level of the file hold the finished object",
            )


# --------------------------------------------------------------------------------------
# Compare a replay with its original.


def first_difference(
    original: RunDirectory, replay: RunDirectory, until_ns: int | None = None
) -> tuple[Path, int, str, str] | None:
    """Return the first file and line in which two runs differ, and that line of each.

    The journal is compared first, then the nodes' logs.  If the replay has stopped at ``until_ns``,
    only the journal up to that time counts.
    """
    for file in (original.journal, *(original.logs().values() if until_ns is None else ())):
        name = file.relative_to(original.path)
        ours, theirs = (
            it.read_text(encoding="utf-8", errors="replace").splitlines() if it.exists() else []
            for it in (file, replay.path / name)
        )
        if until_ns is not None:
            ours = ours[: max(len(theirs), _lines_until(original, until_ns))]
        for number, pair in enumerate(zip_longest(ours, theirs, fillvalue="(its end)"), 1):
            if pair[0] != pair[1]:
                return name, number, *pair
    return None


def _lines_until(run: RunDirectory, until_ns: int) -> int:
    """Return the number of lines that the journal of ``run`` certainly had at that time."""
    settings = read_machine(run).settings
    # A few system calls lie between an event and the writing of its line, and each may stall.
    stall_ns = settings.stall_us * 1_000 if settings.stall_every else 0
    written_ns = until_ns - 10 * (MS + settings.call_ns + stall_ns)
    times = (0 if isinstance(it, Opened) else it.time for it in read_journal(run.journal).events)
    due = list(takewhile(lambda time: time <= written_ns, times))
    return len(due) if any(due) else 0  # The lines of time 0 are written later than that.


def changes_since(original: RunDirectory, files: dict[str, str]) -> Iterator[str]:
    """Name what has changed since a run; ``files`` are those that its replay has read."""
    record = read_machine(original)
    if digest_of(original.journal) != record.journal:
        yield "the original's journal"
    if digest_of(find_kernel()) != record.kernel:
        yield "the kernel"
    yield from (path for path, digest in files.items() if record.files.get(path, digest) != digest)
    yield from (f"{path} (it is gone)" for path in record.files if not Path(path).exists())


# --------------------------------------------------------------------------------------
# Inside the machine.


class _Looked(Exception):
    """Ends a run after ``--exec``; its arguments are the command's output and exit code."""


def _inside(argument: str) -> Incomplete | tuple[str, int | None] | None:
    asked = msgspec.json.decode(argument, type=_Asked)
    schedule = schedules.decode(asked.schedule.encode())
    spec = resolve(asked.options, schedule)
    require_environment(spec)
    tell("attributes", _attributes(spec))
    run = RunDirectory(INSIDE)
    clock = RunClock()
    clock.began_at = START_NS
    run.nodes.mkdir()

    def on_begin(live: LiveRun, running: LiveSystem) -> None:
        # Every run sets this timer, or a replay with a command would differ from the start.
        seconds = (asked.until_ns - clock.now()) / 1e9
        look = partial(_look, asked.command, running)
        asyncio.get_running_loop().call_later(seconds, live.divert, look)

    live = partial(
        run_live,
        spec,
        run,
        clock,
        stop_on_violation=asked.stop_on_violation,
        rest_s=asked.rest_s,
        on_begin=on_begin,
    )
    watcher = Reporter(partial(tell, "news"))
    await_start()
    try:
        if spec.system.network == "hosts":
            return run_isolated(live, watcher, run.path)
        return run_in_loop(live(watcher))
    except _Looked as looked:
        output, code = looked.args
        return output, code


async def _look(command: str, running: LiveSystem) -> NoReturn:
    output = INSIDE / "command.log"  # A pipe would stay open while a child of the command runs.
    with on(running.harness), output.open("wb") as file:
        shell = await asyncio.create_subprocess_shell(
            command,
            stdout=file,
            stderr=file,
            env=os.environ | dict(_variables(running.nodes.all)),
            start_new_session=True,
        )
    with suppress(TimeoutError):  # The command ends with the machine.
        await asyncio.wait_for(shell.wait(), COMMAND_MAX_S)
    raise _Looked(output.read_text(errors="replace"), shell.returncode)


def _variables(nodes: tuple[Node, ...]) -> Iterator[tuple[str, str]]:
    """Yield the environment variables that tell a command where the nodes are."""
    yield "ADDRESSES", ",".join(f"{node.host}:{node.port()}" for node in nodes)
    for node in nodes:
        name = node.name.upper()
        yield name, f"{node.host}:{node.port()}"
        yield f"{name}_DIRECTORY", str(node.directory)
        for service, port in node.ports.items():
            yield f"{name}_{re.sub(r'[^A-Z0-9]', '_', service.upper())}", f"{node.host}:{port}"
