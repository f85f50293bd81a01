"""Choose the checkers of a history by the model or workload that the user names."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Any, Final, TypeAlias

import msgspec

from hearsay.analysis.checks import run_checker
from hearsay.base.errors import BadInput, BadOption
from hearsay.base.loading import is_import_path, load
from hearsay.base.shell_words import quote_word
from hearsay.base.spelling import not_one_of
from hearsay.checker.interface.base import Checker
from hearsay.checker.interface.function_checker import CheckerFunction, as_checkers
from hearsay.checker.interface.key_assumptions import KeyAssumptions
from hearsay.checker.interface.model import Model, is_value_model
from hearsay.checker.linearizability.check import KeyVerdict, LinearizabilityChecker, MapFn
from hearsay.checker.linearizability.weaker.conditions import (
    Condition,
    NoSuchCondition,
    WeakerChecker,
)
from hearsay.checker.metrics.metrics import MetricLimit
from hearsay.checker.models.catalogue import CODECS, MODELS, stock_base
from hearsay.checker.models.guarded import with_initial_states
from hearsay.checker.models.preparation import prepare_model
from hearsay.checker.transactions.consistency_models import (
    ALIASES,
    IMPLIES,
    UNDEFINED_IN_ELLE,
    canonical_model_name,
)
from hearsay.histories.calls.call import Scalar, Value
from hearsay.histories.calls.values import freeze
from hearsay.histories.cluster.event import JournalHeader
from hearsay.histories.errors import UnsupportedValue
from hearsay.histories.formats.codec import Codec
from hearsay.histories.formats.codecs.detect import NilIsAbsent
from hearsay.histories.formats.codecs.user_calls import UserCallCodec
from hearsay.histories.history import History
from hearsay.histories.initial_state import infer_initial_values, with_initial_state
from hearsay.workloads.aliases import WorkloadAlias, resolve_alias
from hearsay.workloads.errors import BadSetting

if TYPE_CHECKING:
    from hearsay.workloads.base import Workload

DEFAULT_MODEL: Final = "cas-register"
LINEARIZABLE: Final = "linearizable"
CONDITIONS: Final = (LINEARIZABLE, *(condition.value for condition in Condition))
GENERIC_CONDITIONS: Final = (LINEARIZABLE, Condition.SEQUENTIAL.value)
"""The consistency conditions that can be checked for every model, not only for registers."""
CONSISTENCY_MODELS: Final = tuple(dict.fromkeys((*CONDITIONS, *IMPLIES)))
"""The values of ``--consistency-model``: for single objects, and then for transactions."""
UNKNOWN: Final = "unknown"
"""The value of ``--initial`` that allows the objects to begin in any state."""
ABSENT: Final = "absent"
IGNORED: Final = "ignored"
NIL_READS: Final = (ABSENT, IGNORED)
"""The values of ``--nil-reads``."""

InitialValues: TypeAlias = Mapping[str, Value] | Value
"""The initial values of objects: a map from key to value, or one value that all keys share."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckOptions:
    """The options for checking a history, as the user typed them.

    Attributes:
        model: A stock model, or "FILE.py:NAME"; never together with ``workload``.
        workload: The name of the workload that made the history: Hearsay's name for it, or that of
            another tool such as Maelstrom.  A user's is FILE.py:NAME.
        model_object, workload_object: The object that a program passed, which is then not loaded.
        checkers: A user's further checkers; they are all, if there is no model and no workload.
        options: Options of the workload, each "NAME=VALUE".
        initial: The initial contents of objects, as JSON, or "unknown".
        nil_reads: One of ``NIL_READS``: the meaning of a read of nil, if the file leaves it open.
        staleness_max_seconds: The staleness that a read may have, for bounded staleness.
        jobs: The number of keys that are searched in parallel.
        consistency_models: One condition for single objects, such as "sequential"; or the isolation
            levels that transactions must have, such as "serializable".
        sequential_keys, linearizable_keys: True if the transaction checker may assume that each key
            by itself is sequentially consistent, or linearizable.
    """

    model: str | None = None
    workload: str | None = None
    model_object: Model[Any] | None = None
    workload_object: Workload | None = None
    checkers: tuple[Checker | CheckerFunction, ...] = ()
    options: tuple[str, ...] = ()
    initial: str | None = None
    nil_reads: str | None = None
    staleness_max_seconds: float | None = None
    jobs: int = 1
    consistency_models: tuple[str, ...] = ()
    sequential_keys: bool = False
    linearizable_keys: bool = False

    @property
    def transaction_flags(self) -> tuple[str, ...]:
        """Return the names of the transaction-only options that the user has set."""
        flags = []
        if levels := [name for name in self.consistency_models if _is_transaction_only(name)]:
            flags.append(f"--consistency-model {', '.join(levels)}")
        if self.sequential_keys:
            flags.append("--sequential-keys")
        if self.linearizable_keys:
            flags.append("--linearizable-keys")
        return tuple(flags)


