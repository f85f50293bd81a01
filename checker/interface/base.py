"""The interface of a checker, its budget, and the counting of observations."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Generator, Iterable, Iterator
from dataclasses import dataclass, replace
from itertools import islice
from typing import (
    TYPE_CHECKING,
    Any,
    Final,
    Protocol,
    TypeAlias,
)

from hearsay.base.user_errors import call_with_watchdog, user_error_in, wrap_user_errors
from hearsay.checker.interface.fresh_copy import fresh_copy
from hearsay.checker.verdicts.proofs import Operations
from hearsay.checker.verdicts.unread_keys import with_unread_keys
from hearsay.checker.verdicts.verdict import (
    Anomaly,
    Inconclusive,
    Observations,
    Verdict,
    conclude,
    with_loss,
    with_proof_changed,
)
from hearsay.histories.calls.call import Append, GenerateId, Ok, Read, Write, function_name
from hearsay.histories.calls.user_calls import restore_calls
from hearsay.histories.history import History

if TYPE_CHECKING:
    from hearsay.checker.interface.key_assumptions import KeyAssumptions
    from hearsay.checker.interface.model import Model

TIMEOUT_S: Final = 30.0
TIMEOUT_PER_OP_S: Final = 0.001
"""A user's checker hangs if it takes longer than ``TIMEOUT_S``, and this much per operation.

Both are guesses.
"""

ANOMALIES_MAX: Final = 1_000_000
"""A user's checker is stopped once it has yielded this many findings; a guess."""

Findings: TypeAlias = Iterable[Anomaly | Inconclusive] | Inconclusive
"""What a user's checker yields or returns."""


class Deadline(Protocol):
    """A function that returns whether the time for a check is up."""

    def __call__(self) -> bool: ...


def no_deadline() -> bool:
    """Return ``False``; this is the ``Deadline`` for a check without a time limit."""
    return False


@dataclass(frozen=True, slots=True, kw_only=True)
class Budget:
    """Limits on the memory and time of a check; beyond them it must answer ``Inconclusive``.

    Attributes:
        states_max: The most configurations that a search may keep; the default is a guess.
        bytes_max: The most memory that the configurations may take; the default is a guess.
        deadline: A callback that returns true once the time is up; checkers read no clocks.
        on_violation: A callback that learns of a violation as soon as it is certain. It returns the
            deadline for the search for smaller evidence; without it, ``deadline`` still applies.
        is_thorough: True if the search of other keys and by other checkers goes on in full once a
            violation is certain. Otherwise it is brief, since it can only add anomalies.
    """

    states_max: int = 2_000_000
    bytes_max: int = 2 * 2**30
    deadline: Deadline = no_deadline
    on_violation: Callable[[], Deadline] | None = None
    is_thorough: bool = False

    def with_states_max(self, states_max: int) -> Budget:
        """Return this budget, limited to at most ``states_max`` configurations."""
        return replace(self, states_max=min(self.states_max, states_max))

    def for_evidence(self) -> Budget:
        """Tell ``on_violation`` that a violation is certain; return the budget to explain it."""
        if self.on_violation is None:
            return self
        return replace(self, deadline=self.on_violation(), on_violation=None)


def count_observations(history: History) -> Observations:
    """Count the answers in ``history`` that revealed state, such as reads that saw a value.

    If there are none, ``Observations.left_out`` says why. Cost: O(n).
    """
    used = history.observations() or _count_racing_empty_reads(history)
    if used == 1 and all(type(op.call) is GenerateId for op in history.first_of_each_function()):
        # A lone identifier cannot be a duplicate, so it checks nothing.
        alone = (("generated identifiers with no other to compare with", 1),)
        return Observations(used=0, what="identifiers", left_out=alone)
    return Observations(
        used=used,
        what="answers that revealed state",
        noun="answer",
        left_out=() if used else count_by_outcome(history),
    )


def _count_racing_empty_reads(history: History) -> int:
    """Count the reads that returned the text "" while their key was being written.

    An empty answer usually shows nothing. But in Porcupine's own example, a get overlaps a put and
    returns "": it has come first. Unlike nil, that is a value which the client has reported.
    """
    count = 0
    written_until: dict[str, int] = {}
    reads_until = defaultdict[str, list[int]](list)  # The ends of those that are not counted yet.
    for op in history.ops:
        if not isinstance(op.outcome, Ok):
            continue
        key = op.call.key
        if isinstance(op.call, Write | Append):
            written_until[key] = max(op.completed, written_until.get(key, -1))
            count += sum(end >= op.invoked for end in reads_until.pop(key, ()))
        elif isinstance(op.call, Read) and op.outcome.values == ("",):
            if written_until.get(key, -1) >= op.invoked:
                count += 1
            else:
                reads_until[key].append(op.completed)
    return count


