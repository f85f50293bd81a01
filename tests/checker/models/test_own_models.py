"""Users' models get the verdict of the definition, with sound evidence, or an error."""

from __future__ import annotations

import random
import sys
import threading
from collections import OrderedDict, deque
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from itertools import count, permutations
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

import hearsay
from hearsay import (
    BadInput,
    Call,
    Choice,
    Inconsistent,
    Indeterminate,
    Model,
    Ok,
    Read,
    Workload,
    Write,
)
from hearsay.base.user_errors import UserCodeFailed
from hearsay.checker.interface.base import Budget
from hearsay.checker.linearizability.check import check
from hearsay.checker.linearizability.weaker.conditions import (
    Condition,
    NoSuchCondition,
    WeakerChecker,
)
from hearsay.checker.models import preparation
from hearsay.checker.models.guarded import with_initial_states
from hearsay.checker.models.register import CasRegister
from hearsay.checker.models.snapshot import Snapshot
from hearsay.checker.verdicts.verdict import Anomaly, Inconclusive, Invalid, Valid, Verdict
from hearsay.histories.calls.values import freeze
from hearsay.histories.history import History
from hearsay.histories.op import FOREVER, Op, answer_of, precedes, replace_fields
from hearsay.histories.text.notation_parser import parse_history
from tests.checker.linearizability.oracle import is_linearizable
from tests.ops import op_of
from tests.tiers import deep_after


@dataclass(frozen=True)
class Submit(Call):
    job: str


@dataclass(frozen=True)
class Take(Call):
    pass


@dataclass(frozen=True)
class Count(Call):
    pass


class Jobs(Model[Any]):
    """The plain form, which brute force can use: distinct jobs, the oldest first."""

    initial: Any = ()

    def apply(self, jobs: Any, call: Call) -> tuple[Any, object]:
        match call:
            case Submit(job):
                return (jobs, False) if job in jobs else ((*jobs, job), True)
            case Take():
                return jobs[1:], next(iter(jobs), None)
            case _:
                return jobs, len(jobs)


class JobsInDict(Model[Any]):
    """The same, but it changes its state, and depends on the order of a dict."""

    initial: Any = {}

    def apply(self, jobs: Any, call: Call) -> tuple[Any, object]:
        if isinstance(call, Submit):
            is_new = call.job not in jobs
            jobs[call.job] = None
            return jobs, is_new
        if isinstance(call, Count):
            return jobs, len(jobs)
        first = next(iter(jobs), None)
        jobs.pop(first, None)
        return jobs, first


@dataclass
class Desk:
    jobs: deque[str] = field(default_factory=deque)


class JobsInObject(Model[Desk]):
    initial = Desk()

    def apply(self, desk: Desk, call: Call) -> tuple[Desk, object]:
        jobs, answer = Jobs().apply(tuple(desk.jobs), call)
        desk.jobs.clear()
        desk.jobs += jobs
        return desk, answer

    def observes_only(self, call: Call, outcome: Ok | None) -> bool:
        return isinstance(call, Count) or outcome == Ok(False)


class LossyJobs(Jobs):
    """A job may be lost when it is submitted."""

    def step(self, jobs: Any, call: Call, outcome: Ok | None) -> Any:
        after = super().step(jobs, call, outcome)
        may_lose = isinstance(call, Submit) and not isinstance(after, Inconsistent)
        return Choice([jobs, after]) if may_lose else after


class AllLossyJobs(Model[frozenset[Any]]):
    """``LossyJobs`` for brute force, which knows no ``Choice``."""

    initial = frozenset({()})

    def step(self, states: frozenset[Any], call: Call, outcome: Ok | None) -> Any:
        reached: set[Any] = set()
        for after in (LossyJobs().step(state, call, outcome) for state in states):
            if not isinstance(after, Inconsistent):
                reached.update(after.states if isinstance(after, Choice) else [after])
        return frozenset(reached) or Inconsistent("no")