DEFAULT_CHECK_OPTIONS: Final = CheckOptions()


@dataclass(frozen=True, slots=True, kw_only=True)
class CheckSpec:
    """A specification of how to check a history: its checkers, input codec and initial values.

    Attributes:
        name: A label for messages, in the form of an option, such as "--model register".
        codec: The codec in which other tools write such histories.
        checkers: The checkers to run.
        is_default: True if neither the user nor the file named a model or a workload.
        is_run: True if the history is a run's journal, and is checked by that run's own workload
            and options.
        initial: The initial contents of objects; ``None`` if they began empty.
        is_initial_unknown: True if ``initial`` is ignored, and the objects may begin in any state.
        workload: The workload that measures the history, if one was named.
        limits: The limits on its metrics.
    """

    name: str
    codec: Codec
    checkers: tuple[Checker, ...]
    is_default: bool = False
    is_run: bool = False
    initial: InitialValues = None
    is_initial_unknown: bool = False
    workload: Workload | None = None
    limits: tuple[MetricLimit, ...] = ()

    @property
    def user_model(self) -> Model[Any] | None:
        """Return the model that checks, if a user designed its states."""
        models = (getattr(checker, "model", None) for checker in self.checkers)
        return next((m for m in models if isinstance(m, Model) and not stock_base(m)), None)

    def wrap_for_unknown_initial(self, checker: Checker) -> Checker:
        """Return ``checker``, made to try all initial states if the true one is unknown."""
        if not self.is_initial_unknown:
            return checker
        from hearsay.checker.unknown_initial_state.any_state import AnyInitialStateChecker  # noqa: PLC0415  Slow.

        vocabulary = self.codec.vocabulary
        return AnyInitialStateChecker(checker, vocabulary.functions | vocabulary.steps, run_checker)

    def add_initial_state(self, history: History) -> History:
        """Return ``history`` with its initial state, or with a likely one if that is unknown.

        Raises:
            BadInput: An initial value does not suit its object.
        """
        contents = infer_initial_values(history) if self.is_initial_unknown else self.initial
        if contents is not None and (user_model := self.user_model) is not None:
            return with_initial_states(history, user_model, contents)
        if contents is None or contents == {}:
            return history
        vocabulary = self.codec.vocabulary
        try:
            return with_initial_state(history, contents, vocabulary.functions | vocabulary.steps)
        except ValueError as error:
            raise BadOption("--initial", str(error)) from error


def check_spec_of(requested: CheckOptions, header: JournalHeader | None = None) -> CheckSpec:
    """Return how to check a history, given the user's options.

    Args:
        requested: The options that the user typed.
        header: The first event of a Hearsay journal.  ``None`` for a file of another tool, which
            is checked as that tool would check it.

    Raises:
        BadInput: A name is unknown, or options exclude each other.
    """
    _validate_options(requested)
    if requested.checkers:
        return _spec_with_user_checkers(requested, header)

    journal_workload = "" if header is None else header.workload
    name = requested.workload or requested.model or journal_workload or DEFAULT_MODEL
    is_user_model = requested.model is not None and is_import_path(requested.model)
    if is_user_model and requested.transaction_flags:
        raise BadInput(
            f"{requested.transaction_flags[0]} needs a workload of transactions, not a model"
        )

    if not _means_model(name, requested, journal_workload):
        return _with_initial_and_nil_reads(requested, _spec_for_workload(name, requested, header))

    spec = replace(_spec_for_model(name, requested), is_default=requested.model is None)
    if name == SEMAPHORE:  # ``_spec_for_model`` has taken --initial for its number of permits.
        return spec
    return _with_initial_and_nil_reads(requested, spec)


