"""Make an ordinary live run inside a User-Mode Linux, so that it can be replayed exactly.

The run is checked outside: the budgets of checkers are deadlines, and inside they would never end.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from pathlib import Path
from typing import Any

import msgspec
from msgspec import structs

from hearsay.base.errors import BadOption
from hearsay.base.files import digest_of, wrap_os_errors
from hearsay.base.seeds import derive_rng
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.documents import (
    write_document,
)
from hearsay.base.units import Nanos
from hearsay.base.wall_clock import RunClock
from hearsay.driver.watcher import Watcher
from hearsay.histories.op import FOREVER
from hearsay.nemesis.schedules import schedule as schedules
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.options.machine_settings import machine_settings
from hearsay.store.incomplete import Incomplete
from hearsay.store.store import RunDirectory
from hearsay.system_under_test.programs.images.image import Image
from hearsay.worlds.live.deterministic.guest import (
    ExecResult,
    GuestRequest,
    describe_attributes,
    guest_main,
)
from hearsay.worlds.live.deterministic.guest_init import START_NS
from hearsay.worlds.live.deterministic.kernel import find_kernel
from hearsay.worlds.live.deterministic.machine import Branch, HostContext, MachineJob, run_in_guest
from hearsay.worlds.live.deterministic.machine_record import MachineRecord, read_machine
from hearsay.worlds.live.isolated import dispatch_update
from hearsay.worlds.live.plan import LivePlan, resolve, with_images


class VirtualClock(RunClock):
    """The time of a run in a machine, as far as the machine has reported it."""

    def __init__(self) -> None:
        super().__init__(origin_ns=START_NS)
        self._now_ns = 0

    def now(self) -> Nanos:
        return Nanos(self._now_ns)

    def set(self, now_ns: int) -> None:
        self._now_ns = now_ns


def run_deterministic(
    plan: LivePlan,
    run: RunDirectory,
    clock: VirtualClock,
    watcher: Watcher,
    *,
    stop_on_violation: bool = False,
) -> Incomplete | None:
    """Do what ``run_live`` does, in a machine, which resolves the stored options again.

    Further errors are those of ``run_in_guest``.
    """
    original = plan.original
    stop_on_violation = original.stop_on_violation if original else stop_on_violation
    request = _guest_request(run, plan.schedule, plan.images, stop_on_violation=stop_on_violation)
    job = _job(request, run, original)
    listeners: dict[str, Callable[[Any], None]] = {
        "updates": partial(dispatch_update, watcher),
        "time": clock.set,
    }
    if original is None:  # A replay has the original's environment, and not this one.
        listeners["attributes"] = partial(_require_same_attributes, describe_attributes(plan))
    result = run_in_guest(job, run.path, listeners, _branches(run))

    with wrap_os_errors(run.path):
        record = MachineRecord(
            kernel=digest_of(find_kernel()),
            journal=digest_of(run.journal),
            settings=job.settings,
            inheritance=job.inheritance,
            plan=plan.schedule,
            stop_on_violation=stop_on_violation,
            interrupt_ns=None if result.interrupt_ns == FOREVER else result.interrupt_ns,
            files=result.digests,
        )
        write_document(run.machine, formats.MACHINE, record)
    incomplete: Incomplete | None = result.value
    return incomplete


def replay_until(
    run: RunDirectory, until_ns: int, command: str, target: RunDirectory
) -> tuple[ExecResult | None, dict[str, str]]:
    """Replay ``run`` up to a time of its journal, and leave the files of then in ``target``.

    Return the result of the shell ``command``, if it ran, and the digests of the files that were
    read.

    Raises:
        BadInput: The run cannot be read.
        EnvironmentFailure: The machine cannot be run.
    """
    original = read_machine(run)
    images = with_images(resolve(run.read_record().options, original.plan)).images
    request = _guest_request(
        run, original.plan, images, stop_on_violation=original.stop_on_violation
    )
    if command:
        request = structs.replace(request, until_ns=until_ns, command=command)
    job = structs.replace(_job(request, run, original), until_ns=until_ns, lingers=bool(command))
    result = run_in_guest(job, target.path, {}, _branches(run))
    # The job repeats the original's interruption, if any. An earlier one is the user's own.
    if result.interrupt_ns < job.interrupt_ns:
        raise KeyboardInterrupt
    return result.value if isinstance(result.value, ExecResult) else None, result.digests


def _guest_request(
    run: RunDirectory, schedule: Schedule, images: dict[str, Image], *, stop_on_violation: bool
) -> GuestRequest:
    record = run.read_record()
    system = record.system_place or record.options.system
    options = structs.replace(
        record.options,
        system=system,
        # Inside, it is an ordinary live run.
        deterministic=False,
        machine={},
        # An original would journal which faults it could not plan, and its replay, which is given
        # the faults, would not.  With a schedule file, neither does.
        schedule=run.schedule.name,
        # The guest must not know its future; see ``Branch``.
        branches={},
        faults_until_ns=None,
    )
    return GuestRequest(
        options=options,
        schedule=schedules.encode(schedule).decode(),
        stop_on_violation=stop_on_violation,
        images=images,
    )


def _job(request: GuestRequest, run: RunDirectory, original: MachineRecord | None) -> MachineJob:
    options = run.read_record().options
    inheritance = HostContext.current()
    if original is not None and Path(original.inheritance.folder).is_dir():
        # A replay may be started anywhere, but it must use the packages that are installed now.
        modules = tuple(dict.fromkeys((*inheritance.modules, *original.inheritance.modules)))
        inheritance = structs.replace(original.inheritance, modules=modules)
    settings = original.settings if original else machine_settings(options.machine, options.seed)
    # Nodes start in no time here, so faults would always meet their timers in the same phase.
    # Therefore the nodes first rest for a random part of a second.
    request = structs.replace(request, rest_s=derive_rng(settings.seed, "rest").random())
    return MachineJob(
        function=f"{guest_main.__module__}:{guest_main.__name__}",
        argument=msgspec.json.encode(request).decode(),
        settings=settings,
        inheritance=inheritance,
        interrupt_ns=FOREVER if original is None else original.interrupt_ns or FOREVER,
    )


def _branches(run: RunDirectory) -> list[Branch]:
    options = run.read_record().options
    return [
        Branch(
            at_ns=at_ns,
            seed=derive_rng(seed, "machine").getrandbits(64),
            # The guest reads this as the arguments (seed, new_faults) of ``LiveRun.reseed``.
            message=msgspec.json.encode((seed, at_ns != options.faults_until_ns)).decode(),
        )
        for at_ns, seed in sorted(options.branches.items())
    ]


def _require_same_attributes(host: dict[str, str], guest: dict[str, str]) -> None:
    """Raise ``BadInput`` if the machine is about to test another configuration."""
    for name in sorted(host | guest):
        if (ours := host.get(name, "unset")) != (theirs := guest.get(name, "unset")):
            raise BadOption(
                "--deterministic",
                f"{name} is {ours:.80} here, but {theirs:.80} inside the deterministic machine,"
                " which imports your file again with only a few environment variables; pass the"
                " value with --set (for a workload, with --option), or assign the fully configured"
                " object to a variable at the top level of the file",
            )