def random_jobs(rng: random.Random, size: int, wrong: float) -> History:
    """Return what four clients get from a queue that loses its first job now and then."""
    ops: list[Op] = []
    fresh, jobs = count(4), Jobs.initial
    clients: list[list[Any]] = [[process] for process in range(4)]
    for now in count():
        if len(ops) == size and all(len(client) == 1 for client in clients):
            break
        match client := rng.choice(clients):
            case [process] if len(ops) < size:
                call = rng.choice([Submit(rng.choice("abc")), Submit("d"), Take(), Count()])
                client.append(len(ops))
                times: Any = {"invoked": now, "completed": FOREVER}
                unknown = Indeterminate("timeout")
                ops.append(Op(index=len(ops), process=process, call=call, outcome=unknown, **times))
            case [_, at]:
                jobs, answer = Jobs().apply(jobs[rng.random() < wrong :], ops[at].call)
                client.append(Ok(freeze(answer)))
            case [process, at, outcome]:
                is_lost = rng.random() < 1 / size
                if not is_lost:
                    ops[at] = replace_fields(ops[at], outcome=outcome, completed=now)
                client[:] = [next(fresh) if is_lost else process]
            case _:
                pass
    return History.of(ops)


def anomaly_of(verdict: Verdict) -> Anomaly:
    assert isinstance(verdict, Invalid), verdict
    return verdict.anomalies[0]


def serial(*exchanges: tuple[Call, object]) -> History:
    times: Any = [{"invoked": 2 * at, "completed": 2 * at + 1} for at in range(len(exchanges))]
    return History.of(
        Op(index=at, call=call, outcome=Ok(freeze(answer)), **{"process": 0, **times[at]})
        for at, (call, answer) in enumerate(exchanges)
    )


@pytest.mark.deep
@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize(
    ("model", "plain"),
    [(Jobs, Jobs), (JobsInDict, Jobs), (JobsInObject, Jobs), (LossyJobs, AllLossyJobs)],
)
def test_own_models_get_the_verdict_of_brute_force(model: Any, plain: Any) -> None:
    rng, invalid = random.Random(model.__name__), 0
    for _ in range(40):
        history = random_jobs(rng, 9, 0.3)
        verdict = check(history, model())
        assert isinstance(verdict, Invalid) != is_linearizable(history.ops, plain()), history
        if isinstance(verdict, Invalid):
            invalid += 1
            assert not is_linearizable(_all_that_is_claimed(history, anomaly_of(verdict)), plain())
    assert 0 < invalid < 40


def _all_that_is_claimed(history: History, anomaly: Anomaly) -> list[Op]:
    """Return the history with only the answers before the culprit, and those of the evidence."""
    assert anomaly.culprit is not None
    began, unknown = history.op(anomaly.culprit).invoked, Indeterminate("not claimed")
    return [
        op
        if op.completed < began or op.index in anomaly.evidence
        else replace_fields(op, outcome=unknown, completed=FOREVER, process=99 + op.index)
        for op in history.ops
    ]


def _is_sequential(ops: Sequence[Op]) -> bool:
    """Try all orders; those that end with the indeterminate ops stand for leaving these out."""
    for order in permutations(ops):
        state, left = Jobs.initial, sum(isinstance(op.outcome, Ok) for op in ops)
        for at, op in enumerate(order):
            state = Jobs().step(state, op.call, answer_of(op))
            overtakes = any(o.process == op.process and precedes(o, op) for o in order[at:])
            if overtakes or isinstance(state, Inconsistent):
                break
            left -= isinstance(op.outcome, Ok)
        if not left:
            return True
    return False


def test_own_models_are_sequential_as_brute_force_says() -> None:
    rng, invalid = random.Random(1), 0
    for _ in range(60):
        history = random_jobs(rng, 5, 0.6)
        verdict = WeakerChecker(JobsInDict(), Condition.SEQUENTIAL).check(history, Budget())
        assert isinstance(verdict, Invalid) != _is_sequential(history.ops), history
        invalid += isinstance(verdict, Invalid)
    assert invalid