def _means_model(name: str, requested: CheckOptions, journal_workload: str) -> bool:
    """Return whether ``name`` means a model; "set", for one, is also the name of a workload."""
    if requested.workload is not None:
        return False
    if requested.model is None and journal_workload:
        return False
    if requested.transaction_flags:
        return False  # No model takes those, and ``_spec_for_workload`` says so.
    return is_import_path(name) or name in MODELS


def _validate_options(requested: CheckOptions) -> None:
    if requested.workload is not None and requested.model is not None:
        raise BadInput("--workload and --model: give only one of them")
    if requested.jobs < 1:
        raise BadOption("--jobs", f"{requested.jobs} is too small; it must be at least 1")
    is_bounded = Condition.BOUNDED_STALENESS.value in requested.consistency_models
    if requested.staleness_max_seconds is not None and not is_bounded:
        raise BadInput("--staleness-max needs --consistency-model bounded-staleness")
    if requested.nil_reads not in (None, *NIL_READS):
        raise BadOption("--nil-reads", not_one_of(requested.nil_reads or "", NIL_READS))


def _spec_with_user_checkers(requested: CheckOptions, header: JournalHeader | None) -> CheckSpec:
    """Return the checks of the model or workload, if there is one, and the user's own checkers."""
    without_checkers = replace(requested, checkers=())
    if (header is not None and header.workload) or requested.model or requested.workload:
        spec = check_spec_of(without_checkers, header)
    elif without_checkers == DEFAULT_CHECK_OPTIONS:
        spec = CheckSpec(name="checkers", codec=UserCallCodec.of(*requested.checkers), checkers=())
    else:
        raise BadInput("checkers: the other options only work together with a model or a workload")

    added = as_checkers(requested.checkers, existing=spec.checkers)
    return replace(spec, checkers=(*spec.checkers, *added))


def _with_initial_and_nil_reads(requested: CheckOptions, spec: CheckSpec) -> CheckSpec:
    """Return ``spec`` with ``--initial`` and ``--nil-reads`` applied, if they are given."""
    if requested.nil_reads == ABSENT:
        spec = replace(spec, codec=NilIsAbsent(spec.codec))
    if requested.initial is None:
        return spec

    if (user_model := spec.user_model) is not None:
        try:
            return replace(spec, initial=freeze(msgspec.json.decode(requested.initial)))
        except (msgspec.DecodeError, RecursionError, UnsupportedValue) as error:
            raise BadOption(
                "--initial",
                f"the model {user_model.name} needs its first state as JSON,"
                f" not {requested.initial[:60]!r}",
            ) from error

    if requested.initial == UNKNOWN:
        return replace(spec, initial=None, is_initial_unknown=True)
    initial = _parse_initial(requested.initial)
    if initial is None:
        # The user says that objects began empty, so a read of nil means "absent", not "unknown".
        if requested.nil_reads == IGNORED:
            raise BadInput("--initial null and --nil-reads ignored: give only one of them")
        return replace(spec, initial=None, codec=NilIsAbsent(spec.codec))
    return replace(spec, initial=initial)


SEMAPHORE: Final = "semaphore"
"""The only model whose initial value is a number of permits rather than stored contents."""


_INITIAL_DECODER: Final[msgspec.json.Decoder[dict[str, Value] | Value]] = msgspec.json.Decoder(
    dict[str, Value] | Value
)


def _parse_initial(text: str) -> InitialValues:
    try:
        return _INITIAL_DECODER.decode(text)
    except msgspec.DecodeError as error:
        raise BadOption(
            "--initial", f"{text[:60]!r} is neither {UNKNOWN!r} nor a JSON value or map: {error}"
        ) from error


def _parse_permits(text: str) -> Scalar:
    if text == UNKNOWN or isinstance(permits := _parse_initial(text), Mapping | tuple):
        raise BadOption("--initial", f"the initial value of a {SEMAPHORE} is a number of permits")
    return permits


