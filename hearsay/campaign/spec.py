"""Read campaign files.  ``hearsay docs campaigns`` lists their fields, from the types below."""

from __future__ import annotations

import json
import math
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from itertools import chain, product
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple, get_origin

from msgspec import Struct, defstruct
from msgspec.structs import replace

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.names import FieldPath
from hearsay.base.seeds import derive_rng
from hearsay.campaign.failures.known_failures import KnownFailure, read_known_failures
from hearsay.campaign.sampling.choices import choices_for, unpack_and_check
from hearsay.campaign.sampling.sampling import sample
from hearsay.campaign.sampling.values import Choices, pairs_in, startup_checks, to_raw_options
from hearsay.campaign.task import Task
from hearsay.campaign.workers.jobs import CampaignBudget
from hearsay.options.ineffective import without_ineffective
from hearsay.options.limits import LIMITS, parse_seeds, unknown_bug_message
from hearsay.options.option_types import setting_key
from hearsay.options.options import OPTIONS, GivenOptions, RunOption
from hearsay.options.parsing import (
    parse_options,
    parse_system_settings,
    refuse_ineffective,
    system_in,
)
from hearsay.options.toml_file import TomlFile
from hearsay.options.workload_file import workloads_of
from hearsay.planning.defaults import with_defaults
from hearsay.planning.faults import parse_fault_time
from hearsay.planning.system_file import load_system
from hearsay.system_under_test.interface.custom_faults import fault_methods
from hearsay.system_under_test.interface.definition import with_settings
from hearsay.worlds.live.plan import LivePlan
from hearsay.worlds.world import RANDOM
from hearsay.worlds.world_choice import can_simulate, planted_bugs

DEFAULT_CANARY: Final = "stale-read"
NO_CANARY: Final = "none"
TASKS_MAX: Final = 1_000_000
"""A file that asks for more runs is refused, since all results stay in memory; a guess."""
COMBINATIONS_MAX: Final = 10_000
"""A matrix with more combinations of options is refused, since each is checked at the start."""
BATCH_RUNS: Final = 10_000
"""About this many runs of each matrix are planned at a time; each takes a kilobyte."""
RANDOM_RUNS_MAX: Final = 10_000
"""Without a file, a campaign plans a run for each of its seconds, but no more than this many."""

_CAN_DISABLE_OTHERS: Final = ("faults", "schedule", "workload", "set")
"""Options that can make another ineffective: with --faults none, a fault_time does nothing."""
_NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]*")