def test_evidence_against_sequential_consistency_leaves_out_what_does_not_matter() -> None:
    noise = [(Submit("a"), True), (Take(), "a")] * 5
    history = serial(*noise, (Submit("b"), True), (Count(), 0))
    verdict = WeakerChecker(Jobs(), Condition.SEQUENTIAL).check(history, Budget())
    assert anomaly_of(verdict).evidence == (10, 11)


def test_evidence_is_the_last_possible_state_and_what_cannot_follow_it() -> None:
    ops = list(random_jobs(random.Random(2), 600, 0).ops)
    late = next(op for op in ops[550:] if op.call == Take() and isinstance(op.outcome, Ok))
    ops[late.index] = replace_fields(late, outcome=Ok("tmp"))
    anomaly = anomaly_of(check(History.of(ops), Jobs()))
    assert anomaly.culprit == late.index
    assert len(anomaly.evidence) == 2
    assert anomaly.why == 'the model would answer "a", "c" or "d", but the answer was "tmp"'
    assert '"tmp"' in anomaly.headline


@pytest.mark.parametrize("start", [0.0, 81_234.0, 1_798_378_000.0])
def test_the_answers_that_the_model_allows_are_named_in_time_since_the_start(start: float) -> None:
    calls = [
        {"f": "submit", "job": "a", "start": start, "end": start + 0.125, "result": True},
        {"f": "submit", "job": "b", "start": start + 0.25},
        {"f": "count", "start": start + 0.5, "end": start + 0.75, "result": 5},
    ]
    (anomaly,) = hearsay.check(calls, model=Jobs()).anomalies
    assert anomaly.why == "the model would answer 1 or 2, but the answer was 5"
    assert "between 0.500 s and 0.750 s" in anomaly.explanation


def test_evidence_names_the_call_since_which_the_answer_is_impossible() -> None:
    history = serial((Submit("a"), True), (Submit("b"), True), (Submit("c"), True), (Count(), 1))
    assert anomaly_of(check(history, Jobs())).evidence == (1, 3)


class Cell(Model[Any]):
    initial: Any = 0

    def apply(self, held: Any, call: Any) -> tuple[Any, object]:
        return (call.value, None) if isinstance(call, Write) else (held, held)


class Cells(Cell):
    independent_keys = True


class Register(Cells):
    def installs(self, call: Any, _: Ok | None) -> object:
        return call.value if isinstance(call, Write) else None

    def needs(self, call: Call, outcome: Ok | None) -> object:
        return outcome.values[0] if outcome and isinstance(call, Read) else None


class OneRegister(CasRegister):
    independent_keys = False


@pytest.mark.usefixtures("both_ways")
def test_keys_are_objects_of_their_own_only_if_the_model_says_so() -> None:
    history = parse_history("0: write x 1 [0, 1]\n0: read y -> 1 [2, 3]")
    for model, kind in ((Cell(), Valid), (OneRegister(), Valid), (Cells(), Invalid)):
        assert isinstance(check(history, model), kind)
        assert isinstance(WeakerChecker(model, Condition.SEQUENTIAL).check(history, Budget()), kind)
    with pytest.raises(UserCodeFailed, match="needs a field key; count has none"):
        check(serial((Count(), 1)), Cells())


@pytest.mark.usefixtures("both_ways")
def test_one_and_true_are_two_states_and_two_answers() -> None:
    text = "0: write x 1 [0, 3]\n1: write x true [0, 3]\n0: read x -> {} [4, 5]"
    for answer, kind in (("1", Valid), ("true", Valid), ("1.0", Invalid)):
        assert isinstance(check(parse_history(text.format(answer)), Cell()), kind)


def test_a_set_answers_a_list_in_any_order_but_without_repetition() -> None:
    model = Cell()
    model.initial = {1, 2}
    assert isinstance(check(serial((Count(), [2, 1])), model), Valid)
    assert isinstance(check(serial((Count(), [2, 1, 1])), model), Invalid)