def parse_renames(texts: Iterable[str]) -> dict[str, str]:
    """Parse options like ``--rename broadcast=add`` into a map from old to new function names.

    Raises:
        BadInput: A text does not have that form, or a function is renamed twice.
    """
    renamed: dict[str, str] = {}
    for text in texts:
        name, equals, new_name = text.partition("=")
        if not (name and equals and new_name):
            raise BadOption("--rename", f"{text!r} does not have the form NAME=NAME")
        if name in renamed:
            raise BadOption("--rename", f"{name} is given twice")
        renamed[name] = new_name
    return renamed


# --- models ------------------------------------------------------------------------


def _spec_for_model(name: str, requested: CheckOptions) -> CheckSpec:
    if requested.options:
        raise BadInput("--option needs --workload")
    if is_import_path(name):
        user_model = (
            load(name, Model, "--model")
            if requested.model_object is None
            else requested.model_object
        )
        codec = CODECS.get(stock_base(user_model) or "") or UserCallCodec.of(user_model)
        return CheckSpec(
            name=f"--model {name}",
            codec=codec,
            checkers=(_condition_checker(requested, user_model),),
        )

    permits = _parse_permits(requested.initial) if name == SEMAPHORE and requested.initial else None
    try:
        model = MODELS[name](permits)
    except ValueError as error:
        raise BadOption("--initial", str(error)) from error
    return CheckSpec(
        name=f"--model {name}", codec=CODECS[name], checkers=(_condition_checker(requested, model),)
    )


def _condition_checker(
    requested: CheckOptions, model: Model[Any], known: Sequence[str] = CONDITIONS
) -> Checker:
    """Return the checker of the requested condition (by default linearizability)."""
    name, *others = requested.consistency_models or (LINEARIZABLE,)
    if others:
        raise BadOption("--consistency-model", "give only one for single objects")
    is_register = is_value_model(prepare_model(model))
    if name not in CONDITIONS:
        choices = known if is_register else GENERIC_CONDITIONS
        raise BadOption("--consistency-model", not_one_of(name, choices))

    if name == LINEARIZABLE:
        return LinearizabilityChecker(model, map_keys=_parallel_map(requested.jobs))
    condition = Condition(name)
    if condition is not Condition.SEQUENTIAL and not is_register:
        raise BadOption("--consistency-model", str(NoSuchCondition(condition, model.name)))
    staleness_max_ns = round((requested.staleness_max_seconds or 0) * 1e9)
    return WeakerChecker(model, condition, staleness_max_ns=staleness_max_ns)


def _parallel_map(jobs: int) -> MapFn:
    """Return a ``map``-like function that checks keys in ``jobs`` threads; plain ``map`` for 1."""
    if jobs == 1:
        return map

    def in_threads(check: Callable[[str], KeyVerdict], keys: Iterable[str]) -> Iterable[KeyVerdict]:
        from concurrent.futures import ThreadPoolExecutor  # noqa: PLC0415  Few checks need it.

        with ThreadPoolExecutor(jobs) as pool:
            return list(pool.map(check, keys))

    return in_threads


# --- workloads ---------------------------------------------------------------------


def _spec_for_workload(
    name: str, requested: CheckOptions, header: JournalHeader | None
) -> CheckSpec:
    # The catalogue is slow to import, and checks by model do not need it.
    from hearsay.workloads import catalogue  # noqa: PLC0415
    from hearsay.workloads.limits import limits_of  # noqa: PLC0415

    # The user names a workload in a file, or only the journal does, or the workload is stock.
    recorded_path = "" if header is None else header.workload_place
    if requested.workload is not None and is_import_path(name):
        from hearsay.options import workload_file  # noqa: PLC0415  Slower still.

        if requested.workload_object is None:
            workload = workload_file.load_workload(name)
        else:
            workload = workload_file.validate_workload(requested.workload_object)
        alias = WorkloadAlias(workload.name)
        is_run = header is not None and header.workload == workload.name
    elif recorded_path and requested.workload is None and requested.model is None:
        raise BadInput(
            f"this journal was made with the custom workload {name}, and Hearsay never runs code"
            " just because a file names it; if you trust that code, add --workload"
            f" {quote_word(recorded_path)}, or check the run by its name"
        )
    else:
        alias = resolve_alias(name, is_foreign=header is None)
        if alias.workload not in catalogue.WORKLOADS:
            raise _unknown_name_error(name, requested, catalogue.workload_names())
        workload = catalogue.WORKLOADS[alias.workload]
        is_run = header is not None and header.workload == workload.name and not recorded_path

    # The user's settings replace those of the run, which replace those that the alias implies.
    settings = dict(alias.settings)
    if header is not None and is_run:
        settings |= header.options
        requested = _with_run_defaults(requested, header)
    try:
        overrides = catalogue.settings(workload, requested.options)
        for setting in overrides:
            if not catalogue.affects_checking(workload, setting):
                raise BadInput(
                    f"--option {setting} only affects what clients do during a run, not how a"
                    " history is checked; leave it out"
                )
        settings |= overrides
        workload = catalogue.workload(workload, settings)
    except BadSetting as error:
        raise BadOption("--option", str(error)) from error

    # Only a run is checked for having tested enough.
    checkers = [
        checker for checker in catalogue.all_checkers(workload) if is_run or not checker.needs_run
    ]
    return CheckSpec(
        name=f"--workload {name}",
        codec=workload.codec,
        checkers=configure_checkers(name, checkers, requested),
        is_run=is_run,
        initial=alias.initial,
        workload=workload,
        limits=limits_of(workload, settings),
    )


