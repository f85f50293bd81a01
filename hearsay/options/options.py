"""All options of a run, each declared once as a field of ``RunOptions``.

The table ``OPTIONS`` is derived from those fields. It serves the command line, campaign files, the
pytest marker, ``run.json``, the HTML pages, and the command that repeats a run.
"""

from __future__ import annotations

import random
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Annotated, Any, Final, TypeAlias, get_args, get_type_hints

from msgspec import NODEFAULT, Struct, structs

from hearsay.base.seeds import derive_rng
from hearsay.base.shell_words import join_words
from hearsay.options.ineffective import without_ineffective
from hearsay.options.option_types import (
    ASSIGNMENT_DICT,
    ASSIGNMENT_TEXTS,
    CLIENT_COUNT,
    DAY_S,
    FAULT_LIST,
    MILLISECONDS,
    NODES_MAX,
    SECONDS,
    AllowedRange,
    OptionParser,
    convert_value,
)
from hearsay.options.system_table import BUILT_IN
from hearsay.workloads.aliases import WORKLOAD_ALIASES

DEFAULT_FAULTS: Final = ("partition", "kill", "pause")

DEFAULT_STORE: Final = Path("runs")

DURATION: Final = "DURATION"
"""The metavar of options that take "30s" or "5m"."""

# The headings under which ``--help`` lists options.
SYSTEM: Final = "The system"
CLIENTS: Final = "Clients"
FAULTS: Final = "Faults"
CHECKING: Final = "Checking"
RUN: Final = "The run"
ONLY_BUILT_IN: Final = "Only for the built-in cluster"

GivenOptions: TypeAlias = Mapping[str, Any]
"""The options that the user has set explicitly, keyed by field name of ``RunOptions``.

For a missing option, a live run uses the default, and a simulated run derives one from its seed.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class RunOption:
    """The declaration of an option: its name, its description, and the values that it takes.

    Attributes:
        help: One sentence for ``--help``.
        group: The heading under which ``--help`` lists it.
        name: Its name on the command line, if that is not the name of the field.  ``--at-once`` is
            ``at_once`` in Python and TOML.
        plural: Another spelling for a list of values: ``workloads = ["register", "set"]``.
        unit: Printed after the value in HTML pages.
        metavar: Stands for the value in ``--help``; by default the name does.
        only_live: True if simulated runs lack the option.
        parser: Converts what users give; without one, they must give the type of the field.
        allowed: The range of a number.
        field, type, default: The name, type and default of its field in ``RunOptions``.
    """

    help: str
    group: str = RUN
    name: str = ""
    plural: str = ""
    unit: str = ""
    metavar: str | None = None
    only_live: bool = False
    parser: OptionParser | None = None
    allowed: AllowedRange | None = None
    field: str = ""
    type: Any = None
    default: Any = None

    @property
    def identifier(self) -> str:
        """Return the option's name as written in Python and TOML, with underscores."""
        return self.name.replace("-", "_")

    @property
    def spellings(self) -> tuple[str, ...]:
        """Return every name accepted in Python and TOML: ``identifier``, and ``plural`` if any."""
        return (self.identifier, self.plural) if self.plural else (self.identifier,)

    @property
    def input_type(self) -> Any:
        """Return the type in which users give the option, such as ``str`` for a list of faults."""
        return self.type if self.parser is None else self.parser.input_type

    def parse(self, value: object, others: GivenOptions) -> Any:
        """Convert a value that the user gave beside ``others``; raise ``BadInput`` if wrong."""
        if self.parser is None:
            return convert_value(f"--{self.name}", value, self.type)
        return self.parser.parse(f"--{self.name}", value, others)

    def format_value(self, value: Any) -> str:
        """Return ``value`` as people would type it."""
        match value:
            case dict():
                return ", ".join(f"{name}={setting}" for name, setting in value.items())
            case tuple():
                return ",".join(value) or "none"
            case float():
                return repr(value).removesuffix(
                    ".0"
                )  # A command that repeats a run must not round.
            case _:
                return str(value)