def count_by_outcome(history: History) -> tuple[tuple[str, int], ...]:
    """Count calls by outcome, to explain why no answer revealed anything about the state.

    Return pairs such as ("failed calls", 3). Cost: O(n).
    """
    reasons = ("answers that revealed nothing", "failed calls", "calls of unknown outcome")
    counted = zip(reasons, history.counts(), strict=True)
    return tuple((reason, count) for reason, count in counted if count)


class Checker:
    """A rule that a history must obey, and all that Hearsay needs to know about that rule.

    A plain function is enough to find anomalies; see ``Anomaly``.  Make it the method ``anomalies``
    of a subclass if you want to declare more::

        class SalesLast(Checker):
            guarantee = "no sale was {lost}"
            forbids_stale_reads = True

            def anomalies(self, history):
                for sale in lost_sales(history):
                    yield Anomaly("lost-sale", "the last list lacks this sale", ops=[sale])

            def count_losses(self, history):
                return len(lost_sales(history)), len(acknowledged_sales(history)), "sales"

    Put an instance into ``Workload.checkers``.  The stock checkers are subclasses, too.  A subclass
    may set each of the properties as a plain attribute.

    A run checks its history several times.  Each check calls ``anomalies`` and then
    ``count_losses`` on a fresh copy of your instance, so they may keep their work in attributes.

    Attributes:
        knows_initial_state: True if it reads ``History.initial`` itself.  Otherwise Hearsay puts
            calls that build that state before the history, which works only if the checker respects
            real time.
        is_search: True if it searches for one order of all calls.  It then runs last, on the whole
            history.  Other checkers first get the history up to the end of the final reads.
        is_progress: True if it demands that calls are answered.  Calls that Hearsay itself kept
            from being answered then do not count against the system.
        needs_run: True if it applies only to a run of its workload, and not to other histories.
    """

    __slots__ = ()

    knows_initial_state = False
    is_search = False
    is_progress = False
    needs_run = False

    @property
    def name(self) -> str:
        """The name of its verdict; by default "set-full" for ``SetFull`` or ``SetFullChecker``."""
        kind: Any = type(self)
        return function_name(kind).removesuffix("-checker")

    @property
    def guarantee(self) -> str:
        """The sentence that a valid verdict shows; "" leaves that to the other checkers.

        ``{lost}`` stands for "lost", or for "found lost" if a part of the data was never read.
        """
        return f"{self.name} found no violation"

    @property
    def forbids_stale_reads(self) -> bool:
        """True if every read must show all writes that were acknowledged before it began.

        Otherwise reads may lag, so a run repeats its final reads for as long as they catch up.
        """
        return False

    @property
    def counts_losses(self) -> bool:
        """True if its verdict shows, without a search, whether the final reads lack a write.

        A run whose reads may lag then uses this checker to decide whether to repeat them.  Without
        any such checker, it looks for losses in the stock sets, lists, counters and registers.
        """
        return type(self).count_losses is not Checker.count_losses

    @property
    def linearized_model(self) -> Model[Any] | None:
        """The model for which the history must be linearizable, if that is its whole rule.

        Hearsay may then use another checker of this model instead, as ``--consistency-model`` asks.
        """
        return None

    @property
    def isolation_levels(self) -> tuple[str, ...]:
        """The isolation levels that it demands of transactions; see ``with_isolation``."""
        return ()

    def anomalies(self, history: History) -> Findings:
        """Yield or return the violations in ``history``, as a checker function does.

        Yield or return ``Inconclusive("why")`` if the history does not allow a verdict.
        """
        raise NotImplementedError

    def count_losses(self, history: History) -> tuple[int, int, str]:
        """Return how many acknowledged writes are lost, how many there are, and a noun for them.

        If there are anomalies, ``(2, 9, "sales")`` is shown as "2 of 9 acknowledged sales lost".
        """
        del history
        return 0, 0, ""

    def check(self, history: History, budget: Budget) -> Verdict:
        """Return the verdict; without an anomaly, it is *valid* only if something was observed.

        The stock checkers override this, because they need no protection from their own errors.

        Raises:
            UserCodeFailed: ``anomalies`` or ``count_losses`` raises, hangs or returns nonsense.
        """
        del budget
        restored = restore_calls(history, self, self.anomalies)
        seconds = round(TIMEOUT_S + TIMEOUT_PER_OP_S * len(history.ops), 1)
        label = f"the checker {self.name}"
        return call_with_watchdog(
            lambda: _user_verdict(fresh_copy(self), restored, label), label, seconds
        )

    def with_final_reads(self, verdict: Verdict, history: History, budget: Budget) -> Verdict:
        """Return ``verdict`` with what the final reads add to it; ``history`` ends with them.

        A search overrides this to count lost writes.  By itself it reports a lost write only as an
        impossible answer, and a sequential order may even explain it as a stale read.
        """
        del budget
        return with_unread_keys(verdict, history)

    def with_isolation(
        self, levels: Iterable[str], assumed: KeyAssumptions | None = None
    ) -> Checker:
        """Return a copy that demands ``levels``; if that is empty, the present ones.

        Raises:
            BadInput: ``assumed`` is given, but this checker cannot use it.
        """
        raise NotImplementedError