def test_conditions_of_registers_need_a_model_that_says_what_it_writes_and_reads() -> None:
    text = "0: write x 1 [0, 9]\n1: read x -> 1 [1, 2]\n1: read x -> 0 [3, 4]"
    regular = WeakerChecker(Register(), Condition.REGULAR)
    assert isinstance(check(parse_history(text), Register()), Invalid)
    assert isinstance(regular.check(parse_history(text), Budget()), Valid)
    late = parse_history(f"{text}\n1: read x -> 0 [10, 11]")
    assert isinstance(regular.check(late, Budget()), Invalid)
    with pytest.raises(NoSuchCondition):
        WeakerChecker(Cells(), Condition.REGULAR).check(late, Budget())


@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize(
    "condition", deep_after(2, [None, Condition.REGULAR, Condition.SEQUENTIAL])
)
def test_each_key_begins_in_the_state_that_is_given(condition: Condition | None) -> None:
    history, model = parse_history("0: read x -> 5 [0, 1]\n0: read y -> 0 [2, 3]"), Register()
    for contents, kind in (({"x": 5}, Valid), (5, Invalid), ({"y": 5}, Invalid)):
        begun = with_initial_states(history, model, freeze(contents))
        if condition is None:
            assert isinstance(check(begun, model), kind)
        else:
            assert isinstance(WeakerChecker(model, condition).check(begun, Budget()), kind)


def test_a_model_in_a_file_checks_another_tools_history(tmp_path: Path) -> None:
    (tmp_path / "h.edn").write_text(
        '{:process 0 :type :invoke :f :take}\n{:process 0 :type :ok :f :take :value "a"}\n'
    )
    file, model = tmp_path / "h.edn", f"{__name__}:Jobs"
    verdict = hearsay.check(file, model=model)
    assert "These operations show it, given the answers before them" in str(verdict)
    assert hearsay.check(file, model=model, initial=["a"])
    for initial in (3, "unknown"):
        with pytest.raises(BadInput, match="--initial"):
            hearsay.check(file, model=model, initial=initial)


def test_a_workload_names_a_stock_model() -> None:
    class Reads(Workload):
        name = "reads"
        model = "register"

        def calls(self, _: random.Random) -> Any:
            yield Read("x")

    text = "0: write x 1 [0, 1]\n0: read x -> {} [2, 3]"
    assert hearsay.check(parse_history(text.format(1)), workload=Reads())
    assert not hearsay.check(parse_history(text.format(2)), workload=Reads())


def _fails(*_: object) -> Any:
    raise KeyError("oops")


def _remembers(self: Any, state: int, _: Call) -> Any:
    self.calls = getattr(self, "calls", 0) + 1
    return state, self.calls


BUGS: dict[str, dict[str, Callable[..., Any]]] = {
    "raised KeyError: 'oops'": {"apply": _fails},
    "raised KeyError": {"apply": lambda _, state, __: (state, 2), "describe": _fails},
    "raised SystemExit": {"apply": lambda *_: sys.exit(0)},
    "returned None for count, not a pair": {"apply": lambda *_: None},
    "for count, not a pair": {"apply": lambda *_: (1, 2, 3)},
    "returned None for count, not a state": {"step": lambda *_: None},
    "cannot be recorded": {"apply": lambda _, state, __: (state, object())},
    "a state cannot hold a lock": {"apply": lambda *_: (threading.Lock(), 1)},
    "gave two results": {"apply": _remembers},
    "says that count observes only": {
        "apply": lambda _, state, __: (state + 1, 1),
        "observes_only": lambda *_: True,
    },
    "did not return within": {"apply": lambda *_: [at for at in count() if at < 0]},
}


