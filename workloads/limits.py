"""The options that set limits on the metrics of a run: ``--option msgs-per-op-max=30``.

A *metric* is a number that a run measures, such as the messages per operation. Each has an option
that sets its maximum. Only availability, the share of calls that succeed, has a minimum instead.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Final

from hearsay.checker.metrics.metrics import AVAILABILITY, MSGS_PER_OP, MetricLimit
from hearsay.workloads.base import Workload
from hearsay.workloads.errors import BadSetting
from hearsay.workloads.options import NUMBER_MAX, Option, Setting

_COMMON_METRICS: Final = {
    MSGS_PER_OP: "messages between servers per operation, if the system records its messages"
}


class _FractionOption(Option):
    """An option whose value is a fraction, or "total" for 1."""

    @property
    def range(self) -> str:
        return "0 to 1, or total"

    def parse(self, setting: Setting) -> float:
        with suppress(ValueError):
            fraction = 1.0 if setting == "total" else float(setting)
            if 0 <= fraction <= 1:
                return fraction
        raise BadSetting(self.name, f"{str(setting)!r} is neither total nor a number from 0 to 1")


_AVAILABILITY: Final = _FractionOption(
    attribute=AVAILABILITY,
    kind=float,
    description="smallest share of all calls that must succeed; failed and unanswered calls count"
    " against it",
    default="none",
)


def limit_options(workload: Workload | None) -> tuple[Option, ...]:
    """Return the option of each metric of a workload; for ``None``, of those that any run has."""
    return tuple(option for _, option in _options(workload))


def limits_of(
    workload: Workload | None, settings: Mapping[str, Setting]
) -> tuple[MetricLimit, ...]:
    """Return the limits that ``settings`` set.  Raises BadSetting if one is out of range."""
    return tuple(
        MetricLimit(
            option=option.name,
            metric=metric,
            bound=option.parse(settings[option.name]),
            is_minimum=option is _AVAILABILITY,
        )
        for metric, option in _options(workload)
        if option.name in settings
    )


def _options(workload: Workload | None) -> Iterator[tuple[str, Option]]:
    own_metrics = {} if workload is None else workload.measures
    for metric, description in {**own_metrics, **_COMMON_METRICS}.items():
        option = Option(
            attribute=f"{metric.removesuffix('-max')}-max",
            kind=float,
            description=f"limit on {description}",
            default="none",
            bounds=(0, NUMBER_MAX),
        )
        yield metric, option
    yield AVAILABILITY, _AVAILABILITY