class RunOptions(Struct, frozen=True, kw_only=True):
    """The options of a run.  They fix its calls and faults, and a deterministic run's timing."""

    workload: Annotated[
        str,
        RunOption(
            help="Workload that clients run: a name ('hearsay list workloads' lists them), or your "
            "own as FILE.py:NAME.",
            plural="workloads",
            group=CLIENTS,
        ),
    ] = "register"
    workload_place: str | None = None
    """Where the user's code defines the workload (see ``workload_file``); ``None`` for stock."""
    workload_alias: str | None = None
    """Another tool's name by which the user asked for the workload, such as "g-counter"."""
    system: Annotated[
        str,
        RunOption(
            help="System to test: your own, as FILE.py, FILE.py:NAME or MODULE:NAME; or one that "
            "comes with Hearsay ('hearsay list systems' lists them).",
            only_live=True,
            group=SYSTEM,
        ),
    ] = BUILT_IN
    settings: Annotated[
        dict[str, str],
        RunOption(
            help="Set an option of the system. Can be given several times.",
            name="set",
            metavar="NAME=VALUE",
            only_live=True,
            group=SYSTEM,
            parser=ASSIGNMENT_DICT,
        ),
    ] = {}
    network: Annotated[
        str | None,
        RunOption(
            help="How nodes reach each other: through TCP proxies (proxies), or each with its own"
            " IP address and host name (hosts).  [default: as in your system file, or"
            " proxies]",
            only_live=True,
            group=SYSTEM,
            metavar="KIND",
        ),
    ] = None
    consistency_model: Annotated[
        str | None,
        RunOption(
            help="Guarantee to check. For single objects: linearizable, sequential, regular, safe"
            " or monotonic-reads. For transactions: an isolation level, such as"
            " snapshot-isolation.  [default: as in your system file, or the strictest]",
            only_live=True,
            group=CHECKING,
            metavar="MODEL",
        ),
    ] = None
    nodes: Annotated[
        int,
        RunOption(
            help="Number of nodes, 1 to 50.",
            group=SYSTEM,
            metavar="N",
            allowed=AllowedRange(1, NODES_MAX),
        ),
    ] = 3
    faults: Annotated[
        tuple[str, ...],
        RunOption(
            help="Faults to inject, such as kill,partition:halves; or all, or none. 'hearsay list"
            " faults' lists them.",
            metavar="KIND,...",
            group=FAULTS,
            parser=FAULT_LIST,
        ),
    ] = DEFAULT_FAULTS
    at_once: Annotated[
        int | None,
        RunOption(
            help="Largest number of faults at the same time. [default: 1, or 3 with --faults all]",
            group=FAULTS,
            metavar="N",
            allowed=AllowedRange(1, 9),
        ),
    ] = None
    at_events: Annotated[
        bool,
        RunOption(
            help="Inject half of the faults right after an event, such as an election, a"
            " restart, a write to a file or a line in a log.",
            group=FAULTS,
        ),
    ] = False
    at_leader: Annotated[
        bool,
        RunOption(
            help="Force one change of the leader after another, with short faults.",
            group=FAULTS,
            only_live=True,
        ),
    ] = False
    fault_time: Annotated[
        str | None,
        RunOption(
            help="Fix how long each fault lasts: 3s, or 2s..5s.  [default: until the system has "
            "reacted]",
            metavar="TIMES",
            only_live=True,
            group=FAULTS,
        ),
    ] = None
    failover_time_s: Annotated[
        float | None,
        RunOption(
            help="How long a failover usually takes at most. Less than the default shortens all"
            " faults; more gives the standby of a pair longer to take over. A majority always"
            " gets System.stall_max_s.  [default: 12s; a campaign measures it]",
            name="failover-time",
            unit=" s",
            metavar=DURATION,
            only_live=True,
            group=FAULTS,
            parser=SECONDS,
            allowed=AllowedRange(0, DAY_S, " seconds", exclusive_min=True),
        ),
    ] = None
    schedule: Annotated[
        str | None,
        RunOption(
            help="Inject the faults in this file: TOML (see 'hearsay docs faults'), or a run's "
            "schedule.json.",
            metavar="FILE",
            group=FAULTS,
        ),
    ] = None
    time_s: Annotated[
        float,
        RunOption(
            help="How long clients make calls and faults are injected.",
            name="time",
            unit=" s",
            metavar=DURATION,
            parser=SECONDS,
            allowed=AllowedRange(0, 7 * DAY_S, " seconds", exclusive_min=True),
        ),
    ] = 30.0
    concurrency: Annotated[
        int,
        RunOption(
            help="Number of concurrent clients, or a number per node such as 2n. By default,"
            " every node gets at least one.",
            metavar="N[n]",
            group=CLIENTS,
            parser=CLIENT_COUNT,
            allowed=AllowedRange(1, 1_000),
        ),
    ] = 10
    overload: Annotated[
        bool,
        RunOption(
            help="Declare that there may be more clients than the nodes accept, so that they are"
            " not blamed for refusing some. Campaigns set this when they add clients.",
            group=CLIENTS,
            only_live=True,
        ),
    ] = False
    rate_hz: Annotated[
        float,
        RunOption(
            help="Total number of calls per second, from all clients.",
            name="rate",
            unit=" operations a second",
            group=CLIENTS,
            metavar="N",
            allowed=AllowedRange(0, 1_000_000, " operations a second", exclusive_min=True),
        ),
    ] = 100.0
    operation_timeout_ms: Annotated[
        int,
        RunOption(
            help="How long a client waits for an answer, with a unit.",
            name="timeout",
            unit=" ms",
            group=CLIENTS,
            metavar=DURATION,
            parser=MILLISECONDS,
            allowed=AllowedRange(1, DAY_S * 1_000, " ms"),
        ),
    ] = 1000
    reads: Annotated[
        str,
        RunOption(
            help="Kind of reads: linearizable, lease, local (which may be stale), or mixed"
            " (linearizable, with extra lease reads that are not checked).",
            group=ONLY_BUILT_IN,
            metavar="KIND",
        ),
    ] = "linearizable"
    workload_options: Annotated[
        dict[str, int | str],
        RunOption(
            help="Set an option of the workload or of its clients ('hearsay list workloads NAME' "
            "lists them). Can be given several times.",
            name="option",
            plural="options",
            metavar="NAME=VALUE",
            group=CLIENTS,
            parser=ASSIGNMENT_TEXTS,
        ),
    ] = {}
    bug: Annotated[
        str | None,
        RunOption(
            help="Run nodes with this deliberate bug; 'list' shows all.",
            plural="bugs",
            group=ONLY_BUILT_IN,
        ),
    ] = None
    seed: Annotated[
        int, RunOption(help="Seed of every random choice. [default: a new one]", metavar="N")
    ]
    deterministic: Annotated[
        bool,
        RunOption(
            help="Run the system in virtual time, so that the run can be replayed exactly. Run"
            " 'hearsay kernel' once before.",
            only_live=True,
        ),
    ] = False
    machine: Annotated[
        dict[str, str],
        RunOption(
            help="Set the seed, the speed or the memory of a deterministic run's machine;"
            " 'hearsay docs deterministic' lists the names. Can be given several times.",
            metavar="NAME=VALUE",
            only_live=True,
            parser=ASSIGNMENT_DICT,
        ),
    ] = {}
    inspector: str = ""
    """The ``System.inspector`` of the system, so that the run can be checked again without it."""
    stall_max_s: float | None = None
    """The ``System.stall_max_s`` of the system, or its default, for the same reason."""
    tolerates_partial_partitions: bool = False
    """The ``System.tolerates_partial_partitions`` of the system, for the same reason."""
    locks_end_with_holder: bool = False
    """The ``System.locks_end_with_holder`` of the system, for the same reason."""
    automatic_failover: bool = True
    """The ``System.automatic_failover`` of the system, for the same reason."""
    role_sizes: tuple[int, ...] = ()
    """The numbers in ``System.roles``, for the same reason."""
    versions: tuple[str, ...] = ()
    """The ``System.versions`` of the system, for the same reason."""
    images: dict[str, str] = {}
    """The digest of each of ``System.images``; a repetition of the run must have the same."""
    branches: dict[int, int] = {}
    """Maps a time (ns) of the journal to a new seed for all random choices from then on.

    Before the earliest of these times, the run is identical to one without branches.
    """
    faults_until_ns: int | None = None
    """The time of the branch after which no new fault begins; ``None`` if there is no such branch.

    ``hearsay bisect`` sets it in some of the variations that it makes of a failed run.
    """

    def with_branch(self, at_ns: int, seed: int) -> RunOptions:
        """Return the options of a run that equals this one until ``at_ns``, and is reseeded."""
        earlier = {time: other for time, other in self.branches.items() if time < at_ns}
        return structs.replace(self, branches={**earlier, at_ns: seed})

    def rng(self, *path: str) -> random.Random:
        """Return the independent random generator named by ``path``, such as ("workload",)."""
        return derive_rng(self.seed, *path)

    def command(self, explicit: Collection[str] = ()) -> str:
        """Return the ``hearsay run`` command for these options, omitting default values.

        The options whose names are in ``explicit`` stand there whatever their values are.
        """
        chosen = ((option, getattr(self, option.field)) for option in OPTIONS.values())
        given = {
            option.field: value
            for option, value in chosen
            if value != option.default or option.name in explicit
        }
        if "system" in given:  # A system may have other defaults than Hearsay.
            given |= {"workload": self.workload, "nodes": self.nodes}
        given |= {"workload_place": self.workload_place, "workload_alias": self.workload_alias}
        return join_words(("hearsay", "run", *as_arguments(given)))