def _user_verdict(checker: Checker, history: History, label: str) -> Verdict:
    """Call the methods of a user's checker, and make a verdict of their results."""
    findings = _user_findings(checker, history, label)
    undecided = next((finding for finding in findings if isinstance(finding, Inconclusive)), None)
    found = [_as_pointer(finding) for finding in findings if isinstance(finding, Anomaly)]
    if undecided is not None and not found:
        return undecided

    with wrap_user_errors(label, checker.count_losses):
        counted: object = checker.count_losses(history)
    match counted:
        case int(lost), int(total), str(what) if _is_valid_count(lost, total, found):
            verdict = conclude(found, count_observations(history), undecided=undecided)
            return with_loss(verdict, lost, total, what)
        case _:
            wanted = '(lost, acknowledged, "noun"), with an anomaly if anything is lost'
            problem = f"counted {counted!r:.80}; count_losses must return {wanted}"
            raise user_error_in(checker.count_losses, f"{label} {problem}")


def _is_valid_count(lost: int, acknowledged: int, found: list[Anomaly]) -> bool:
    if lost and not found:
        return False  # A loss needs an anomaly that shows it.
    return 0 <= lost <= acknowledged


def _user_findings(
    checker: Checker, history: History, label: str
) -> tuple[Anomaly | Inconclusive, ...]:
    """Return what ``checker.anomalies`` yields or returns; anything else is the user's error."""
    function = checker.anomalies
    with wrap_user_errors(label, function):
        result: object = function(history)
        if isinstance(result, Inconclusive):
            result = [result]
        if not isinstance(result, Iterable) or isinstance(result, str):
            problem = f"returned {result!r:.80}; yield its anomalies, or return a list of them"
            raise user_error_in(function, f"{label} {problem}")
        findings = tuple(islice(_with_returned(result), ANOMALIES_MAX))

    for finding in findings:
        if not isinstance(finding, Inconclusive) and not _is_anomaly_of(history, finding):
            wanted = 'an Anomaly("kind", "text", ops=[...]) with operations of this history'
            raise user_error_in(function, f"{label} gave {finding!r:.80}, not {wanted}")
    return findings


def _as_pointer(anomaly: Anomaly) -> Anomaly:
    """Return a user's ``anomaly`` without the claim that its operations alone prove it."""
    is_about_ops = isinstance(anomaly.proof, Operations)
    return with_proof_changed(anomaly, is_complete=False) if is_about_ops else anomaly


def _with_returned(result: Iterable[Any]) -> Iterator[Any]:
    """Yield the items of ``result`` and, if it is a generator, what it returns at its end."""
    if not isinstance(result, Generator):
        yield from result
        return

    returned = yield from result
    if isinstance(returned, list | tuple):
        yield from returned
    elif returned is not None:
        yield returned


def _is_anomaly_of(history: History, value: object) -> bool:
    if not isinstance(value, Anomaly):
        return False
    has_texts = {type(value.kind), type(value.symptom), type(value.explanation)} == {str}
    return has_texts and all(index in range(len(history.ops)) for index in value.evidence)
