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
from functools import partial
from itertools import islice, takewhile
from typing import Final, TypeAlias

from hearsay.checker import symptoms
from hearsay.checker.interface.base import Budget
from hearsay.checker.interface.model import Model, State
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
from hearsay.checker.verdicts.severity import Severity
from hearsay.checker.verdicts.verdict import SHOWN_MAX, Anomaly
from hearsay.histories.calls.call import Failed
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER

_Proof: TypeAlias = PatternCounterexample | SearchCounterexample

_EXPLAINED_MAX: Final = 100
"""At most this many keys are explained in the search for the earliest violation."""


def explain_violations(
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
    shown: list[Anomaly] = []
    earliest_ns: int = FOREVER
    for key, proof in islice(violations.items(), _EXPLAINED_MAX):
        # A key that is not shown must not hide the first violation.
        if len(shown) >= SHOWN_MAX and (_noticed_at(proof) >= earliest_ns or budget.deadline()):
            break
        shown.append(_explain(key, parts[key], proof, model, budget))
        earliest_ns = min(earliest_ns, visible_at(shown[-1], history) or FOREVER)
    omitted = len(violations) - len(shown)
    if isinstance(model, GuardedModel):
        return shown + shown[-1:] * omitted

    def keys_until_deadline() -> Iterator[str]:
        """Yield the keys that are shown, and then others while there is time."""
        keys = iter(violations)
        yield from islice(keys, SHOWN_MAX)
        yield from takewhile(lambda _: not budget.deadline(), keys)

    # One key alone may not tell a lost write from a stale read, so look at the misses of all keys.
    reported = {anomaly.symptom for anomaly in shown}
    hidden: dict[str, Anomaly] = {}
    if symptoms.LOST_WRITE in reported:
        misses = symptoms.MissedWrites(
            history, ((key, parts[key]) for key in keys_until_deadline()), model
        )
        if misses.are_stale_reads():
            stale = partial(replace, symptom=symptoms.STALE_READ)
            shown = [
                stale(anomaly) if anomaly.symptom == symptoms.LOST_WRITE else anomaly
                for anomaly in shown
            ]
            reported = {anomaly.symptom for anomaly in shown}
            if loss := misses.lost_in_a_crash():
                hidden[symptoms.LOST_WRITE] = explain_loss(loss)

    # Only a key's first flaw was explained, and that may hide a later one with another symptom.
    for key in keys_until_deadline():
        for anomaly in explain_origins(key, parts[key], model):
            hidden.setdefault(anomaly.symptom, anomaly)
    others = [anomaly for symptom, anomaly in hidden.items() if symptom not in reported]
    return [_with_final_severity(anomaly) for anomaly in shown + shown[-1:] * omitted + others]


def _with_final_severity(anomaly: Anomaly) -> Anomaly:
    # All misses together have shown that such a write is gone, if its own key could not.
    if anomaly.symptom == symptoms.LOST_WRITE and anomaly.severity == Severity.MISSED_WRITE:
        return replace(anomaly, severity=Severity.LOSS)
    return anomaly


def _noticed_at(proof: _Proof) -> int:
    """Return about when a violation became visible, in ns; with look-ahead, it may be too early."""
    ops = proof.culprits if isinstance(proof, PatternCounterexample) else (proof.op,)
    return max((op.completed for op in ops if op.completed != FOREVER), default=0)


def _explain(
    key: str, part: History, proof: _Proof, model: Model[State], budget: Budget
) -> Anomaly:
    """Return the anomaly of one key, with the smallest proof that can be found."""
    if isinstance(proof, PatternCounterexample):
        found = explain(
            key, part, None, model, budget, within=proof.evidence, culprits=proof.culprits
        )
    elif isinstance(model, GuardedModel):
        return explain_by_states(key, part, proof, model, budget)
    else:
        found = explain(key, part, proof, model, budget)
    # ``order`` is empty if no valid order of the earlier operations is known.
    if len(found.evidence) <= READABLE_OPS_MAX or not found.order:
        return found

    # The proof is too long to read, so show only the ops around the impossible answer.
    # ``explain_by_states`` searches again, and uses only the op of this counterexample.
    culprit = SearchCounterexample(op=part.op(found.culprit or 0), explained=0, dead_ends=())
    short = explain_by_states(key, part, culprit, model, budget)
    if not short.order or short.culprit != found.culprit:
        return found
    if found.why:  # ``found`` has only a generic explanation, so that of ``short`` replaces it.
        return replace(short, symptom=found.symptom)
    failed = (index for index in found.evidence if isinstance(part.op(index).outcome, Failed))
    return replace(found, evidence=tuple(sorted({*short.evidence, *failed})), given=short.given)
