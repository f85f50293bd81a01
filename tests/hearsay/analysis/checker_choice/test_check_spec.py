"""The options of a check and the header of a journal choose the checkers, or are refused."""

from __future__ import annotations

from collections.abc import Iterator

import pytest
from msgspec.structs import replace

from hearsay.analysis.checker_choice.check_spec import CheckOptions, check_spec_of, parse_renames
from hearsay.base.errors import BadInput
from hearsay.checker.models.catalogue import CODECS
from hearsay.checker.models.register import CasRegister
from hearsay.checker.verdicts.verdict import Anomaly
from hearsay.histories.cluster.event import JournalHeader
from hearsay.histories.formats.codecs.detect import NilIsAbsent
from hearsay.histories.history import History
from hearsay.histories.text.notation_parser import parse_history

NOT_TRANSACTIONS = "needs a workload of read-write transactions, such as --workload append, not"


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (
            CheckOptions(model="set", workload="set"),
            "--workload and --model: give only one of them",
        ),
        (CheckOptions(jobs=0), "--jobs: 0 is too small; it must be at least 1"),
        (
            CheckOptions(staleness_max_seconds=1),
            "--staleness-max needs --consistency-model bounded-staleness",
        ),
        (CheckOptions(nil_reads="x"), "--nil-reads: 'x' is not one of absent, ignored"),
        (CheckOptions(options=("keys=1",)), "--option needs --workload"),
        (CheckOptions(sequential_keys=True), f"--sequential-keys {NOT_TRANSACTIONS} cas-register"),
        (
            CheckOptions(workload="bank", linearizable_keys=True),
            f"--linearizable-keys {NOT_TRANSACTIONS} bank",
        ),
        (
            CheckOptions(model="mutex", sequential_keys=True),
            "--model: mutex has no transactions; leave out the options for them",
        ),
        (
            CheckOptions(model="own.py:Own", sequential_keys=True),
            "--sequential-keys needs a workload of transactions, not a model",
        ),
        (
            CheckOptions(model="semaphore", initial="[1]"),
            "--initial: the initial value of a semaphore is a number of permits",
        ),
        (
            CheckOptions(model="semaphore", initial="unknown"),
            "--initial: the initial value of a semaphore is a number of permits",
        ),
        (
            CheckOptions(model="semaphore", initial="0"),
            "--initial: the number of permits must be a positive integer, not 0",
        ),
        (
            CheckOptions(consistency_models=("safe", "regular")),
            "--consistency-model: give only one for single objects",
        ),
        (
            CheckOptions(consistency_models=("x",)),
            "--consistency-model: 'x' is not one of linearizable, sequential, regular, safe,"
            " monotonic-reads, bounded-staleness",
        ),
        (
            CheckOptions(model="queue", consistency_models=("x",)),
            "--consistency-model: 'x' is not one of linearizable, sequential",
        ),
        (
            CheckOptions(workload="bank", consistency_models=("sequential",)),
            "--workload bank always checks its own consistency rule; leave out --consistency-model",
        ),
    ],
)
def test_options_that_would_be_ignored_are_refused(options: CheckOptions, message: str) -> None:
    with pytest.raises(BadInput) as refusal:
        check_spec_of(options)
    assert str(refusal.value) == message


def own(history: History) -> Iterator[Anomaly]:
    yield Anomaly("own", "", ops=history.ops)


STOCK = JournalHeader(workload="register", consistency_model="sequential")
CUSTOM = replace(STOCK, workload_place="my shop.py:Shop")


@pytest.mark.parametrize(
    ("options", "header", "names", "is_run"),
    [
        (CheckOptions(), None, "linearizable", False),
        (CheckOptions(), STOCK, "sequential vacuity", True),
        (CheckOptions(workload="register"), STOCK, "sequential vacuity", True),
        (CheckOptions(workload="set"), STOCK, "linearizable", False),
        (CheckOptions(model="register"), STOCK, "linearizable", False),
        (CheckOptions(workload="register"), CUSTOM, "linearizable", False),
        (CheckOptions(checkers=(own,)), None, "own", False),
        (CheckOptions(checkers=(own,)), STOCK, "sequential vacuity own", True),
        (CheckOptions(checkers=(own,), workload="bank"), None, "bank own", False),
    ],
)
def test_the_choices_of_a_run_hold_only_if_its_own_workload_checks_it(
    options: CheckOptions, header: JournalHeader | None, names: str, *, is_run: bool
) -> None:
    spec = check_spec_of(options, header)
    assert (" ".join(checker.name for checker in spec.checkers), spec.is_run) == (names, is_run)


def test_the_users_settings_replace_those_of_the_run() -> None:
    header = JournalHeader(workload="set", options={"availability": 1})

    def bounds(options: CheckOptions) -> list[float]:
        return [limit.bound for limit in check_spec_of(options, header).limits]

    assert bounds(CheckOptions()) == [1]
    assert bounds(CheckOptions(options=("availability=0.5",))) == [0.5]
    assert bounds(CheckOptions(workload="register")) == []


def test_the_code_that_a_journal_names_is_never_loaded() -> None:
    with pytest.raises(BadInput, match=r"never runs code .* add --workload 'my shop\.py:Shop', or"):
        check_spec_of(CheckOptions(), CUSTOM)


def test_a_subclass_of_a_stock_model_reads_files_as_its_base_does() -> None:
    class Own(CasRegister):
        pass

    spec = check_spec_of(CheckOptions(model="own.py:Own", model_object=Own()))
    assert spec.codec == CODECS["cas-register"]


@pytest.mark.parametrize(
    ("options", "contents", "is_nil_absent"),
    [
        (CheckOptions(), {}, False),
        (CheckOptions(nil_reads="absent"), {}, True),
        (CheckOptions(initial="null"), {}, True),
        (CheckOptions(initial="{}"), {}, False),
        (CheckOptions(initial="3"), {"x": 3}, False),
        (CheckOptions(initial="unknown"), {"x": 7}, False),
        (CheckOptions(model="semaphore", initial="3"), {}, False),
    ],
)
def test_the_initial_state_is_given_or_inferred(
    options: CheckOptions, contents: dict[str, int], *, is_nil_absent: bool
) -> None:
    spec = check_spec_of(options)
    assert (
        spec.add_initial_state(parse_history("0: read x -> 7 [1, 2]")).initial.contents == contents
    )
    assert isinstance(spec.codec, NilIsAbsent) == is_nil_absent


def test_each_function_may_be_renamed_once() -> None:
    assert parse_renames(["get=read", "put=write"]) == {"get": "read", "put": "write"}
    with pytest.raises(BadInput, match=r"^--rename: get is given twice$"):
        parse_renames(["get=read", "get=write"])


@pytest.mark.parametrize("text", ["get", "get=", "=read"])
def test_a_rename_needs_both_names(text: str) -> None:
    with pytest.raises(BadInput, match=f"^--rename: '{text}' does not have the form NAME=NAME$"):
        parse_renames([text])