class FreshSeeds(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The setting ``seeds = {fresh = N}``: use up to N new seeds each time the campaign is started.

    A campaign that is resumed keeps its seeds.
    """

    fresh: int


def _one_or_several(kind: Any) -> Any:
    """Return the type of an option in a ``[[matrix]]`` table: one ``kind``, or a tuple of them.

    Some options are lists already, of "NAME=VALUE" strings. Such a list counts as a single value,
    and may also be written as one string or as a TOML table.
    """
    return kind | str | dict[str, Any] if get_origin(kind) is list else kind | tuple[kind, ...]


_Options: Any = defstruct(
    "_Options",
    [
        (name, _one_or_several(option.input_type) | None, None)
        for option in OPTIONS.values()
        for name in option.spellings
        if option.name != "seed"
    ],
    frozen=True,
    kw_only=True,
)
"""A struct with a field for each run option except the seed; each holds one or several values."""


class Matrix(_Options, frozen=True, kw_only=True, forbid_unknown_fields=True):  # type: ignore[call-arg, misc]
    """A set of runs: one for each combination of the listed option values and each seed.

    Attributes:
        world: Real processes, or the simulator of the built-in cluster.
        randomize: Vary the options that are not set here. Simulated runs always do that.
        fault_pool: Kinds of faults to choose from. Most runs include the first of them.
        share: Share of the campaign's time, relative to the other matrices.
        explore: How simulated runs are chosen, as with 'hearsay simulate --explore'.
        seeds: "7", "1..4", or {fresh = N} for up to N new seeds in each campaign.
    """

    world: Literal["live", "simulated"]
    randomize: bool = False
    fault_pool: tuple[str, ...] | None = None
    share: float = 1.0
    explore: str = RANDOM
    seeds: str | FreshSeeds

    @property
    def is_live(self) -> bool:
        return self.world == "live"


class Spec(Struct, frozen=True, kw_only=True, forbid_unknown_fields=True):
    """The contents of a campaign file.

    Attributes:
        name: Name of the campaign; by default the file's.
        known: The file that lists known failures.
        canary: A bug to plant in one extra run, as a self-test of the checkers; or "none". By
            default, only the built-in cluster has one.
        keep: Which runs are kept on disk. "failures" keeps those that are not valid, but only three
            alike if they show a known failure or a fault without effect.
        fail_fast: Stop at the first violation, and shrink it even if that exceeds the budget.
        no_effect_percent: The campaign is inconclusive if no fault took effect in more than this
            percentage of its runs.
    """

    matrix: tuple[Matrix, ...]
    name: str = ""
    known: str = ""
    canary: str = ""
    keep: Literal["failures", "all"] = "failures"
    fail_fast: bool = False
    no_effect_percent: float = 5.0
    budget: CampaignBudget = CampaignBudget()


def read_spec(path: Path, raw_options: Mapping[str, Any] | None = None) -> tuple[Spec, str]:
    """Read and validate a campaign file; return its ``Spec``, and a text that identifies it.

    Paths in the file are relative to it; those in the result, to the current directory.
    ``raw_options`` are the run options of the command line.  They override the file, in every
    matrix that supports them.  ``--resume`` continues only a campaign with the same text.

    Raises:
        BadInput: The file or an option is wrong; the message names its line and field, or its flag.
    """
    file = TomlFile(path)
    raw_options = raw_options or {}
    limits = (name for name in CampaignBudget.__struct_fields__ if name.endswith("seconds"))
    spec = file.decode(Spec, durations=[("budget", name) for name in limits])
    spec = replace(
        spec,
        name=spec.name or path.stem,
        known=spec.known and os.path.normpath(path.parent / spec.known),
        matrix=tuple(_resolve_paths(matrix, path.parent) for matrix in spec.matrix),
    )
    if (first_error := next(_spec_errors(spec), None)) is not None:
        raise file.error_at(*first_error)

    # A matrix is checked only as it will run: the command line may supply what it lacks.
    spec = _with_command_line(spec, raw_options)
    for number, matrix in enumerate(spec.matrix):
        _check_matrix_in_file(file, number, matrix, raw_options)
    refuse_ineffective(*chain.from_iterable(map(_user_set_options, spec.matrix)), among=raw_options)

    canary = spec.canary or _default_canary(raw_run_options(spec))
    return replace(spec, canary=canary), file.text + json.dumps(raw_options, sort_keys=True)


def _with_command_line(spec: Spec, raw_options: Mapping[str, Any]) -> Spec:
    """Put the options of the command line into every matrix that can have them."""
    # Simulated runs lack some options.  Those are an error only if no run would have them.
    for_simulated = dict(raw_options)
    if any(matrix.is_live for matrix in spec.matrix):
        for name in filter(_is_live_only, raw_options):
            del for_simulated[name]

    matrices = (
        _with_options(matrix, raw_options if matrix.is_live else for_simulated)
        for matrix in spec.matrix
    )
    return replace(spec, matrix=tuple(matrices))


def _check_matrix_in_file(
    file: TomlFile, number: int, matrix: Matrix, raw_options: Mapping[str, Any]
) -> None:
    """Raise ``BadInput`` for a wrong option, naming its line unless the command line has set it."""
    try:
        check_matrix(matrix)
        # The file is not to blame for an option that the command line has made ineffective.
        if raw_options.keys().isdisjoint(_CAN_DISABLE_OTHERS):
            in_file = {option.identifier for option in OPTIONS.values()} - raw_options.keys()
            refuse_ineffective(*_user_set_options(matrix), among=in_file)
    except BadOption as error:
        # The error names either an option ("--nodes") or one of its settings ("--set batch_size").
        option, _, setting = error.option.removeprefix("--").partition(" ")
        if setting:
            is_from_command_line = setting in parse_system_settings(raw_options)
        else:
            is_from_command_line = option.replace("-", "_") in raw_options
        if is_from_command_line:
            raise

        spellings = {axis.option.name: axis.spelling for axis in _axes(matrix)}
        field = ("matrix", number, spellings.get(option, option))
        raise file.error_at(field, str(error) if setting else error.problem) from error
    except BadInput as error:
        raise file.error_at(("matrix", number), str(error)) from error


def _default_canary(runs: Iterable[Mapping[str, Any]]) -> str:
    """Return the canary for runs with these raw options; only a simulator can try one."""
    return DEFAULT_CANARY if any(map(can_simulate, map(system_in, runs))) else NO_CANARY


def check_matrix(matrix: Matrix) -> None:
    """Raise ``BadInput`` if an option of ``matrix`` is wrong."""
    if matrix.is_live and matrix.explore != RANDOM:
        raise BadOption("--explore", "only simulated runs have this setting")
    if _is_random(matrix):
        _choices(matrix)  # This raises if an option is wrong.
    else:
        for task in _listed_tasks(matrix, range(1)):
            check_task(task)


def default_spec(raw_options: Mapping[str, Any], seconds: float) -> tuple[Spec, str]:
    """Return a campaign of random live runs for ``seconds``, and a text that identifies it.

    ``raw_options`` has the options of ``hearsay run`` that all its runs have, and the first seed.
    """
    chosen = dict(raw_options)
    text = json.dumps(chosen, sort_keys=True)
    system = system_in(chosen)
    count = min(RANDOM_RUNS_MAX, max(10, round(seconds)))
    seed = chosen.pop("seed", None)
    seeds = FreshSeeds(fresh=count) if seed is None else f"{seed}..{seed + count - 1}"
    spec = Spec(
        matrix=(Matrix(world="live", randomize=True, seeds=seeds, **chosen),),
        name="-".join(_NAME.findall(Path(system).name.replace(".py", ""))) or "system",
        canary=_default_canary([chosen]),
        # Shrinking repeats a run anyway.
        budget=CampaignBudget(seconds=seconds, reruns=0),
    )
    refuse_ineffective(*_user_set_options(spec.matrix[0]))
    return spec, text


def choices_of(spec: Spec) -> tuple[Choices, ...]:
    """Return what may vary in each combination of each matrix of random live runs.

    Raises:
        BadInput: An option is wrong; the message names it.
    """
    _require_faults_to_fit(spec)
    return tuple(
        replace(choices, matrix=number, budget_s=spec.budget.seconds)
        for number, matrix in enumerate(spec.matrix)
        for choices in _choices(matrix)
    )


def _require_faults_to_fit(spec: Spec) -> None:
    limit_s = min(spec.budget.seconds or math.inf, spec.budget.task_seconds)
    for raw_options in raw_run_options(spec):
        if not (fault_time := raw_options.get("fault_time")):
            continue
        _, longest_s = parse_fault_time(fault_time)
        if longest_s >= limit_s:
            reason = f"{fault_time} does not fit into {limit_s:g} s; raise --budget or task_seconds"
            raise BadOption("--fault-time", reason)


def known_failures_of(spec: Spec) -> tuple[KnownFailure, ...]:
    """Read the campaign's known failures; raise ``BadInput`` if their file is wrong."""
    if not spec.known:
        return ()
    runs = [given for matrix in spec.matrix for given in combinations(matrix)]
    names = list(map(system_in, runs))
    workloads = [given["workload"] for given in runs if "workload" in given]
    faults = list[str]()
    for name, given in zip(names, runs, strict=True):
        system = with_settings(load_system(name), given.get("settings", {}))
        workloads += workloads_of(system)
        faults += fault_methods(system)
    return read_known_failures(Path(spec.known), names, workloads, faults)


def first_seed(spec: Spec, first_fresh_seed: int) -> int | None:
    """Return the ``--seed`` that generates the same runs again; ``None`` if the file lists all."""
    for matrix in spec.matrix:
        if _is_random(matrix) or isinstance(matrix.seeds, FreshSeeds):
            return _seeds(matrix.seeds, first_fresh_seed)[0]
    return None


def tasks_of(
    spec: Spec, first_fresh_seed: int, choices: Sequence[Choices] = (), batch: int = 0
) -> tuple[Task, ...]:
    """Return a batch of runs, those of each ``[[matrix]]`` in the order in which to make them.

    Within a table, every combination of options gets its first seed before any gets its second. So
    a campaign that runs out of time has tried as many combinations as possible.

    Args:
        first_fresh_seed: The first seed for a matrix that asks for fresh seeds, which differ from
            one campaign to the next.
        choices: The result of ``choices_of``.
        batch: The index of the batch.  Most campaigns have only the first; see ``BATCH_RUNS``.
    """
    tasks: list[Task] = []
    for number, matrix in enumerate(spec.matrix):
        size = _seeds_per_batch(matrix)
        seeds = _seeds(matrix.seeds, first_fresh_seed)[batch * size : (batch + 1) * size]
        if not seeds:
            continue
        if _is_random(matrix):
            runs = _random_tasks(number, seeds, choices)
        else:
            runs = _listed_tasks(matrix, seeds)
        tasks += (replace(task, matrix=number) for task in runs)

    if batch == 0:
        tasks += _startup_tasks(choices, first_fresh_seed)
    return tuple(replace(task, number=number) for number, task in enumerate(tasks))


def _startup_tasks(choices: Sequence[Choices], seed: int) -> Iterator[Task]:
    for index, own_choices in enumerate(choices):
        for sampled in startup_checks(own_choices):
            yield replace(sampled_task(choices, index, sampled, seed), is_startup_check=True)


def seeds_after(matrix: Matrix, batch: int) -> int:
    """Return how many seeds of ``matrix`` are left for the batches after this one."""
    return len(_seeds(matrix.seeds, 0)[(batch + 1) * _seeds_per_batch(matrix) :])


def _seeds_per_batch(matrix: Matrix) -> int:
    return math.ceil(BATCH_RUNS / _combination_count(matrix))


def _combination_count(matrix: Matrix) -> int:
    return math.prod(len(axis.values) for axis in _axes(matrix))


def combinations(matrix: Matrix) -> list[GivenOptions]:
    """Return the options of each combination, in order; raise ``BadInput`` if one is wrong."""
    raws = _raw_combinations(matrix)
    return [parse_options(with_defaults(raw) if matrix.is_live else raw) for raw in raws]


def _user_set_options(matrix: Matrix) -> list[GivenOptions]:
    """Return the ``combinations``, for ``refuse_ineffective``.

    A random matrix chooses its own faults and workload later.  So their defaults are left out here,
    or they could make an option look ineffective.
    """
    set_in_file = {axis.option.field for axis in _axes(matrix)}
    chosen_later = {"faults", "workload"} - set_in_file if _is_random(matrix) else set()
    return [
        {name: value for name, value in given.items() if name not in chosen_later}
        for given in combinations(matrix)
    ]


def raw_run_options(spec: Spec) -> Iterator[dict[str, Any]]:
    """Yield the options of each combination of each matrix, as the user typed them."""
    return (raw_options for matrix in spec.matrix for raw_options in _raw_combinations(matrix))


def _resolve_paths(matrix: Matrix, folder: Path) -> Matrix:
    """Put ``folder`` before each path in ``matrix`` that names a file there."""

    def resolve(text: str) -> str:
        file, colon, name = text.partition(":")
        path = os.path.normpath(folder / file)
        # A name without a dot, such as "etcd", is that of a bundled system or a stock workload.
        is_file = "." in file and os.path.isfile(path)  # noqa: PTH113  It never raises.
        return path + colon + name if is_file else text

    paths = {
        name: tuple(map(resolve, values))
        for option, name, values in _axes(matrix)
        if option.name in ("system", "workload", "schedule")
    }
    return replace(matrix, **paths)


def _is_live_only(name: str) -> bool:
    """Return whether only live runs can have this option of the command line."""
    # Another system stays an error: simulated runs would test the wrong one.
    if name == "system":
        return False
    return any(option.only_live for option in OPTIONS.values() if name in option.spellings)


def _with_options(matrix: Matrix, raw_options: Mapping[str, Any]) -> Matrix:
    """Put the options of the command line into ``matrix``."""
    changes: dict[str, Any] = dict.fromkeys(_fields_replaced_by(raw_options), None)
    changes.update(raw_options)
    # --seed 7 turns seeds = "1..4" into "7..10".
    if (seed := changes.pop("seed", None)) is not None and isinstance(matrix.seeds, str):
        changes["seeds"] = f"{seed}..{seed + len(parse_seeds(matrix.seeds)) - 1}"

    for option, name, values in _axes(matrix):
        if (value := raw_options.get(option.identifier)) is None:
            continue
        # A list of "NAME=VALUE" pairs counts as one value, so the file's pairs are ``values[0]``.
        if isinstance(value, list):
            value = _merged_pairs(pairs_in(values[0]), overrides=value)
        # The file may have used the plural spelling, a field of its own that must be cleared.
        changes |= {name: None, option.identifier: value}
    return replace(matrix, **changes)


def _fields_replaced_by(raw_options: Mapping[str, Any]) -> Iterator[str]:
    """Yield the fields of a matrix that would contradict these options."""
    if "faults" in raw_options or "schedule" in raw_options:
        yield from ("fault_pool", "faults", "schedule")
    if "schedule" in raw_options or "fault_time" in raw_options:
        yield "failover_time"  # It would pace the faults in another way.


def _merged_pairs(pairs: Iterable[str], *, overrides: list[str]) -> list[str]:
    overridden = set(map(setting_key, overrides))
    return [pair for pair in pairs if setting_key(pair) not in overridden] + overrides


def _raw_combinations(matrix: Matrix) -> Iterator[dict[str, Any]]:
    axes = {option.identifier: values for option, _, values in _axes(matrix)}
    return (dict(zip(axes, values, strict=True)) for values in product(*axes.values()))


def _is_random(matrix: Matrix) -> bool:
    return matrix.randomize and matrix.is_live


def _choices(matrix: Matrix) -> list[Choices]:
    if not _is_random(matrix):
        return []
    return [choices_for(fixed, matrix.fault_pool or ()) for fixed in _raw_combinations(matrix)]


class _Axis(NamedTuple):
    """An option that a matrix sets, its name as it is written in the file, and its values."""

    option: RunOption
    spelling: str
    values: tuple[Any, ...]


def _axes(matrix: Matrix) -> Iterator[_Axis]:
    for option in OPTIONS.values():
        for name in option.spellings:
            if (value := getattr(matrix, name, None)) is not None:
                yield _Axis(option, name, value if isinstance(value, tuple) else (value,))


def _listed_tasks(matrix: Matrix, seeds: range) -> Iterator[Task]:
    options = zip(_raw_combinations(matrix), combinations(matrix), strict=True)
    for seed, (fixed, given) in product(seeds, options):
        yield Task.of(
            seed,
            without_ineffective(given),
            live=matrix.is_live,
            fixed=fixed,
            explore=matrix.explore,
            is_extra=isinstance(matrix.seeds, FreshSeeds),
        )


def _random_tasks(matrix_index: int, seeds: range, choices: Sequence[Choices]) -> Iterator[Task]:
    samplers = {
        index: sample(own_choices, derive_rng(seeds[0], "campaign", str(index)))
        for index, own_choices in enumerate(choices)
        if own_choices.matrix == matrix_index
    }
    for seed, index in product(seeds, samplers):
        yield sampled_task(choices, index, next(samplers[index]), seed)


def sampled_task(
    choices: Sequence[Choices], index: int, sampled: dict[str, str], seed: int
) -> Task:
    """Return the live run that has these ``sampled`` values of ``choices[index]``."""
    given = parse_options(with_defaults(to_raw_options(choices[index].fixed, sampled)))
    return Task.of(
        seed,
        without_ineffective(given),
        matrix=choices[index].matrix,
        live=True,
        fixed=choices[index].fixed,
        choices_index=index,
        sampled=sampled,
        is_extra=True,
    )


def _seeds(seeds: str | FreshSeeds, first_fresh_seed: int) -> range:
    if isinstance(seeds, FreshSeeds):
        return range(first_fresh_seed, first_fresh_seed + seeds.fresh)
    return parse_seeds(seeds)


def _spec_errors(spec: Spec) -> Iterator[tuple[FieldPath, str]]:
    """Yield (field, message) for each error in ``spec``; run options are checked elsewhere."""
    yield from _top_level_errors(spec)
    yield from _budget_errors(spec.budget)

    total = 0
    for number, matrix in enumerate(spec.matrix):
        for problem in _seed_errors(matrix.seeds):
            yield ("matrix", number, "seeds"), problem
            return  # The runs cannot be counted.
        for field, problem in _matrix_errors(matrix):
            yield ("matrix", number, field), problem

        if (count := _combination_count(matrix)) > COMBINATIONS_MAX:
            problem = f"has {count:,} combinations of options, more than {COMBINATIONS_MAX:,}"
            yield ("matrix", number), problem
        total += len(_seeds(matrix.seeds, 0)) * count
        if total > TASKS_MAX:
            problem = f"brings the total to {total:,} runs, more than {TASKS_MAX:,}"
            yield ("matrix", number, "seeds"), problem


def _top_level_errors(spec: Spec) -> Iterator[tuple[FieldPath, str]]:
    if not _NAME.fullmatch(spec.name):
        yield ("name",), f"{spec.name!r} may contain only letters, digits, '_', '.' and '-'"
    if spec.canary not in ("", NO_CANARY) and spec.canary not in (bugs := planted_bugs()):
        yield ("canary",), unknown_bug_message(spec.canary, bugs)
    if spec.known and not os.path.isfile(spec.known):  # noqa: PTH113  It never raises.
        yield ("known",), f"the file {spec.known} does not exist; create it, even if it is empty"
    if not 0 <= spec.no_effect_percent < 100:
        yield ("no_effect_percent",), f"{spec.no_effect_percent:g} must be at least 0 and below 100"
    if not spec.matrix:
        yield ("matrix",), "is missing, so there is nothing to run"


def _budget_errors(budget: CampaignBudget) -> Iterator[tuple[FieldPath, str]]:
    for name in CampaignBudget.__struct_fields__:
        value = getattr(budget, name)
        minimum = 0 if name in {"shrink_seconds", "groups", "reruns"} else 1
        limit = LIMITS["budget" if name.endswith("seconds") else "runs"]
        if value is not None and value < minimum:
            yield ("budget", name), f"{value:g} is too small"
        elif value and (problem := limit.problem(value)):
            yield ("budget", name), problem


def _matrix_errors(matrix: Matrix) -> Iterator[tuple[str, str]]:
    """Yield (field, message) for each error in ``matrix``, apart from its seeds."""
    if not 0 < matrix.share < math.inf:
        yield "share", f"{matrix.share:g} must be a number above 0"

    # Any other matrix would ignore its pool, and test other faults than its file names.
    chooses_faults = _is_random(matrix) and not (matrix.faults or matrix.schedule)
    if matrix.fault_pool == ():
        yield "fault_pool", "is empty; name kinds of faults, or leave it out for all"
    if matrix.fault_pool and not chooses_faults:
        needs = 'world = "live" and randomize = true, and neither faults nor a schedule'
        yield "fault_pool", f"needs {needs}"

    for option, name, values in _axes(matrix):
        if name == option.plural and getattr(matrix, option.identifier) is not None:
            yield name, f"is the same option as {option.identifier}; give only one"
        if not values:
            yield name, "is empty, so there is nothing to run"


def _seed_errors(seeds: str | FreshSeeds) -> Iterator[str]:
    if isinstance(seeds, FreshSeeds):
        if seeds.fresh < 1:
            yield f"'fresh' must be at least 1, not {seeds.fresh}"
        elif seeds.fresh > TASKS_MAX:
            yield f"'fresh' must be at most {TASKS_MAX:,}, not {seeds.fresh}"
        return
    try:
        parse_seeds(seeds)
    except BadInput as error:
        yield str(error)


def check_task(task: Task) -> None:
    """Raise ``BadInput`` if an option of ``task`` is wrong; this also unpacks its images."""
    if isinstance(plan := task.plan(), LivePlan):
        unpack_and_check(plan)
