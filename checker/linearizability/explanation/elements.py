"""Explain what is wrong with a single element of a set, list or queue.

The model names what a call does to an element by a *token*. A call *offers* a token if it may bring
that about, and *relies on* one if its answer needs it. For example, an enqueue of 3 offers ``("in",
(int, 3))``, and a dequeue that returns 3 relies on that token and offers ``("out", (int, 3))``.
Here ``(int, 3)`` is the element's ``value_key``.

A set has the labels "added" and "removed" in place of "in" and "out". A token may also be a bare
``value_key``, or a string such as "any", which names no element.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Hashable, Iterator, Sequence
from dataclasses import dataclass
from itertools import product
from typing import Final, NamedTuple

from hearsay.checker import symptoms
from hearsay.checker.interface.model import ElementModel
from hearsay.checker.linearizability.explanation.phrases import (
    Explanation,
    OpDescriber,
    Proof,
    explain_failed,
)
from hearsay.checker.models.store import describe_value_key
from hearsay.histories.calls.call import Add, Append, Dequeue, Failed, Ok, Read, Remove, Txn
from hearsay.histories.calls.values import strict_equal, value_key
from hearsay.histories.op import Op, answer_of
from hearsay.histories.text.abridging import abridge
from hearsay.histories.text.formatting import format_times
from hearsay.histories.text.notation import (
    TimeFormatter,
    describe_call,
    describe_key,
    describe_outcome,
    describe_value,
    time_formatter_for,
)

_GAP_READS_MIN: Final = 3
"""An element is explained as gone for good if this many last reads skip it; a guess."""
"""An element counts as gone for good if this many reads at the end skip it; a guess."""


class _Token(NamedTuple):
    """A token that names an element; ``label`` is ``None`` for a bare ``value_key``."""

    label: Hashable | None
    element_id: Hashable


class _Offers(NamedTuple):
    """For each token, the calls that may have offered it, and those that failed."""

    possible: dict[Hashable, list[Op]]
    failed: dict[Hashable, list[Op]]


def explain_elements(
    ops: Sequence[Op], evidence: Sequence[Op], model: ElementModel, clock: TimeFormatter
) -> Explanation | None:
    """Explain a violation that involves only one element, such as a lost one, or return None.

    Args:
        ops: All ops of the object, used to look up who added an element.
        evidence: The ops that the explanation may name.
        model: Tells which elements each operation adds, removes or depends on.
        clock: Formats moments.
    """
    explainer = _ElementExplainer(_offers(ops, model), clock)
    for op in sorted(evidence, key=lambda op: (-op.completed, -op.index)):
        if isinstance(op.outcome, Ok):
            for token in model.relies_on(op.call, op.outcome):
                if explanation := explainer.explain(op, token):
                    return explanation

    # No answer shows an element that it must not show, so look for one that lacks an element.
    reads = [op for op in evidence if isinstance(op.call, Read)]
    appends = [op for op in evidence if isinstance(op.call, Append) and isinstance(op.outcome, Ok)]
    missed = (explain_missing(read, add, clock) for read, add in product(reads, appends))
    return next(filter(None, missed), None)


def explain_unexpected_elements(
    ops: Sequence[Op], model: ElementModel
) -> Iterator[tuple[Op, Explanation]]:
    """Yield each of ``ops`` that shows an element which nobody added, or only calls that failed."""
    offers = _offers(ops, model)
    for op in ops:
        if not isinstance(op.outcome, Ok):
            continue
        for token in model.relies_on(op.call, op.outcome):
            if token in offers.possible:
                continue
            explainer = _ElementExplainer(offers, time_formatter_for((op,)))
            if explanation := explainer.explain(op, token):
                yield op, explanation


def explain_gap(ops: Sequence[Op]) -> Proof | None:
    """Explain that the last reads all lack an element, although they show one that was added later.

    For example, 1, 2 and 3 are added one after another, and the last reads return [1, 3]. They are
    not merely stale, because a stale read lacks only the newest elements. The proof is the addition
    of 2 and the last read. Return None if there is no such gap.
    """
    # Any other call, such as a removal, may rightly have taken the element away.
    if not all(isinstance(op.call, Add | Append | Read) for op in ops):
        return None

    added = {
        value_key(op.call.element): op
        for op in ops
        if isinstance(op.call, Add | Append) and isinstance(op.outcome, Ok)
    }
    reads = [op for op in ops if isinstance(op.call, Read) and isinstance(op.outcome, Ok)]
    if len(reads) < _GAP_READS_MIN:
        return None

    gaps = set.intersection(*(_skipped_by(read, added) for read in reads[-_GAP_READS_MIN:]))
    last_read = reads[-1]
    for element_id, add in added.items():
        if element_id not in gaps:
            continue
        if explanation := explain_missing(last_read, add, time_formatter_for((add, last_read))):
            return Proof(explanation, (add, last_read))
    return None


def _skipped_by(read: Op, added: dict[Hashable, Op]) -> set[Hashable]:
    """Return the elements that ``read`` lacks, although it shows one that was added later."""
    shown = added.keys() & _elements_present(read)
    if not shown:
        return set()
    newest_began = max(added[element_id].invoked for element_id in shown)
    lacking = added.keys() - shown
    return {element_id for element_id in lacking if added[element_id].completed < newest_began}


def _offers(ops: Sequence[Op], model: ElementModel) -> _Offers:
    offers = _Offers(possible={}, failed={})
    for op in ops:
        table = offers.failed if isinstance(op.outcome, Failed) else offers.possible
        for token in model.offers(op.call, answer_of(op)):
            table.setdefault(token, []).append(op)
    return offers


def explain_missing(read: Op, add: Op, clock: TimeFormatter) -> Explanation | None:
    """Explain that ``read`` lacks the element that ``add`` had put into a set or list.

    Return None if that is not so, or if the two are other kinds of calls.
    """
    match read, add:
        case (
            Op(call=Read(), outcome=Ok(values=((tuple() | None) as seen,))),
            Op(call=Add(element=element) | Append(element=element)),
        ) if add.completed < read.invoked:
            if any(strict_equal(element, shown) for shown in seen or ()):
                return None
            container = "set" if isinstance(add.call, Add) else "list"
            brief = f"{read.who} read a {container} without {describe_value(element)}"
            return Explanation(
                symptoms.LOST_WRITE,
                f"{brief} at {clock(read.completed)}, although {add.who} had finished"
                f" adding it at {clock(add.completed)}, before the read began",
                "Missing element",
                brief,
            )
        case _:
            return None


def explain_lost_element(ops: Sequence[Op]) -> Proof | None:
    """Find the first read of a list or set that lacks an element that was certainly there.

    The proof is the addition, an earlier read that showed the element if the addition had not
    ended, and the read.  Cost: O(n log n + size of the answers).
    """
    if any(isinstance(op.call, Remove) for op in ops):
        return None
    additions = {
        value_key(op.call.element): op
        for op in reversed(ops)
        if isinstance(op.call, Add | Append) and not isinstance(op.outcome, Failed)
    }

    # The witness of an element is the first answered op to end that added it or showed it.
    ended = sorted((op for op in ops if isinstance(op.outcome, Ok)), key=lambda op: -op.completed)
    witnesses: dict[Hashable, Op] = {}
    for read in ops:
        if not isinstance(read.call, Read) or not isinstance(read.outcome, Ok):
            continue
        while ended[-1].completed < read.invoked:
            witness = ended.pop()
            for element_id in _elements_present(witness):
                if element_id in additions:
                    witnesses.setdefault(element_id, witness)

        shown = set(_elements_present(read))
        for element_id, witness in witnesses.items():
            if element_id not in shown and (
                proof := _prove_loss(element_id, additions[element_id], witness, read)
            ):
                return proof
    return None


def _prove_loss(element_id: Hashable, addition: Op, witness: Op, read: Op) -> Proof | None:
    """Explain that ``read`` lacks the element that ``witness`` had added or shown."""
    # An addition that had ended before the read began gives the shorter proof.
    is_seen_by_read = isinstance(witness.call, Read)
    add = addition if is_seen_by_read else witness
    explanation = explain_missing(read, add, time_formatter_for((add, read)))
    if explanation and isinstance(add.outcome, Ok):
        return Proof(explanation, (add, read))
    if not is_seen_by_read:
        return None

    evidence = addition, witness, read
    clock = time_formatter_for(evidence)
    return Proof(_explain_vanished(describe_value_key(element_id), witness, read, clock), evidence)


def _elements_present(op: Op) -> list[Hashable]:
    """Return the elements that a list or set must hold once the answered ``op`` has ended."""
    match op.call, op.outcome:
        case Add(element=element) | Append(element=element), _:
            return [value_key(element)]
        case Read(), Ok(values=(tuple() as seen,)):
            return list(map(value_key, seen))
        case _:
            return []


def _explain_vanished(element: str, earlier: Op, read: Op, clock: TimeFormatter) -> Explanation:
    brief = f"{read.who}'s read lacks {element}"
    return Explanation(
        symptoms.LOST_WRITE,
        f"{brief} at {clock(read.completed)}, although {earlier.who} had read that "
        f"element at {clock(earlier.completed)}, before the later read began",
        "Missing element",
        f"{brief}, which had been read before",
    )


def explain_duplicate(ops: Sequence[Op], read: Op) -> Proof | None:
    """Explain that ``read`` shows an element more often than it was appended, or return None.

    The proof is the operations among ``ops`` that added the element, and the read.
    """
    match read.call, read.outcome:
        case Read(), Ok(values=(tuple() as seen, *_)):
            counts = Counter(map(value_key, seen))
        case _:
            return None

    for element in seen:
        times = counts[value_key(element)]
        if times == 1:
            continue
        added = [
            op
            for op in ops
            if isinstance(op.call, Add | Append)
            and not isinstance(op.outcome, Failed)
            and strict_equal(op.call.element, element)
        ]
        # A set holds an element only once, however often it was added.
        is_set = bool(added) and isinstance(added[0].call, Add)
        if is_set or 0 < len(added) < times:
            name = describe_value(element)
            container = "set" if is_set else "list"
            brief = f"{read.who} read a {container} in which {name} appears"
            brief += f" {format_times(times)}"
            if not is_set:
                brief += f", but it was appended only {format_times(len(added))}"
            description = f"{brief}: the {container} was {abridge(seen, [name])}"
            explanation = Explanation(symptoms.DUPLICATE, description, "Duplicate element", brief)
            return Proof(explanation, (*added, read))
    return None


@dataclass(frozen=True, slots=True)
class _ElementExplainer:
    offers: _Offers
    clock: TimeFormatter

    def explain(self, op: Op, token: Hashable) -> Explanation | None:
        """Explain what is wrong with one element in the answer of ``op``, or return None.

        ``token`` identifies the element, in the form that ``ElementModel.relies_on`` returns.

        Three things are checked: nobody added the element, it was added only after ``op`` ended, or
        it was dequeued more often than it was enqueued.
        """
        parsed = _parse_token(token)
        if parsed is None or not _is_seen(op, parsed):
            return None
        sources = self.offers.possible.get(token)
        saw = f"{op.who}'s {_describe_op(op)} at {self.clock(op.completed)}"
        element = describe_value_key(parsed.element_id)
        if not sources:
            failed_adds = self.offers.failed.get(token)
            if not failed_adds:
                # A transaction's token is labelled with its key; another key may hold the element.
                is_txn = isinstance(op.call, Txn)
                place = f" in {describe_key(str(parsed.label))}" if is_txn else ""
                return Explanation(
                    symptoms.FROM_NOWHERE,
                    f"{saw} shows {element}, but nobody ever tried to store it{place}",
                )
            describer = OpDescriber(self.clock)
            return explain_failed(
                f"{saw} shows {element}", describer.action(op), failed_adds, describer
            )

        first = min(sources, key=lambda source: source.invoked)
        if first.invoked > op.completed:
            return Explanation(
                symptoms.FROM_THE_FUTURE,
                f"{saw} shows {element}, before anyone added it: {first.who}'s "
                f"{describe_call(first.call)} began only at {self.clock(first.invoked)}",
            )

        if not isinstance(op.call, Dequeue):
            return None
        taken = self.offers.possible.get(("out", parsed.element_id), [])
        if len(taken) > len(sources):
            takers = " and ".join(
                f"{taker.who} (at {self.clock(taker.completed)})" for taker in taken
            )
            times = format_times(len(sources))
            return Explanation(
                symptoms.DUPLICATE,
                f"{element} was taken by {takers}, but it was enqueued only {times}",
                extra_evidence=(*sources, *taken),
            )
        return None


def _parse_token(token: Hashable) -> _Token | None:
    """Split a token into its label and its element; return None for a string such as "any"."""
    if isinstance(token, str):
        return None
    assert isinstance(token, tuple), "relies_on must return tuples or strings"
    # A ``value_key`` is a pair such as (int, 3) or, for a list, a tuple of such keys.
    is_bare_key = not token or isinstance(token[0], type | tuple)
    return _Token(None, token) if is_bare_key else _Token(token[0], token[-1])


def _is_seen(op: Op, token: _Token) -> bool:
    """Return whether the answer of ``op`` shows that an element is in the collection."""
    has_answer = isinstance(op.outcome, Ok) and bool(op.outcome.values)
    is_removal = token.label in {"removed", "out"}
    # An answer of None means that nothing was there, so it shows no element.
    return has_answer and not is_removal and token.element_id != value_key(None)


def _describe_op(op: Op) -> str:
    return f"{describe_call(op.call)} {describe_outcome(op.call, op.outcome, abridge)}"