@pytest.mark.usefixtures("both_ways")
@pytest.mark.parametrize("problem", BUGS)
def test_a_mistake_names_the_users_line(problem: str, monkeypatch: pytest.MonkeyPatch) -> None:
    if problem == "did not return within":
        monkeypatch.setattr(preparation, "STEP_MAX_S", 0.1)
    model = type("Mine", (Model,), {"initial": 0, **BUGS[problem]})()
    with pytest.raises(UserCodeFailed, match=rf"Mine.*{problem}.*test_own_models\.py:\d+"):
        check(serial((Count(), 1)), model)


def test_a_call_that_is_declared_to_only_read_must_not_change_the_state() -> None:
    @dataclass(frozen=True)
    class Peek(Take):
        read_only = True

    assert not isinstance(check(serial((Peek(), None), (Submit("a"), True)), Jobs()), Invalid)
    with pytest.raises(UserCodeFailed, match=r"peek changes the state.*read_only = True"):
        check(serial((Submit("a"), True), (Peek(), "a")), Jobs())


class Backlog(Model[dict[str, list[str]]]):
    """A queue in a nested state, which counts its steps."""

    def __init__(self) -> None:
        self.initial = {"jobs": []}
        self.steps = 0

    def apply(self, state: dict[str, list[str]], call: Any) -> tuple[Any, object]:
        self.steps += 1
        if isinstance(call, Submit):
            state["jobs"].append(call.job)
            return state, None
        return state, state["jobs"].pop(0) if state["jobs"] else None


