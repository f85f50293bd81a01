"""Tell what is known and what is new in an invalid run of a campaign.  No I/O."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain
from typing import Final

from msgspec import structs

from hearsay.campaign.failures.known_failures import (
    LOST_WRITE,
    STALE_READ,
    KnownFailure,
    near_misses,
    without_signatures,
)
from hearsay.campaign.failures.weaker_guarantees import SecondCheck
from hearsay.campaign.records import (
    KNOWN,
    NO_EFFECT,
    TOLERATED,
    TaskResult,
)
from hearsay.campaign.task import Task

# All numbers here are guesses.
from hearsay.campaign.workers.tolerance import cause_of, verdict_in_campaign
from hearsay.checker.interface.base import Budget
from hearsay.checker.liveness.liveness import has_recovered
from hearsay.checker.verdicts.causes import Cause
from hearsay.checker.verdicts.signature import signatures
from hearsay.checker.verdicts.verdict import Inconclusive, Invalid, Verdict, combine
from hearsay.report.text import failure_lines
from hearsay.store.verdict_file import describe_verdict, verdict_message
from hearsay.worlds.run_result import RunResult

_NO_ANSWER_CAUSES: Final = (Cause.NOT_SERVING, Cause.NOTHING_TO_CHECK, Cause.FEW_ANSWERS)


def apply_known_failures(
    result: TaskResult, task: Task, run: RunResult, entries: Sequence[KnownFailure], budget: Budget
) -> TaskResult:
    """Add to the record of an invalid run which known failures it shows, and what is new.

    Suppose that the user lists "any: stale-read", and that a run is not linearizable.  It is
    checked a second time, with stale reads allowed.  If it passes, it is ``KNOWN``, and that entry
    counts as seen.  If a lost write remains, that is new, and an entry is proposed for it.
    """
    # Otherwise the checkers would stop at the first violation, which may be the known one.
    budget = replace(budget, is_thorough=True)
    second_check = SecondCheck(run._checkers, run.history, run.options.nodes, budget)  # noqa: SLF001
    applicable = {
        number: _covered_signatures(entry, run, second_check)
        for number, entry in enumerate(entries)
        if not entry.differences(run.options, run.faults)
    }
    allowed = set[str]().union(*applicable.values())
    losing = (entries[number] for number in applicable if LOST_WRITE in applicable[number])
    causes = set[str]().union(*(entry.named_among(run.options, run.faults) for entry in losing))
    as_listed = second_check.with_loss_causes(causes)
    second_verdicts = as_listed.remainders(run.verdicts, allowed) if allowed else run.verdicts
    new_violations = without_signatures(second_verdicts, allowed)

    # The *cover* of a signature is what an entry must list for it: general ones, or else itself.
    covers = second_check.general_signatures(run.verdicts)
    for signature in signatures(second_verdicts):
        covers.setdefault(signature, (signature,))
    shown_entries = _entries_shown(applicable, covers, is_covered=not new_violations)
    result = structs.replace(result, signatures=tuple(covers), known=tuple(shown_entries))
    if not new_violations:
        return _without_new_failure(result, task, replace(run, verdicts=second_verdicts))

    new_covers = {signature: covers[signature] for signature in signatures(new_violations)}
    proposed, loss_causes = _proposal(second_check, run.verdicts, covers, allowed, causes)

    # Say why the listed entries do not cover it.
    other_entries = (entry for number, entry in enumerate(entries) if number not in shown_entries)
    misses = near_misses(other_entries, new_covers, run.options, run.faults)
    if allowed_in_general := " and ".join(sorted(allowed & {LOST_WRITE, STALE_READ})):
        misses += (f'It remains in a second check that allows "{allowed_in_general}".',)
    if causes and loss_causes:
        misses += (f"No entry allows a loss after {' or '.join(loss_causes)}.",)

    return structs.replace(
        _with_new_failure(result, run, new_violations),
        found=tuple(new_covers),
        proposed=proposed or tuple(new_covers),
        loss_causes=loss_causes,
        near_misses=misses,
    )


def _proposal(
    check: SecondCheck,
    verdicts: Mapping[str, Verdict],
    covers: Mapping[str, Sequence[str]],
    allowed: set[str],
    causes: Collection[str],
) -> tuple[tuple[str, ...], tuple[str, ...]]:
    """Return the signatures of an entry for what is new, and the faults that it must name.

    ``allowed`` are the signatures that are listed already, and ``causes`` the faults of their loss.
    """
    # A loss after a fault that no entry names needs no other signature, but only that fault.
    new = signatures(without_signatures(check.remainders(verdicts, allowed), allowed))
    general = chain.from_iterable(covers.get(signature, (signature,)) for signature in new)
    unlisted = [signature for signature in general if signature not in allowed]
    # Only the general signature can list a loss that needs faults, whatever else the check found.
    losses = check.unexplained_losses(verdicts, causes=())
    wanted = (LOST_WRITE if signature in losses else signature for signature in unlisted or new)
    proposed = check.signatures_to_accept(verdicts, tuple(dict.fromkeys(wanted)), allowed)
    if LOST_WRITE not in allowed.union(proposed):
        return proposed, ()

    loss_causes = check.loss_causes(verdicts, allowed.union(proposed), causes)
    others = tuple(signature for signature in proposed if signature != LOST_WRITE)
    return ((LOST_WRITE, *others) if loss_causes else others), loss_causes


def _covered_signatures(entry: KnownFailure, run: RunResult, check: SecondCheck) -> Sequence[str]:
    """Return the signatures of ``entry``, but not those of losses that its faults do not explain.

    An entry for "set: lost" after power losses must not hide that a plain kill loses data, too.
    Without faults, it covers only the losses that need none.
    """
    if LOST_WRITE in entry.signatures:
        return entry.signatures
    unexplained = check.unexplained_losses(run.verdicts, entry.named_among(run.options, run.faults))
    return [signature for signature in entry.signatures if signature not in unexplained]


def _entries_shown(
    applicable: Mapping[int, Sequence[str]],
    covers: Mapping[str, Sequence[str]],
    *,
    is_covered: bool,
) -> list[int]:
    """Return the numbers of the ``applicable`` entries that list a signature of the run."""
    shown = set(covers).union(*covers.values())
    # A leader that is cut off loses writes, and answers stale reads.  If neither general signature
    # explains the run alone, but both together do, the entries of both count as seen.
    if is_covered and all(shown.isdisjoint(listed) for listed in applicable.values()):
        shown |= {LOST_WRITE, STALE_READ}
    return [number for number, listed in applicable.items() if not shown.isdisjoint(listed)]


def _without_new_failure(result: TaskResult, task: Task, run: RunResult) -> TaskResult:
    """Return ``result`` as known, unless a check of ``run`` could not decide."""
    rest = replace(run, verdicts=dict(_inconclusive_checks(run)))
    verdict = verdict_in_campaign(rest, task)
    if not rest.verdicts or verdict in (NO_EFFECT, TOLERATED):
        return structs.replace(result, verdict=KNOWN)
    return structs.replace(
        result,
        verdict=verdict,
        sentence=rest.message,
        description=describe_verdict(rest.overall),
        cause=cause_of(rest),
    )


def _with_new_failure(result: TaskResult, run: RunResult, new: Mapping[str, Invalid]) -> TaskResult:
    """Return ``result`` with the headline and the evidence of the ``new`` anomalies alone."""
    overall = combine(new.values())
    stack_traces = (f"warning: {text}" for text in run.stack_traces)
    return structs.replace(
        result,
        sentence=verdict_message(overall),
        description=describe_verdict(overall),
        replay=run.directory.command("replay") if run.directory else "",
        severity=min(anomaly.severity for verdict in new.values() for anomaly in verdict.anomalies),
        evidence=(*failure_lines(new, run.history), *stack_traces),
    )


def _inconclusive_checks(run: RunResult) -> Iterator[tuple[str, Inconclusive]]:
    """Yield the checks of an invalid run that could not decide, unless its failure is why."""
    liveness = run.verdicts.get("liveness")
    is_down = isinstance(liveness, Invalid) and not has_recovered(run.events)
    for name, verdict in run.verdicts.items():
        undecided = verdict.undecided if isinstance(verdict, Invalid) else verdict
        if not isinstance(undecided, Inconclusive):
            continue
        # A system that is known not to recover answers no final read, so other checks lack answers.
        if is_down and verdict is not liveness and undecided.cause in _NO_ANSWER_CAUSES:
            continue
        yield name, undecided