def _unknown_name_error(name: str, requested: CheckOptions, workloads: Iterable[str]) -> BadInput:
    if requested.model is not None:
        # A stock model gets here only with an option for transactions.
        problem = f"{name} has no transactions; leave out the options for them"
        return BadOption("--model", problem if name in MODELS else not_one_of(name, MODELS))
    where = "--workload" if requested.workload is not None else "the workload of the journal"
    return BadInput(f"{where}: {not_one_of(name, workloads)}")


def _with_run_defaults(requested: CheckOptions, header: JournalHeader) -> CheckOptions:
    """Return ``requested``, using the journal's consistency model as the default."""
    models = requested.consistency_models or non_default_models(header.consistency_model or None)
    return replace(requested, consistency_models=models)


def non_default_models(model: str | None) -> tuple[str, ...]:
    """Return a run's consistency model as ``CheckOptions`` takes it.

    "linearizable" is left out: it means the strictest guarantee, which is the default anyway.
    """
    return () if model is None or model == LINEARIZABLE else (model,)


def configure_checkers(
    name: str,
    checkers: Sequence[Checker],
    requested: CheckOptions,
    known: Sequence[str] = CONDITIONS,
) -> tuple[Checker, ...]:
    """Return ``checkers``, changed to check the condition or isolation level in ``requested``.

    ``name`` (the workload) and ``known`` (the valid conditions) are only used in error messages.
    """
    some_checker_takes_options = any(
        checker.isolation_levels or checker.linearized_model is not None for checker in checkers
    )
    assumed = KeyAssumptions(
        sequential_keys=requested.sequential_keys, linearizable_keys=requested.linearizable_keys
    )

    def configure(checker: Checker) -> Checker:
        if checker.isolation_levels:
            levels = map(_isolation_level, requested.consistency_models)
            return checker.with_isolation(levels, assumed)

        if (model := checker.linearized_model) is not None:
            _refuse_transaction_flags(requested, name)
            return _condition_checker(requested, model, known)
        if some_checker_takes_options:
            return checker  # The options are meant for that other checker.

        _refuse_transaction_flags(requested, name)
        if requested.consistency_models:
            raise BadInput(
                f"--workload {name} always checks its own consistency rule; leave out"
                " --consistency-model"
            )
        return checker

    return tuple(map(configure, checkers))


def _refuse_transaction_flags(requested: CheckOptions, workload: str) -> None:
    if requested.transaction_flags:
        raise BadInput(
            f"{requested.transaction_flags[0]} needs a workload of read-write transactions,"
            f" such as --workload append, not {workload}"
        )


def _isolation_level(name: str) -> str:
    try:
        return canonical_model_name(name)
    except KeyError:
        problem = not_one_of(name, (*IMPLIES, *ALIASES))
        if name in CONDITIONS:
            problem = f"{name} is for single objects, not for transactions"
        elif closest := UNDEFINED_IN_ELLE.get(name.lower()):
            problem = f"Elle defines no anomalies for {name}; the closest model is {closest}"
        raise BadOption("--consistency-model", problem) from None


def _is_transaction_only(name: str) -> bool:
    try:
        canonical_model_name(name)
    except KeyError:
        return False
    return name not in CONDITIONS