def bursts(answers: Sequence[int]) -> History:
    """Return a history in which jobs are submitted ten at once, and then taken one by one."""
    ops = list(
        serial(
            *((Submit(f"j{job}"), None) for job in range(len(answers))),
            *((Take(), f"j{job}") for job in answers),
        ).ops
    )
    for job in range(len(answers)):
        last = ops[job // 10 * 10 + 9]
        ops[job] = replace_fields(ops[job], process=job, completed=last.completed)
    return History.of(ops)


def test_a_long_queue_that_serves_in_the_order_of_the_calls_takes_few_steps() -> None:
    model = Backlog()
    verdict = check(bursts(range(100)), model, budget=Budget(deadline=lambda: model.steps > 3000))
    assert isinstance(verdict, Valid)


def test_a_search_that_gives_up_says_what_helps() -> None:
    model = Backlog()
    budget = Budget(deadline=lambda: model.steps > 100)
    verdict = check(bursts(range(30)[::-1]), model, budget=budget)
    assert isinstance(verdict, Inconclusive)
    assert "keep queues and lists short" in verdict.detail


@pytest.mark.parametrize("is_shared", [False, True])
def test_a_copy_of_a_state_shares_parts_only_where_the_state_does(is_shared: bool) -> None:
    job = [{1}]
    state = {"all": (job,), "held": [job if is_shared else [{1}]]}
    copied = Snapshot(state, ordered=True).copy()
    copied["all"][0][0].add(2)
    assert job == [{1}]
    assert copied == {"all": ([{1, 2}],), "held": [[{1, 2} if is_shared else {1}]]}


@pytest.mark.parametrize("holder", [Desk, SimpleNamespace])
def test_a_copy_of_a_state_shares_no_object_with_it(holder: Callable[..., Any]) -> None:
    state = [holder(jobs=deque("a"))]
    Snapshot(state, ordered=True).copy()[0].jobs.clear()
    assert state[0].jobs == deque("a")


@pytest.mark.parametrize(
    ("one", "other"),
    [
        (True, 1),
        (1.0, 1),
        (Desk(deque("a")), Desk(deque("b"))),
        (SimpleNamespace(job="a"), SimpleNamespace(job="b")),
        (OrderedDict(a=1, b=2), OrderedDict(b=2, a=1)),
    ],
)
def test_states_that_a_model_can_tell_apart_are_not_equal(one: object, other: object) -> None:
    assert Snapshot(one, ordered=False) == Snapshot(one, ordered=False)
    assert Snapshot(one, ordered=False) != Snapshot(other, ordered=False)


class JobsInNestedDict(Model[Any]):
    initial: Any = [{}]

    def apply(self, state: Any, call: Call) -> tuple[Any, object]:
        jobs, answer = JobsInDict().apply(state[0], call)
        return [jobs], answer


@pytest.mark.parametrize("model", [JobsInDict, JobsInNestedDict])
@pytest.mark.parametrize("first", ["a", "b"])
def test_a_model_may_depend_on_the_order_of_a_dict(model: type[Model[Any]], first: str) -> None:
    # The two submissions overlap, so either job may be taken first.
    a, b, take = serial((Submit("a"), True), (Submit("b"), True), (Take(), first)).ops
    history = History.of([replace_fields(a, process=1, completed=b.completed), b, take])
    assert isinstance(check(history, model()), Valid)


@pytest.mark.parametrize("kept", [0, 1, 2])
def test_a_second_choice_keeps_every_state_of_the_first(kept: int) -> None:
    history = serial((Submit("a"), True), (Submit("b"), True), (Count(), kept))
    assert isinstance(check(history, LossyJobs()), Valid)


def test_a_call_that_observes_only_may_be_right_or_wrong() -> None:
    for answer, kind in ((1, Valid), (2, Invalid)):
        history = serial((Submit("a"), True), (Count(), answer))
        assert isinstance(check(history, JobsInObject()), kind)


def test_apply_may_refuse_a_call() -> None:
    model = type("Closed", (Model,), {"initial": 0, "apply": lambda *_: Inconsistent("closed")})()
    assert isinstance(check(serial((Count(), 1)), model), Invalid)


@pytest.mark.parametrize(
    ("initial", "method"),
    [(0, {"apply": lambda *_: (None, 1)}), (None, {"step": lambda *_: None})],
)
def test_none_is_a_state_if_it_cannot_be_a_forgotten_return(
    initial: object, method: dict[str, object]
) -> None:
    model = type("Mine", (Model,), {"initial": initial, **method})()
    assert isinstance(check(serial((Count(), 1)), model), Valid)


@pytest.mark.parametrize("kind", [Cell, Cells])
def test_an_initial_dict_is_no_map_by_key_if_the_states_are_dicts(kind: type[Cell]) -> None:
    model = kind()
    model.initial = {}
    begun = with_initial_states(serial((Read("x"), {"x": 5})), model, freeze({"x": 5}))
    assert isinstance(check(begun, model), Valid)


def test_the_compiled_search_also_names_the_answer_that_the_model_allows() -> None:
    calls = [{"f": "count", "start": 2 * i, "end": 2 * i + 1, "result": 0} for i in range(600)]
    calls[-1]["result"] = 5
    (anomaly,) = hearsay.check(calls, model=Jobs()).anomalies
    assert anomaly.why == "the model would answer 0, but the answer was 5"


@dataclass(frozen=True)
class Exchange(Call):
    value: int


class Slot(Model[int]):
    initial = 0

    def apply(self, held: int, call: Call) -> tuple[int, object]:
        return (call.value, held) if isinstance(call, Exchange) else (held, held)


@pytest.mark.parametrize(("returned", "seen", "culprit"), [(1001, 6, 0), (0, 7, 1)])
def test_a_right_answer_is_not_blamed_for_a_wrong_one_that_comes_later(
    returned: int, seen: int, culprit: int
) -> None:
    history = History.of(
        (
            op_of(0, 0, Exchange(6), Ok(returned), (1, 4)),
            op_of(1, 1, Count(), Ok(seen), (2, 3)),
        )
    )
    assert hearsay.check(history, model=Slot()).anomalies[0].culprit == culprit


def test_the_culprit_of_an_anomaly_may_be_an_operation_or_its_index() -> None:
    ops = parse_history("0: write x 1 [0, 1]\n0: read x -> 2 [2, 3]").ops
    blamed = [Anomaly("odd", "odd", ops=ops, culprit=given).culprit for given in (ops[1], 1)]
    assert blamed == [1, 1]
