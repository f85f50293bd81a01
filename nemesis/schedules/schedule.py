"""A schedule: which fault begins when, and for how long it lasts. It can be printed and stored."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec
from msgspec import Struct

from hearsay.base.names import FieldPath, NodeId
from hearsay.base.spelling import not_one_of
from hearsay.base.stored_data import formats
from hearsay.base.stored_data.format import UnknownVersion
from hearsay.base.units import Nanos
from hearsay.histories.journal.validation import parse_validation_error
from hearsay.nemesis.errors import MalformedSchedule
from hearsay.nemesis.faults.fault import Fault, HealAll
from hearsay.nemesis.faults.target import Named, TriggerNode
from hearsay.nemesis.schedules.trigger import Trigger

STEPS_MAX: Final = 100_000
TIME_MAX_NS: Final = 7 * 24 * 3600 * 1_000_000_000


class TimedFault(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A fault that begins ``at_ns`` after the run's start and is undone after ``duration_ns``.

    With a trigger (``when``), the fault waits for its event from ``at_ns`` on, and begins then.
    With ``burst``, all idle clients of the nodes that it hits make a call as it begins.

    A paced plan gives only the earliest times.  There a fault that ``waits`` begins when the system
    serves again, one that ``holds`` ends when the system has reacted, and all later ones move, too.
    These delays may push the last faults beyond the end of the run. They are then left out, but the
    run is extended for one that ``is_required``.
    """

    at_ns: Nanos
    duration_ns: Nanos
    fault: Fault
    when: Trigger | None = None
    burst: bool = False
    waits: bool = False
    holds: bool = False
    is_required: bool = False

    @property
    def end_ns(self) -> int:
        """Return the time by which the fault is over, not counting a wait without a limit."""
        waiting_ns = 0 if self.when is None else (self.when.within_ns or 0) + self.when.after_ns
        return self.at_ns + waiting_ns + self.duration_ns

    def repeats(self, before: TimedFault) -> bool:
        """Return whether this step equals ``before``, and waits for its trigger to fire again."""
        return self.when is not None and self == before

    def describe(self) -> str:
        """Return the fault and its trigger in words: "kill that node when a node is restarted"."""
        text = " ".join(part.describe() for part in (self.fault, self.when) if part is not None)
        return f"{text}, with a burst of calls" if self.burst else text


class Schedule(Struct, frozen=True, kw_only=True):
    """Faults in the order in which they begin; they may overlap.

    1. No fault begins before the previous one in the list, nor before the start of the run.
    2. The last step is ``HealAll``, without a duration, and no other step is.  It comes when all
       others have ended.
    3. There are at most ``STEPS_MAX`` faults, and all have ended by ``TIME_MAX_NS``.

    Raises:
        MalformedSchedule: A rule is broken.  The message names the step (from 0) and the field.
    """

    steps: tuple[TimedFault, ...]

    def __post_init__(self) -> None:
        if not self.steps:
            raise MalformedSchedule("steps: the list is empty; its last step must be heal-all")
        if len(self.steps) > STEPS_MAX + 1:
            found = len(self.steps)
            limit = STEPS_MAX + 1
            raise MalformedSchedule(
                f"steps: there are {found:,}, but at most {limit:,} are allowed"
            )

        began_ns = ended_ns = 0
        for number, step in enumerate(self.steps):
            if step.at_ns < began_ns:
                raise MalformedSchedule(
                    f"step {number}: at_ns: {step.at_ns} is before {began_ns},"
                    + (" when the previous step begins" if number else " the start")
                )
            if step.duration_ns < 0:
                raise MalformedSchedule(
                    f"step {number}: duration_ns: {step.duration_ns} is negative"
                )
            if step.end_ns > TIME_MAX_NS:
                field = "at_ns" if step.at_ns > TIME_MAX_NS else "duration_ns"
                raise MalformedSchedule(
                    f"step {number}: {field}: the fault ends after the limit of {TIME_MAX_NS} ns"
                )
            self._check_healing(number, step, ended_ns)
            began_ns = step.at_ns
            ended_ns = max(ended_ns, step.end_ns)

    def _check_healing(self, number: int, step: TimedFault, ended_ns: int) -> None:
        last = number == len(self.steps) - 1
        if last != isinstance(step.fault, HealAll):
            rule = (
                "the last step must be heal-all" if last else "only the last step can be heal-all"
            )
            raise MalformedSchedule(
                f"step {number}: fault: {rule} (found: {step.fault.describe()})"
            )
        if last and step.when is not None:
            raise MalformedSchedule(f"step {number}: when: heal-all cannot wait for an event")
        if last and step.duration_ns:
            raise MalformedSchedule(
                f"step {number}: duration_ns: {step.duration_ns}, but must be 0 for heal-all"
            )
        if last and step.at_ns < ended_ns:
            raise MalformedSchedule(
                f"step {number}: at_ns: {step.at_ns} is before {ended_ns}, when the last fault"
                " ends; heal-all must come after that"
            )

    @property
    def fault_steps(self) -> tuple[TimedFault, ...]:
        """Return the steps without the last one, which heals."""
        return self.steps[:-1]

    @property
    def is_paced(self) -> bool:
        return any(step.waits or step.holds for step in self.steps)

    def describe(self) -> str:
        """Return one line per step: when, for how long, what."""
        return "\n".join(_format_step(step) for step in self.steps)


