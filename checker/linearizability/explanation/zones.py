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
from hearsay.histories.calls.call import Failed, Indeterminate, Ok
from hearsay.histories.op import Op, answer_of

_BEFORE_HISTORY: Final = Nanos(-1)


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
        return _BEFORE_HISTORY if self.first is None else self.first.completed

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
    zones = (_zone(tuple(chain), evidence, model) for chain in _chains(ops, evidence, model))
    return [zone for zone in zones if zone is not None]


def _chains(ops: Sequence[Op], evidence: Sequence[Op], model: ValueModel) -> list[list[Hashable]]:
    """Group the values of ``evidence`` that were written once, as compare-and-sets link them."""
    written_once = _values_written_once(ops, model)
    seen = {model.needs(op.call, op.outcome) for op in evidence if isinstance(op.outcome, Ok)}
    chain_of: dict[Hashable, list[Hashable]] = {}
    for op in evidence:
        found = model.needs(op.call, answer_of(op))
        written = model.installs(op.call, answer_of(op))
        # An indeterminate op happened if somebody saw the value that only this op installs.
        is_confirmed = isinstance(op.outcome, Indeterminate) and written in seen & written_once
        if not (isinstance(op.outcome, Ok) or is_confirmed):
            continue

        for value in (found, written):
            if value in written_once:
                chain_of.setdefault(value, [value])
        if found in written_once and written in written_once:  # It is a compare-and-set.
            old_chain, new_chain = chain_of[found], chain_of[written]
            if old_chain is not new_chain:
                old_chain.extend(new_chain)
                chain_of.update(dict.fromkeys(new_chain, old_chain))

    chains_by_first_value = {chain[0]: chain for chain in chain_of.values()}
    return list(chains_by_first_value.values())


def _values_written_once(ops: Sequence[Op], model: ValueModel) -> set[Hashable]:
    """Return the values that have only one origin: one write, or the initial state."""
    write_counts = Counter(
        model.installs(op.call, answer_of(op)) for op in ops if not isinstance(op.outcome, Failed)
    )
    write_counts[model.initial] += 1
    return {value for value, count in write_counts.items() if count == 1 and value is not None}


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
