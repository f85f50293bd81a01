"""Check whether a history is linearizable, one key at a time.

Linearizability is local (Herlihy & Wing 1990): a history is linearizable exactly when the
operations of every single object are.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial
from itertools import islice, takewhile
from typing import ClassVar, Final, Generic, TypeAlias, assert_never

from hearsay.base.mistakes import UserCodeFailed
from hearsay.checker.anomaly_times import visible_at
from hearsay.checker.base import Budget, answers_in
from hearsay.checker.causes import Cause
from hearsay.checker.errors import CheckerError
from hearsay.checker.initial_state import after_initial_calls, with_initial_calls
from hearsay.checker.linearizability.answer import Linearizable, NotLinearizable, Undecided
from hearsay.checker.linearizability.engines import (
    EASY_STATES_MAX,
    NEAR_LINEAR,
    SMALL_OPS_MAX,
    SMALL_STATES_MAX,
    TINY_OPS_MAX,
    find,
)
from hearsay.checker.linearizability.explanation import symptoms
from hearsay.checker.linearizability.explanation.explain import (
    explain,
    explain_loss,
    explain_origins,
)
from hearsay.checker.linearizability.explanation.states import explain_by_states
from hearsay.checker.linearizability.search.search import SearchCounterexample
from hearsay.checker.model import Model, State, by_object
from hearsay.checker.models.catalogue import known_as
from hearsay.checker.models.guarded import Guarded
from hearsay.checker.models.shortcuts import as_model, judge_by, model_for
from hearsay.checker.verdict import SHOWN_MAX, Anomaly, Inconclusive, Verdict, conclude
from hearsay.histories.call import Ok
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_op
from hearsay.histories.op import FOREVER
from hearsay.histories.quantities import format_count

_ADVICE: Final = (
    "; the calls can lead the model to too many states: use fewer clients, keep queues and lists"
    " short, or replace the model by checker functions (see help(hearsay.Model))"
)


Violation: TypeAlias = Callable[[Budget], Anomaly]
"""A violation that is certain; calling it searches for small evidence within a budget."""


_EXPLAINED_MAX: Final = 100


@dataclass(frozen=True, slots=True)
class KeyVerdict:
    """One key's problem (None if it is linearizable), and the name of the algorithm used.

    ``at`` is about when a violation became visible; a search that looks ahead says less.
    """

    problem: Violation | Inconclusive | None
    engine: str
    at: int = 0


Each: TypeAlias = Callable[[Callable[[str], KeyVerdict], Iterable[str]], Iterable[KeyVerdict]]
"""A function like ``map`` that applies a check to each key, possibly in a pool of threads."""


@dataclass(frozen=True, slots=True)
class LinearizabilityChecker(Generic[State]):
    """The function ``check`` in the form of a ``Checker``."""

    model: Model[State]
    name: str = "linearizable"
    each: Each = map
    knows_initial_state: ClassVar = True

    def check(self, history: History, budget: Budget) -> Verdict:
        return check(history, self.model, budget=budget, each=self.each)


def check(
    history: History,
    model: Model[State],
    *,
    budget: Budget | None = None,
    each: Each = map,
) -> Verdict:
    """Check that a history, or each of its keys, behaves as the specification ``model``.

    All keys get a small budget first, so that one hard key does not starve the others. The search
    for small evidence begins only after that (see ``Budget.explaining``).

    Args:
        history: Operations on any number of keys.
        model: The specification that each key must meet, if its keys are independent.
        budget: ``states_max`` and ``bytes_max`` apply to each key, the deadline to all together.
        each: The ``map`` function to use for the keys that need a long search.  Threads help, as
            the compiled search releases the GIL.

    Returns:
        ``Invalid`` with one anomaly for each key that is not linearizable; its evidence is a
        minimal sub-history that is itself not linearizable.  ``Inconclusive`` if some key could
        not be decided within the budget and no other is invalid, or if no answer is an
        observation (``hearsay.histories.call.observes``).

    Raises:
        ForeignCall: The model does not know some call.
        UserCodeFailed: The model is a user's, and has a mistake.
    """

    def judge(history: History, model: Model[State]) -> Verdict:
        # Threads would not help a model in Python, and would hide from us where it hangs.
        pool = map if isinstance(model, Guarded) else each
        known = model_for(history, model)
        limits = budget or Budget()
        return after_initial_calls(history, partial(_check, known=known, budget=limits, each=pool))

    return judge_by(model, history, judge)


def _check(history: History, known: Model[State], budget: Budget, each: Each) -> Verdict:
    parts = by_object(history, known)
    _require_known(history, known)
    judged: dict[str, KeyVerdict] = {}
    # Importing numba takes longer than searching a small, easy history.
    if len(history.ops) <= SMALL_OPS_MAX:
        easy = replace(budget, states_max=min(EASY_STATES_MAX, budget.states_max))
        judged = {key: _judge_guarded(parts, known, easy, SMALL_OPS_MAX, key) for key in parts}
    judged |= _judge_near_linear(history, parts, _undecided(parts, judged), known)
    hard = _undecided(parts, judged)
    # Prefer the compiled search, as the near-linear algorithms have already imported numba.  They
    # have not if the model is a user's own.  And only the Python search can keep to a tiny budget.
    prefers_python = known_as(known) is None or budget.states_max <= EASY_STATES_MAX
    small_ops_max = SMALL_OPS_MAX if prefers_python else TINY_OPS_MAX
    # Two rounds: a small budget for every hard key, then the full budget for the undecided ones.  A
    # single hard key skips the first round, as it cannot starve others.
    for states_max in dict.fromkeys((min(SMALL_STATES_MAX, budget.states_max), budget.states_max)):
        if len(hard) > 1 or states_max == budget.states_max:
            more = replace(budget, states_max=states_max)
            judge = partial(_judge_guarded, parts, known, more, small_ops_max)
            judged |= dict(zip(hard, each(judge, hard), strict=True))
            hard = _undecided(hard, judged)
    anomalies = _explained(history, judged, parts, known, budget)
    return _summary(history, [judged[key] for key in parts], anomalies)


def witness(
    history: History, model: Model[State], *, budget: Budget | None = None
) -> Mapping[str, tuple[int, ...]] | None:
    """Return one linearization for each key, as op indices, or None if some key has none.

    An order holds every ``Ok`` op of the key and the indeterminate ones that it assumes to have
    happened.  The result is None as well if the budget ran out.
    """
    orders: dict[str, tuple[int, ...]] = {}
    made_up = len(history.initial.calls)
    for key, part in by_object(with_initial_calls(history), model).items():
        order = _order(part, model_for(part, as_model(model)), budget or Budget())
        if order is None:
            return None
        orders[key] = tuple(index - made_up for index in order if index >= made_up)
    return orders


def _order(part: History, model: Model[State], budget: Budget) -> tuple[int, ...] | None:
    """Return one linearization of a key, as op indices, from the first engine that finds one."""
    ops = tuple(part.ops)
    if len(ops) <= SMALL_OPS_MAX:
        easy = replace(budget, states_max=min(EASY_STATES_MAX, budget.states_max))
        found, _ = find(ops, model, easy, traced=True)
        if isinstance(found, Linearizable):
            return tuple(found.order().tolist())
        if isinstance(found, NotLinearizable):
            return None
    identified = known_as(model)
    if identified is not None:
        # Imported late, as it imports numba, which small and easy histories do not need.
        from hearsay.checker.linearizability.near_linear.choose import dispatch  # noqa: PLC0415

        answer = dispatch(part.columns(), *identified)
        if isinstance(answer, Linearizable):
            return tuple(ops[row].index for row in answer.order().tolist())
        if isinstance(answer, NotLinearizable):
            return None
    found, _ = find(ops, model, budget, traced=True)
    return tuple(found.order().tolist()) if isinstance(found, Linearizable) else None


def _require_known(history: History, model: Model[State]) -> None:
    """Raise ``ForeignCall`` if the model does not know some call of the history."""
    for op in history.first_of_each_function():
        model.observes_only(op.call, op.outcome if isinstance(op.outcome, Ok) else None)


def _undecided(parts: Iterable[str], judged: Mapping[str, KeyVerdict]) -> list[str]:
    """Return the keys without a verdict, and those that a larger budget may still decide."""
    return [key for key in parts if key not in judged or _is_hard(judged[key].problem)]


def _is_hard(problem: Violation | Inconclusive | None) -> bool:
    return isinstance(problem, Inconclusive) and problem.cause is Cause.MEMORY_LIMIT


def _judge_near_linear(
    history: History,
    parts: Mapping[str, History],
    wanted: Collection[str],
    model: Model[State],
) -> dict[str, KeyVerdict]:
    """Run the near-linear algorithm on the ``wanted`` keys; return the verdicts it can reach."""
    identified = known_as(model)
    judged: dict[str, KeyVerdict] = {}
    if identified is None or not wanted:
        return judged
    from hearsay.checker.linearizability.near_linear.base import PatternCounterexample  # noqa: PLC0415
    from hearsay.checker.linearizability.near_linear.choose import dispatch_all  # noqa: PLC0415

    asked = set(wanted)
    among = history.ops
    if len(asked) < len(parts) and len(among) <= SMALL_OPS_MAX:
        among = tuple(op for op in among if op.call.key in asked)
    columns = (history if among is history.ops else History(among)).columns()
    for key, answer in zip(columns.keys, dispatch_all(columns, *identified), strict=True):
        if key not in asked:
            continue
        if isinstance(answer, Linearizable):
            judged[key] = KeyVerdict(None, NEAR_LINEAR)
        elif isinstance(answer, PatternCounterexample):
            within, core = ([among[row] for row in rows] for rows in (answer.evidence, answer.core))
            violation = partial(explain, key, parts[key], None, model, within=within, core=core)
            at = max((op.completed for op in core if op.completed != FOREVER), default=0)
            judged[key] = KeyVerdict(violation, NEAR_LINEAR, at)
    return judged


def _judge_guarded(
    parts: Mapping[str, History], model: Model[State], budget: Budget, small_ops_max: int, key: str
) -> KeyVerdict:
    """Judge one key; if the search crashes, the key is inconclusive."""
    try:
        return _judge(key, parts[key], model, budget, small_ops_max)
    except (CheckerError, UserCodeFailed):
        raise
    except Exception as error:  # noqa: BLE001  a search that breaks proves nothing
        what = f"{_name(key)}: {type(error).__name__}: {error}"
        return KeyVerdict(Inconclusive(Cause.CHECKER_CRASHED, what), "nothing")


def _judge(
    key: str, part: History, model: Model[State], budget: Budget, small_ops_max: int
) -> KeyVerdict:
    ops = part.ops
    found, engine = find(ops, model, budget, columns=part.columns, small_ops_max=small_ops_max)
    match found:
        case Linearizable():
            return KeyVerdict(None, engine)
        case SearchCounterexample():
            tell = explain_by_states if isinstance(model, Guarded) else explain
            return KeyVerdict(partial(tell, key, part, found, model), engine, found.op.completed)
        case Undecided(cause=cause, at=at, configurations=configurations):
            op = next(op for op in ops if op.index == at)
            what = (
                f"{_name(key)} is undecided: gave up at op {at} ({describe_op(op)}) "
                f"after {configurations:,} configurations"
                f"{_ADVICE if isinstance(model, Guarded) else ''}"
            )
            return KeyVerdict(Inconclusive(cause, what), engine)
        case _:
            assert_never(found)


def _name(key: str) -> str:
    return f"key {describe_key(key)}" if key else "the history"


def _summary(
    history: History, judged: Sequence[KeyVerdict], anomalies: Sequence[Anomaly]
) -> Verdict:
    problems = [each.problem for each in judged if isinstance(each.problem, Inconclusive)]
    undecided = next(iter(problems), None)
    if undecided is not None and len(problems) > 1:
        detail = f"{undecided.detail}; {len(problems)} keys are undecided"
        undecided = Inconclusive(undecided.cause, detail)
    answered, _, _ = history.counts()
    judged_ops = f"{format_count(len(judged), 'key')}, {format_count(answered, 'answered op')}"
    note = f"{judged_ops} ({_engines(judged)})" if judged and not anomalies else ""
    return conclude(anomalies, answers_in(history), note, undecided)


def _explained(
    history: History,
    judged: Mapping[str, KeyVerdict],
    parts: Mapping[str, History],
    model: Model[State],
    budget: Budget,
) -> list[Anomaly]:
    """Return an anomaly for each key's violation, and one for each symptom that these would hide.

    Those that no verdict shows only count.
    """
    keys = sorted(parts, key=lambda key: judged[key].at)
    violations = {key: it for key in keys if callable(it := judged[key].problem)}
    if not violations:
        return []
    budget = budget.for_evidence()
    shown: list[Anomaly] = []
    earliest: int = FOREVER
    for key, violation in islice(violations.items(), _EXPLAINED_MAX):
        # A key that is not shown must not hide the first violation.
        if len(shown) >= SHOWN_MAX and (judged[key].at >= earliest or budget.deadline()):
            break
        shown.append(violation(budget))
        earliest = min(earliest, visible_at(shown[-1], history) or FOREVER)
    counted = len(violations) - len(shown)
    if isinstance(model, Guarded):
        return shown + shown[-1:] * counted

    def in_time() -> Iterator[str]:
        """Yield the keys that are shown, and then others while there is time."""
        keys = iter(violations)
        yield from islice(keys, SHOWN_MAX)
        yield from takewhile(lambda _: not budget.deadline(), keys)

    told = {each.symptom for each in shown}
    hidden: dict[str, Anomaly] = {}
    if symptoms.LOST_WRITE in told:
        misses = symptoms.Misses(history, ((key, parts[key]) for key in in_time()), model)
        if misses.are_stale_reads():
            stale = partial(replace, symptom=symptoms.STALE_READ)
            shown = [stale(each) if each.symptom == symptoms.LOST_WRITE else each for each in shown]
            told = {each.symptom for each in shown}
            if loss := misses.lost_in_a_crash():
                hidden[symptoms.LOST_WRITE] = explain_loss(loss)
    for key in in_time():
        for anomaly in explain_origins(key, parts[key], model):
            hidden.setdefault(anomaly.symptom, anomaly)
    return [*shown, *shown[-1:] * counted, *(hidden[name] for name in hidden if name not in told)]


def _engines(judged: Sequence[KeyVerdict]) -> str:
    """Say which algorithm decided the keys; if several did, say how many keys each decided."""
    counts = Counter(each.engine for each in judged)
    if len(counts) == 1:
        return f"by {judged[0].engine}"
    return ", ".join(
        f"by {engine} for {format_count(many, 'key')}" for engine, many in counts.items()
    )
