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

from hearsay.base.user_errors import UserCodeFailed
from hearsay.checker.anomaly_times import visible_at
from hearsay.checker.base import Budget, count_observations
from hearsay.checker.causes import Cause
from hearsay.checker.errors import CheckerError
from hearsay.checker.initial_state import check_with_initial_calls, with_initial_calls
from hearsay.checker.linearizability.answer import Linearizable, NotLinearizable, Undecided
from hearsay.checker.linearizability.engines import (
    EASY_STATES_MAX,
    NEAR_LINEAR,
    SMALL_OPS_MAX,
    SMALL_STATES_MAX,
    TINY_OPS_MAX,
    run_search,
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
from hearsay.checker.models.catalogue import identify_stock_model
from hearsay.checker.models.guarded import GuardedModel
from hearsay.checker.models.preparation import check_with_model, model_for, prepare_model
from hearsay.checker.verdict import SHOWN_MAX, Anomaly, Inconclusive, Verdict, conclude
from hearsay.histories.call import Ok
from hearsay.histories.formatting import format_count
from hearsay.histories.history import History
from hearsay.histories.notation import describe_key, describe_op
from hearsay.histories.op import FOREVER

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

    ``at_ns`` is about when a violation became visible; with look-ahead, it may be too early.
    """

    problem: Violation | Inconclusive | None
    engine: str
    at_ns: int = 0


MapFn: TypeAlias = Callable[[Callable[[str], KeyVerdict], Iterable[str]], Iterable[KeyVerdict]]
"""A function like ``map`` that applies a check to each key, possibly in a pool of threads."""


@dataclass(frozen=True, slots=True)
class LinearizabilityChecker(Generic[State]):
    """The function ``check`` in the form of a ``Checker``."""

    model: Model[State]
    name: str = "linearizable"
    map_keys: MapFn = map
    knows_initial_state: ClassVar = True

    def check(self, history: History, budget: Budget) -> Verdict:
        return check(history, self.model, budget=budget, map_keys=self.map_keys)


def check(
    history: History,
    model: Model[State],
    *,
    budget: Budget | None = None,
    map_keys: MapFn = map,
) -> Verdict:
    """Check that a history, or each of its keys, behaves as the specification ``model``.

    All keys get a small budget first, so that one hard key does not starve the others. The search
    for small evidence begins only after that (see ``Budget.on_violation``).

    Args:
        history: Operations on any number of keys.
        model: The specification that each key must meet, if its keys are independent.
        budget: ``states_max`` and ``bytes_max`` apply to each key, the deadline to all together.
        map_keys: The ``map`` function to use for the keys that need a long search.  Threads help,
            as the compiled search releases the GIL.

    Returns:
        ``Invalid`` with one anomaly for each key that is not linearizable; its evidence is a
        minimal sub-history that is itself not linearizable.  ``Inconclusive`` if some key could
        not be decided within the budget and no other is invalid, or if no answer is an
        observation (``hearsay.histories.call.observes``).

    Raises:
        UnknownCall: The model does not know some call.
        UserCodeFailed: The model is a user's, and has an error.
    """

    def check_with(history: History, model: Model[State]) -> Verdict:
        # Threads would not help a model in Python, and would hide from us where it hangs.
        map_fn = map if isinstance(model, GuardedModel) else map_keys
        prepared = model_for(history, model)
        limits = budget or Budget()
        return check_with_initial_calls(
            history, partial(_check, model=prepared, budget=limits, map_keys=map_fn)
        )

    return check_with_model(model, history, check_with)


def _check(history: History, model: Model[State], budget: Budget, map_keys: MapFn) -> Verdict:
    parts = by_object(history, model)
    _require_known_calls(history, model)
    verdicts: dict[str, KeyVerdict] = {}
    # Importing numba takes longer than searching a small, easy history.
    if len(history.ops) <= SMALL_OPS_MAX:
        easy = replace(budget, states_max=min(EASY_STATES_MAX, budget.states_max))
        verdicts = {key: _try_check_key(parts, model, easy, SMALL_OPS_MAX, key) for key in parts}
    verdicts |= _check_near_linear(history, parts, _undecided_keys(parts, verdicts), model)
    hard = _undecided_keys(parts, verdicts)
    # Prefer the compiled search, as the near-linear algorithms have already imported numba.  They
    # have not if the model is a user's own.  And only the Python search can keep to a tiny budget.
    prefers_python = identify_stock_model(model) is None or budget.states_max <= EASY_STATES_MAX
    small_ops_max = SMALL_OPS_MAX if prefers_python else TINY_OPS_MAX
    # Two rounds: a small budget for every hard key, then the full budget for the undecided ones.  A
    # single hard key skips the first round, as it cannot starve others.
    for states_max in dict.fromkeys((min(SMALL_STATES_MAX, budget.states_max), budget.states_max)):
        if len(hard) > 1 or states_max == budget.states_max:
            round_budget = replace(budget, states_max=states_max)
            check_key = partial(_try_check_key, parts, model, round_budget, small_ops_max)
            verdicts |= dict(zip(hard, map_keys(check_key, hard), strict=True))
            hard = _undecided_keys(hard, verdicts)
    anomalies = _explain_violations(history, verdicts, parts, model, budget)
    return _combine_verdicts(history, [verdicts[key] for key in parts], anomalies)


def find_linearizations(
    history: History, model: Model[State], *, budget: Budget | None = None
) -> Mapping[str, tuple[int, ...]] | None:
    """Return one linearization for each key, as op indices, or None if some key has none.

    An order holds every ``Ok`` op of the key and the indeterminate ones that it assumes to have
    happened.  The result is None as well if the budget ran out.

    Raises:
        UnknownCall, UserCodeFailed: As for ``check``.
    """
    orders: dict[str, tuple[int, ...]] = {}
    initial_count = len(history.initial.calls)
    for key, part in by_object(with_initial_calls(history), model).items():
        order = _find_linearization(part, model_for(part, prepare_model(model)), budget or Budget())
        if order is None:
            return None
        orders[key] = tuple(index - initial_count for index in order if index >= initial_count)
    return orders


def _find_linearization(
    part: History, model: Model[State], budget: Budget
) -> tuple[int, ...] | None:
    """Return one linearization of a key, as op indices, from the first engine that finds one."""
    ops = tuple(part.ops)
    if len(ops) <= SMALL_OPS_MAX:
        easy = replace(budget, states_max=min(EASY_STATES_MAX, budget.states_max))
        searched, _ = run_search(ops, model, easy, traced=True)
        if isinstance(searched, Linearizable):
            return tuple(searched.order().tolist())
        if isinstance(searched, NotLinearizable):
            return None
    stock_model = identify_stock_model(model)
    if stock_model is not None:
        # Imported late, as it imports numba, which small and easy histories do not need.
        from hearsay.checker.linearizability.near_linear.dispatch import dispatch  # noqa: PLC0415

        answer = dispatch(part.columns(), *stock_model)
        if isinstance(answer, Linearizable):
            return tuple(ops[row].index for row in answer.order().tolist())
        if isinstance(answer, NotLinearizable):
            return None
    searched, _ = run_search(ops, model, budget, traced=True)
    return tuple(searched.order().tolist()) if isinstance(searched, Linearizable) else None


def _require_known_calls(history: History, model: Model[State]) -> None:
    """Raise ``UnknownCall`` if the model does not know some call of the history."""
    for op in history.first_of_each_function():
        model.observes_only(op.call, op.outcome if isinstance(op.outcome, Ok) else None)


def _undecided_keys(parts: Iterable[str], verdicts: Mapping[str, KeyVerdict]) -> list[str]:
    """Return the keys without a verdict, and those that a larger budget may still decide."""
    return [key for key in parts if key not in verdicts or _is_hard(verdicts[key].problem)]


def _is_hard(problem: Violation | Inconclusive | None) -> bool:
    return isinstance(problem, Inconclusive) and problem.cause is Cause.MEMORY_LIMIT


def _check_near_linear(
    history: History,
    parts: Mapping[str, History],
    wanted: Collection[str],
    model: Model[State],
) -> dict[str, KeyVerdict]:
    """Run the near-linear algorithm on the ``wanted`` keys; return the verdicts it can reach."""
    stock_model = identify_stock_model(model)
    verdicts: dict[str, KeyVerdict] = {}
    if stock_model is None or not wanted:
        return verdicts
    from hearsay.checker.linearizability.near_linear.base import PatternCounterexample  # noqa: PLC0415
    from hearsay.checker.linearizability.near_linear.dispatch import dispatch_all  # noqa: PLC0415

    requested = set(wanted)
    ops = history.ops
    if len(requested) < len(parts) and len(ops) <= SMALL_OPS_MAX:
        ops = tuple(op for op in ops if op.call.key in requested)
    columns = (history if ops is history.ops else History(ops)).columns()
    for key, answer in zip(columns.keys, dispatch_all(columns, *stock_model), strict=True):
        if key not in requested:
            continue
        if isinstance(answer, Linearizable):
            verdicts[key] = KeyVerdict(None, NEAR_LINEAR)
        elif isinstance(answer, PatternCounterexample):
            within, culprits = (
                [ops[row] for row in rows] for rows in (answer.evidence, answer.culprits)
            )
            violation = partial(
                explain, key, parts[key], None, model, within=within, culprits=culprits
            )
            at_ns = max((op.completed for op in culprits if op.completed != FOREVER), default=0)
            verdicts[key] = KeyVerdict(violation, NEAR_LINEAR, at_ns)
    return verdicts


def _try_check_key(
    parts: Mapping[str, History], model: Model[State], budget: Budget, small_ops_max: int, key: str
) -> KeyVerdict:
    """Check one key; if the search crashes, the key is inconclusive."""
    try:
        return _check_key(key, parts[key], model, budget, small_ops_max)
    except (CheckerError, UserCodeFailed):
        raise
    except Exception as error:  # noqa: BLE001  a search that breaks proves nothing
        message = f"{_key_label(key)}: {type(error).__name__}: {error}"
        return KeyVerdict(Inconclusive(Cause.CHECKER_CRASHED, message), "nothing")


def _check_key(
    key: str, part: History, model: Model[State], budget: Budget, small_ops_max: int
) -> KeyVerdict:
    ops = part.ops
    answer, engine = run_search(
        ops, model, budget, columns=part.columns, small_ops_max=small_ops_max
    )
    match answer:
        case Linearizable():
            return KeyVerdict(None, engine)
        case SearchCounterexample():
            explainer = explain_by_states if isinstance(model, GuardedModel) else explain
            return KeyVerdict(
                partial(explainer, key, part, answer, model), engine, answer.op.completed
            )
        case Undecided(cause=cause, op_index=at, configurations=configurations):
            op = next(op for op in ops if op.index == at)
            message = (
                f"{_key_label(key)} is undecided: gave up at op {at} ({describe_op(op)}) "
                f"after {configurations:,} configurations"
                f"{_ADVICE if isinstance(model, GuardedModel) else ''}"
            )
            return KeyVerdict(Inconclusive(cause, message), engine)
        case _:
            assert_never(answer)


def _key_label(key: str) -> str:
    return f"key {describe_key(key)}" if key else "the history"


def _combine_verdicts(
    history: History, verdicts: Sequence[KeyVerdict], anomalies: Sequence[Anomaly]
) -> Verdict:
    problems = [each.problem for each in verdicts if isinstance(each.problem, Inconclusive)]
    undecided = next(iter(problems), None)
    if undecided is not None and len(problems) > 1:
        detail = f"{undecided.detail}; {len(problems)} keys are undecided"
        undecided = Inconclusive(undecided.cause, detail)
    answered, _, _ = history.counts()
    counts = f"{format_count(len(verdicts), 'key')}, {format_count(answered, 'answered op')}"
    note = f"{counts} ({_describe_engines(verdicts)})" if verdicts and not anomalies else ""
    return conclude(anomalies, count_observations(history), note, undecided)


def _explain_violations(
    history: History,
    verdicts: Mapping[str, KeyVerdict],
    parts: Mapping[str, History],
    model: Model[State],
    budget: Budget,
) -> list[Anomaly]:
    """Return an anomaly for each key's violation, and one for each symptom that these would hide.

    Violations beyond those that a verdict shows are not explained. Copies of the last anomaly
    stand in for them, so that the verdict's count is right.
    """
    keys = sorted(parts, key=lambda key: verdicts[key].at_ns)
    violations = {key: it for key in keys if callable(it := verdicts[key].problem)}
    if not violations:
        return []
    budget = budget.for_evidence()
    shown: list[Anomaly] = []
    earliest_ns: int = FOREVER
    for key, violation in islice(violations.items(), _EXPLAINED_MAX):
        # A key that is not shown must not hide the first violation.
        if len(shown) >= SHOWN_MAX and (verdicts[key].at_ns >= earliest_ns or budget.deadline()):
            break
        shown.append(violation(budget))
        earliest_ns = min(earliest_ns, visible_at(shown[-1], history) or FOREVER)
    omitted = len(violations) - len(shown)
    if isinstance(model, GuardedModel):
        return shown + shown[-1:] * omitted

    def keys_until_deadline() -> Iterator[str]:
        """Yield the keys that are shown, and then others while there is time."""
        keys = iter(violations)
        yield from islice(keys, SHOWN_MAX)
        yield from takewhile(lambda _: not budget.deadline(), keys)

    reported = {each.symptom for each in shown}
    hidden: dict[str, Anomaly] = {}
    if symptoms.LOST_WRITE in reported:
        misses = symptoms.MissedWrites(
            history, ((key, parts[key]) for key in keys_until_deadline()), model
        )
        if misses.are_stale_reads():
            stale = partial(replace, symptom=symptoms.STALE_READ)
            shown = [stale(each) if each.symptom == symptoms.LOST_WRITE else each for each in shown]
            reported = {each.symptom for each in shown}
            if loss := misses.lost_in_a_crash():
                hidden[symptoms.LOST_WRITE] = explain_loss(loss)
    for key in keys_until_deadline():
        for anomaly in explain_origins(key, parts[key], model):
            hidden.setdefault(anomaly.symptom, anomaly)
    return [
        *shown,
        *shown[-1:] * omitted,
        *(hidden[name] for name in hidden if name not in reported),
    ]


def _describe_engines(verdicts: Sequence[KeyVerdict]) -> str:
    """Say which algorithm decided the keys; if several did, say how many keys each decided."""
    counts = Counter(each.engine for each in verdicts)
    if len(counts) == 1:
        return f"by {verdicts[0].engine}"
    return ", ".join(
        f"by {engine} for {format_count(count, 'key')}" for engine, count in counts.items()
    )