def heal_at(at_ns: int) -> TimedFault:
    """Return the ``HealAll`` step that ends a schedule at ``at_ns``."""
    return TimedFault(at_ns=Nanos(at_ns), duration_ns=Nanos(0), fault=HealAll())


def encode(schedule: Schedule) -> bytes:
    """Return the schedule as JSON, indented for people.  ``decode`` returns an equal value."""
    return msgspec.json.format(formats.SCHEDULE.encode(schedule), indent=2) + b"\n"


def decode(text: bytes) -> Schedule:
    """Read a schedule that ``encode`` or a person wrote.

    Raises:
        MalformedSchedule: The text is not JSON, has an unknown version, or breaks a rule.  The
            message names the step and the field.
    """
    try:
        schedule: Schedule = formats.SCHEDULE.decode(text, Schedule)
    except UnknownVersion as error:
        raise MalformedSchedule(str(error)) from error
    except msgspec.ValidationError as error:
        # The error of our own check says more than the one that msgspec wraps it in.
        if isinstance(error.__cause__, MalformedSchedule):
            raise error.__cause__ from None
        field, problem = parse_validation_error(error)
        raise MalformedSchedule(_with_location(field, problem)) from error
    except (msgspec.DecodeError, UnicodeDecodeError, RecursionError) as error:
        raise MalformedSchedule(f"not JSON: {error}") from error
    return schedule


def _with_location(field: FieldPath, problem: str) -> str:
    """Return the problem prefixed with its location, such as "step 2: duration_ns: is missing"."""
    step = ""
    if len(field) > 1 and field[0] == "steps":
        step = f"step {field[1]}: "
        field = field[2:]
    location = f"{'.'.join(map(str, field))}: " if field else ""
    return f"{step}{location}{problem}"


def _format_step(step: TimedFault) -> str:
    duration = f"for {step.duration_ns / 1e9:4.1f} s" if step.duration_ns else " " * 10
    return f"{step.at_ns / 1e9:6.1f} s  {duration}  {step.describe()}"


def check_against_cluster(schedule: Schedule, nodes: Sequence[NodeId]) -> None:
    """Refuse a schedule that names nodes that do not exist, or needs more nodes than there are.

    Raises:
        MalformedSchedule: The message names the first such step (from 0) and its field.
    """
    for number, step in enumerate(schedule.steps):
        if (found := step_mismatch(step, nodes)) is not None:
            field, problem = found
            raise MalformedSchedule(f"step {number}: {field}: {problem}")


def step_mismatch(step: TimedFault, nodes: Sequence[NodeId]) -> tuple[str, str] | None:
    """Return (field name, problem) if the fault or the trigger does not fit, else ``None``."""
    if step.when is not None:
        for node in step.when.nodes:
            if node not in nodes:
                return "when.nodes", not_one_of(node, nodes)
    else:
        for name in step.fault.__struct_fields__:
            if isinstance(getattr(step.fault, name), TriggerNode):
                return name, "'there' is the node of an event, so the fault needs the field 'when'"
    return fault_mismatch(step.fault, nodes)


def fault_mismatch(fault: Fault, nodes: Sequence[NodeId]) -> tuple[str, str] | None:
    """Return (field name, problem) if ``fault`` does not fit this cluster, else ``None``."""
    if isinstance(fault, HealAll):
        return None
    if len(nodes) < fault.nodes_min:
        needed = f"{fault.__struct_config__.tag} needs at least {fault.nodes_min} nodes"
        return "kind", f"{needed}; this run has {len(nodes)}"
    for name in fault.__struct_fields__:
        target = getattr(fault, name)
        if isinstance(target, Named):
            for node in target.nodes:
                if node not in nodes:
                    return name, not_one_of(node, nodes)
    return None
