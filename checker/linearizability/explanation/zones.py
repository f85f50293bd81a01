"""Find when a register certainly held a value: the zones of Gibbons & Korach (1997).

If a value was written only once, the register holds it for one unbroken period of time, its
*zone*.  The zone begins no later than the earliest completion among the operations on the value,
and ends no earlier than their latest invocation.  Values linked by compare-and-sets follow each
other without anything in between, so they share one zone.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.base.units import Nanos
from hearsay.checker.interface.model import ValueModel
from hearsay.histories.calls.call import Failed, Ok
from hearsay.histories.op import Op, answer_of

_START: Final = Nanos(-1)


@dataclass(frozen=True, slots=True)
class Zone:
    """A period of time in which the register must have held ``values``, one after the other.

    It lasts at least from the completion of ``first`` to the invocation of ``last``.

    Attributes:
        values: One value, or several that compare-and-sets link into a chain.
        first: The first op to complete among those that wrote or saw these values; None if they
            include the initial value, so that the zone begins with the history.
        last: The last op to be invoked among those that wrote or saw these values.
    """

    values: tuple[Hashable, ...]
    first: Op | None
    last: Op

    @property
    def latest_start(self) -> Nanos:
        return _START if self.first is None else self.first.completed

    @property
    def earliest_end(self) -> Nanos:
        return self.last.invoked


def conflicting_zones(
    ops: Sequence[Op], evidence: Sequence[Op], model: ValueModel
) -> tuple[Zone, Zone] | None:
    """Return two zones of the evidence that would each have to precede the other, or None.

    A ``Zone`` is the period or moment in which the register must have held a value that was written
    only once. For example, 1 must be held from time 2 to 8, but 2 must be held at time 5. The first
    zone returned is always a period, and the second fits neither before nor after it.

    Args:
        ops: All ops of the object, used to look up which values were written only once.
        evidence: The ops that the explanation may name.
        model: Tells which value each operation writes or sees.
    """
    zones = _zones(ops, evidence, model)
    for zone in zones:
        if zone.latest_start >= zone.earliest_end:
            continue  # A single moment is enough for this zone.
        for other in zones:
            must_precede = zone.latest_start < other.earliest_end
            must_follow = other.latest_start < zone.earliest_end
            if zone is not other and must_precede and must_follow:
                return zone, other
    return None


def _zones(ops: Sequence[Op], evidence: Sequence[Op], model: ValueModel) -> list[Zone]:
    installed = Counter(
        model.installs(op.call, answer_of(op)) for op in ops if not isinstance(op.outcome, Failed)
    )
    installed[model.initial] += 1

    # Map each value that was written only once to its chain, which a compare-and-set extends.
    chains: dict[Hashable, list[Hashable]] = {}
    seen = {model.needs(op.call, op.outcome) for op in evidence if isinstance(op.outcome, Ok)}
    for op in evidence:
        found = model.needs(op.call, answer_of(op))
        written = model.installs(op.call, answer_of(op))
        # An indeterminate op happened if somebody saw the value that only this op installs.
        happened = isinstance(op.outcome, Ok) or (
            not isinstance(op.outcome, Failed) and written in seen and installed[written] == 1
        )
        if not happened:
            continue
        op_chains = [
            chains.setdefault(value, [value])
            for value in (found, written)
            if value is not None and installed[value] == 1
        ]
        if len(op_chains) == 2 and op_chains[0] is not op_chains[1]:
            op_chains[0].extend(op_chains[1])
            for value in op_chains[1]:
                chains[value] = op_chains[0]

    distinct = {id(chain): chain for chain in chains.values()}
    zones = (_zone(tuple(chain), evidence, model) for chain in distinct.values())
    return [zone for zone in zones if zone is not None]


def _zone(values: tuple[Hashable, ...], evidence: Sequence[Op], model: ValueModel) -> Zone | None:
    members = [
        op
        for op in evidence
        if isinstance(op.outcome, Ok)
        and (
            model.needs(op.call, op.outcome) in values
            or model.installs(op.call, op.outcome) in values
        )
    ]
    if not members:
        return None
    first = min(members, key=lambda op: op.completed)
    return Zone(
        values,
        None if model.initial in values else first,
        max(members, key=lambda op: op.invoked),
    )