def _declared_options() -> Iterator[RunOption]:
    hints = get_type_hints(RunOptions, include_extras=True)
    for field in structs.fields(RunOptions):
        for option in getattr(hints[field.name], "__metadata__", ()):
            yield replace(
                option,
                field=field.name,
                name=option.name or field.name.replace("_", "-"),
                type=get_args(hints[field.name])[0],
                default=None if field.default is NODEFAULT else field.default,
            )


OPTIONS: Final[Mapping[str, RunOption]] = {option.name: option for option in _declared_options()}
"""All options by name, in the order in which ``--help`` lists them."""


def option_strings(given: GivenOptions) -> Iterator[tuple[RunOption, str]]:
    """Yield the options that are set and have an effect, each with its value as it is typed."""
    given = without_ineffective(given)
    import_path = given.get("workload_place")
    # A user's workload is named by its import path. But a path that ends in "]" has the form
    # "SYSTEM.workloads[NAME]", and a system finds such a workload by its plain name.
    if import_path is not None and not import_path.endswith("]"):
        given = {**given, "workload": import_path}
    # An alias implies some options of the workload, so those are left out.
    alias = given.get("workload_alias") or ""
    if alias in WORKLOAD_ALIASES:
        preset = WORKLOAD_ALIASES[alias].settings
        all_set = given.get("workload_options", {})
        others = {name: value for name, value in all_set.items() if preset.get(name) != value}
        given = {**given, "workload": alias, "workload_options": others}

    for option in OPTIONS.values():
        match given.get(option.field):
            case None | False:
                pass
            case dict() as settings:
                for name, setting in settings.items():
                    yield option, f"{name}={setting}"
            case value:
                suffix = "ms" if option.parser is MILLISECONDS else ""
                yield option, option.format_value(value) + suffix


def as_arguments(given: GivenOptions) -> Iterator[str]:
    """Yield the command-line arguments that set these options."""
    for option, value in option_strings(given):
        yield f"--{option.name}"
        if option.type is not bool:
            yield value


def format_options(options: RunOptions) -> dict[str, str]:
    """Return the options for display on HTML pages, as a map from name to value with unit."""
    values = ((option, getattr(options, option.field)) for option in OPTIONS.values())
    return {
        option.name: option.format_value(value) + option.unit
        for option, value in values
        if value is not None and value is not False and value != {}  # 0 is shown, as for a seed.
    }
