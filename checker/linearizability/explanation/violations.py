"""Choose which of a history's violations to explain, and turn them into anomalies.

A *symptom* is the kind of wrong answer that a client saw, such as a stale read or a lost write.
Only the first flaw of the first few keys is explained in full, so the rest of the history is also
searched for symptoms that those do not show.

A ``GuardedModel`` wraps a model that a user wrote. Its violations are explained by its states
alone.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import islice, takewhile
from typing import Final, TypeAlias

from hearsay.checker import symptoms
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Model
from hearsay.checker.linearizability.answer import SearchCounterexample
from hearsay.checker.linearizability.explanation.explain import (
    READABLE_OPS_MAX,
    explain,
    explain_loss,
    explain_origins,
)
from hearsay.checker.linearizability.explanation.states import explain_by_states
from hearsay.checker.linearizability.near_linear.base import PatternCounterexample
from hearsay.checker.models.guarded import GuardedModel
from hearsay.checker.verdicts.anomaly_times import visible_at
from hearsay.checker.verdicts.proofs import Operations
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import SHOWN_MAX, Anomaly, with_proof_changed
from hearsay.histories.calls.call import Failed
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER

_Proof: TypeAlias = PatternCounterexample | SearchCounterexample

_EXPLAINED_MAX: Final = 100
"""At most this many keys are explained in the search for the earliest violation; a guess."""


def explain_violations[State](
    history: History,
    proofs: Mapping[str, _Proof],
    parts: Mapping[str, History],
    model: Model[State],
    budget: Budget,
) -> list[Anomaly]:
    """Return an anomaly for each key's proof, and one for each symptom that these would hide.

    Violations beyond those that a verdict shows are not explained. Copies of the last anomaly
    stand in for them, so that the verdict's count is right.
    """
    violations = dict(sorted(proofs.items(), key=lambda item: _noticed_at(item[1])))
    explained = _explain_earliest(history, violations, parts, model, budget)
    if isinstance(model, GuardedModel):
        return _padded_to(explained, len(violations))

    def parts_until_deadline() -> Iterator[tuple[str, History]]:
        """Yield the keys that are shown, and then others while there is time."""
        remaining = ((key, parts[key]) for key in violations)
        yield from islice(remaining, SHOWN_MAX)
        yield from takewhile(lambda _: not budget.deadline(), remaining)

    # One key alone may not tell a lost write from a stale read, so look at the misses of all keys.
    hidden: dict[str, Anomaly] = {}
    if any(anomaly.symptom == symptoms.LOST_WRITE for anomaly in explained):
        misses = symptoms.MissedWrites(history, parts_until_deadline(), model)
        if misses.are_stale_reads():
            explained = list(map(_lost_write_as_stale_read, explained))
            if loss := misses.lost_in_a_crash():
                hidden[symptoms.LOST_WRITE] = explain_loss(loss)

    # Only a key's first flaw was explained, and that may hide a later one with another symptom.
    for key, part in parts_until_deadline():
        for anomaly in explain_origins(key, part, model):
            hidden.setdefault(anomaly.symptom, anomaly)
    reported = {anomaly.symptom for anomaly in explained}
    others = [anomaly for symptom, anomaly in hidden.items() if symptom not in reported]
    return list(map(_as_loss_if_not_stale, _padded_to(explained, len(violations)) + others))


def _explain_earliest[State](
    history: History,
    violations: Mapping[str, _Proof],
    parts: Mapping[str, History],
    model: Model[State],
    budget: Budget,
) -> list[Anomaly]:
    """Explain as many keys as a verdict shows, and more while one may have the first violation."""
    explained: list[Anomaly] = []
    earliest_ns: int = FOREVER
    for key, proof in islice(violations.items(), _EXPLAINED_MAX):
        has_enough = len(explained) >= SHOWN_MAX
        may_be_earliest = _noticed_at(proof) < earliest_ns
        if has_enough and (not may_be_earliest or budget.deadline()):
            break
        explained.append(_explain(key, parts[key], proof, model, budget))
        earliest_ns = min(earliest_ns, visible_at(explained[-1], history) or FOREVER)
    return explained


def _padded_to(anomalies: list[Anomaly], count: int) -> list[Anomaly]:
    """Repeat the last of ``anomalies`` until there are ``count``."""
    return anomalies + anomalies[-1:] * (count - len(anomalies))


def _lost_write_as_stale_read(anomaly: Anomaly) -> Anomaly:
    is_lost_write = anomaly.symptom == symptoms.LOST_WRITE
    return replace(anomaly, symptom=symptoms.STALE_READ) if is_lost_write else anomaly


def _as_loss_if_not_stale(anomaly: Anomaly) -> Anomaly:
    """Stale reads have their own symptom by now, so a write that is still called lost is a loss."""
    if anomaly.symptom == symptoms.LOST_WRITE and anomaly.severity == Severity.MISSED_WRITE:
        return replace(anomaly, severity=Severity.LOSS)
    return anomaly


def _noticed_at(proof: _Proof) -> int:
    """Return about when a violation became visible, in ns; with look-ahead, it may be too early."""
    ops = proof.culprits if isinstance(proof, PatternCounterexample) else (proof.op,)
    return max((op.completed for op in ops if op.completed != FOREVER), default=0)


def _explain[State](
    key: str, part: History, proof: _Proof, model: Model[State], budget: Budget
) -> Anomaly:
    """Return the anomaly of one key, with the smallest proof that can be found."""
    if isinstance(proof, PatternCounterexample):
        found = explain(
            key, part, None, model, budget, known_proof=proof.evidence, culprits=proof.culprits
        )
    elif isinstance(model, GuardedModel):
        return explain_by_states(key, part, proof.op, model, budget)
    else:
        found = explain(key, part, proof, model, budget)
    is_too_long = len(found.evidence) > READABLE_OPS_MAX
    return _shorten(found, key, part, model, budget) if is_too_long else found


def _shorten[State](
    found: Anomaly, key: str, part: History, model: Model[State], budget: Budget
) -> Anomaly:
    """Show only the ops around the impossible answer, if the ones before it have a known order."""
    proof = found.proof
    if not (isinstance(proof, Operations) and proof.order):
        return found
    assert proof.culprit is not None, "``explain`` always blames an op"
    short = explain_by_states(key, part, part.op(proof.culprit), model, budget)
    assert isinstance(short.proof, Operations), "a search is explained by operations"
    if not short.proof.order or short.proof.culprit != proof.culprit:
        return found

    is_generic = bool(found.why)  # Its headline does not say why the answer is impossible.
    if is_generic:
        return replace(short, symptom=found.symptom)
    failed = (index for index in found.evidence if isinstance(part.op(index).outcome, Failed))
    indices = tuple(sorted({*short.evidence, *failed}))
    return with_proof_changed(found, indices=indices, given=short.proof.given)
