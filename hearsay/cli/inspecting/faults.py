"""``hearsay list faults``: list the kinds of faults, and say which work on a system here."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import asdict, dataclass
from typing import Any, Final

from hearsay.base.errors import BadInput, EnvironmentFailure
from hearsay.base.exit_codes import ExitCode
from hearsay.base.names import NodeId
from hearsay.base.units import Nanos
from hearsay.cli.output.printing import print_json, print_text
from hearsay.cli.output.terminal import print_columns
from hearsay.nemesis.kinds.catalogue import Catalogue
from hearsay.nemesis.kinds.kinds import (
    SAMPLE_NODES,
    faults_of,
    is_usual_variant,
    unknown_kind_message,
    variants_of,
    without_variant,
)
from hearsay.nemesis.schedules.schedule import Schedule, heal_at
from hearsay.options.options import RunOptions
from hearsay.options.parsing import parse_options
from hearsay.planning.defaults import with_defaults
from hearsay.planning.faults import node_names
from hearsay.worlds.live.plan import require_environment, resolve

_DEFAULT_VARIANTS_NOTE: Final = (
    "If you name a kind without a variant, Hearsay chooses among the variants marked with a star."
)


@dataclass(frozen=True, slots=True, kw_only=True)
class _FaultInfo:
    """What a kind or variant does to one system on this machine; ``--json`` prints these fields.

    Attributes:
        in_all: True if ``--faults all`` includes it.
        means: The mechanisms by which it is injected.
        faults: The faults from which a run picks.
        why_not: Why it does not work, or which of its faults are missing and why; else "".
    """

    kind: str
    summary: str
    works: bool
    in_all: bool = False
    means: tuple[str, ...] = ()
    faults: tuple[str, ...] = ()
    why_not: str = ""


def show_faults(name: str | None, raw_options: Mapping[str, Any], *, as_json: bool) -> ExitCode:
    """Print all kinds of faults, or all about the kind ``name``, for a run with these options.

    Raises:
        BadInput: An option is wrong, or the system supports no kind of that name.
        EnvironmentFailure: This machine cannot make such a run at all.
    """
    options = RunOptions(seed=0, **parse_options(with_defaults(raw_options)))
    no_faults = Schedule(steps=(heal_at(Nanos(0)),))
    plan = resolve(options, no_faults)
    # Without any option, the user asks about the faults in general, and not about one system.
    is_for_a_run = any(value is not None for value in raw_options.values())
    nodes = node_names(options) if is_for_a_run else SAMPLE_NODES
    if is_for_a_run:  # No fault works where no run does.
        require_environment(plan)

    catalogue = plan.catalogue
    infos = _fault_infos(catalogue, nodes)
    if name is not None:
        if name not in infos:
            raise BadInput(unknown_kind_message(name, catalogue.supported(nodes)))
        if is_for_a_run and not infos[name].works:
            error = EnvironmentFailure if catalogue.forbids(name, nodes) else BadInput
            raise error(f"{name}: {infos[name].why_not}")

    if as_json:
        found = asdict(infos[name]) if name else list(map(asdict, infos.values()))
        print_json(found)
    elif name is not None:
        _print_details(infos[name], [infos[variant] for variant in variants_of(name)])
    elif is_for_a_run:
        _print_list([infos[kind] for kind in catalogue.distinct_kinds()])
    else:
        print_columns([(kind, _overview(infos[kind])) for kind in infos if ":" not in kind])
        print_text(f"\nName a variant as in kill:loop. {_DEFAULT_VARIANTS_NOTE}")
    return ExitCode.VALID


def _fault_infos(catalogue: Catalogue, nodes: Sequence[NodeId]) -> dict[str, _FaultInfo]:
    supported = catalogue.supported(nodes)
    default_kinds = catalogue.default_kinds(nodes)
    infos = {}
    for kind, entry in catalogue.kinds.items():
        if kind not in supported:
            reason = catalogue.explain_unsupported(kind, nodes)
            infos[kind] = _FaultInfo(kind=kind, summary=entry.summary, works=False, why_not=reason)
            continue
        # "kill" stands for its default variants.
        listed_as = without_variant(kind) if is_usual_variant(kind) else kind
        infos[kind] = _FaultInfo(
            kind=kind,
            summary=entry.summary,
            works=True,
            in_all=listed_as in default_kinds,
            means=tuple(dict.fromkeys(map(catalogue.mechanism, faults_of(supported[kind])))),
            faults=tuple(template.describe() for template in supported[kind]),
            why_not="; ".join(
                f"leaves out {some}" for some in catalogue.describe_missing(kind, nodes)
            ),
        )
    return infos


def _print_list(infos: Sequence[_FaultInfo]) -> None:
    """Print the kinds that work, under their mechanisms; then the others, by the reason."""
    working, unsupported = defaultdict(list), defaultdict(list)
    for info in infos:
        if info.works:
            working[_describe_mechanism(info)].append(info)
        else:
            unsupported[info.why_not].append(info.kind)

    width = max(len(info.kind) for info in infos)
    parts = []
    for mechanism, group in working.items():
        lines = [f"{mechanism}:"]
        for info in group:
            remark = f" ({info.why_not})" if info.why_not else ""
            lines.append(f"  {info.kind:{width}}  {info.summary}{remark}")
        parts.append("\n".join(lines))
    if unsupported:
        rows = (f"  {', '.join(names)}:\n      {reason}" for reason, names in unsupported.items())
        parts.append("\n".join(("Faults that are not available:", *rows)))
    print_text("\n\n".join(parts))


def _overview(info: _FaultInfo) -> str:
    variants = ", ".join(_starred(name).partition(":")[2] for name in variants_of(info.kind))
    return f"{info.summary} ({variants})" if variants else info.summary


def _starred(variant: str) -> str:
    return variant + ("*" if is_usual_variant(variant) else "")


def _print_details(info: _FaultInfo, variants: Sequence[_FaultInfo]) -> None:
    print_text(f"{info.kind}: {info.summary}.")
    mechanism = _describe_mechanism(info) if info.works else ""
    print_text("; ".join(filter(None, (mechanism, info.why_not))) + ".")
    if info.works:
        print_text(f"\nA run with --faults {info.kind} picks from these faults:\n")
    for fault in info.faults:
        print_text(f"  {fault}")
    if variants:
        print_text(f"\n{_DEFAULT_VARIANTS_NOTE}\n")
        print_columns([(_starred(variant.kind), variant.summary) for variant in variants])


def _describe_mechanism(info: _FaultInfo) -> str:
    remark = "" if info.in_all else " (not in --faults all)"
    return f"Faults injected by {' and '.join(info.means)}{remark}"
