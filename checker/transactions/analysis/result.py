"""The result of analysing transactions, which says more than a verdict does."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, replace

from hearsay.checker.transactions.anomalies import (
    Finding,
)
from hearsay.checker.transactions.consistency_models import (
    ruled_out_by,
    strongest_without,
)
from hearsay.checker.transactions.inference.base import Inferred
from hearsay.checker.transactions.polygraph.solve import Solution


@dataclass(frozen=True, slots=True, kw_only=True)
class TransactionResult:
    """All results of analysing a history, including those about models that were not requested.

    Attributes:
        inferred: The dependencies between its transactions.
        findings: The anomalies, with a few examples of each kind.
        kinds: The names of all anomalies found, even those without an example in ``findings``.
        ruled_out: The models that forbid any of these anomalies, weakest first.
        strongest: The strongest models still possible.
        undecided: Kinds of anomalies whose search was given up.
        answers: Maps consistency models to whether some order of the transactions satisfies them.
            Models that a cycle or a simpler anomaly rules out are left out. Normally only the
            requested models are tried; in a small history with an anomaly, all are.
        ambiguity: The reason why the dependencies are incomplete, in words; empty if they are
            complete.
    """

    inferred: Inferred
    findings: tuple[Finding, ...]
    kinds: tuple[str, ...]
    ruled_out: tuple[str, ...]
    strongest: tuple[str, ...]
    undecided: tuple[str, ...]
    answers: Mapping[str, Solution]
    ambiguity: str = ""

    def satisfies(self, models: Iterable[str]) -> bool:
        """Return whether no anomaly rules out any of these models."""
        return frozenset(self.ruled_out).isdisjoint(models)


def with_findings_replaced(
    result: TransactionResult, findings: tuple[Finding, ...], kinds: Iterable[str]
) -> TransactionResult:
    """Return ``result`` with only these anomalies, and with the models that those rule out."""
    kinds = tuple(dict.fromkeys(kinds))
    ruled_out = ruled_out_by(kinds)
    return replace(
        result,
        findings=findings,
        kinds=kinds,
        ruled_out=ruled_out,
        strongest=strongest_possible(ruled_out, result.answers),
    )


def strongest_possible(
    ruled_out: Iterable[str], answers: Mapping[str, Solution]
) -> tuple[str, ...]:
    """Return the strongest models that are neither ruled out nor left unproven by ``answers``."""
    unproven = [model for model, answer in answers.items() if answer is not Solution.ORDER]
    return strongest_without((*ruled_out, *unproven))
