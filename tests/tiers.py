"""Sort tests into tiers by their markers, and keep the quick tier quick.

A test without one of ``OPT_IN_MARKERS`` is in the quick tier. CONTRIBUTING.md says which tier a new
test belongs to.
"""

from __future__ import annotations

import os
import re
from collections import Counter
from collections.abc import Generator, Iterable
from typing import Any, Final

import pytest

from hearsay.base import wall_clock

SLOW_TIERS: Final = ("deep", "full", "soak")
"""A test that has several of these markers is in the last of their tiers."""
OPT_IN_MARKERS: Final = frozenset({"browser", "deterministic", *SLOW_TIERS})
CPU_ALLOWANCE_S: Final = 0.5
"""The CPU time that a quick case may take, with its fixtures and the processes that it awaits.

Cases are meant to take under 0.2 s. The rest is a margin for slow machines, and for the imports
that the first case of a kind pays for.
"""
TIME_LIMITS_S: Final = {
    "quick": 300,
    "deep": 600,
    "browser": 600,
    "full": 1800,
    "deterministic": 1800,
    "soak": 4 * 3600,
}
"""A test of each tier fails if it takes this long, so that one which hangs is named.

The limits are guesses, and far above what any test needs.  Even a quick test may have to wait
minutes for the JIT functions, which are compiled once for all tests.
"""

_STARTED_S: Final = pytest.StashKey[float]()
_OVER_ALLOWANCE: Final = "over_cpu_allowance"


def deep_after(count: int, cases: Iterable[object]) -> list[object]:
    """Return ``cases`` as test parameters; all but the first ``count`` get ``pytest.mark.deep``."""
    return _marked_after(count, cases, pytest.mark.deep)


def full_after(count: int, cases: Iterable[object]) -> list[object]:
    """Return ``cases`` as test parameters; all but the first ``count`` get ``pytest.mark.full``."""
    return _marked_after(count, cases, pytest.mark.full)


def soak_after(count: int, cases: Iterable[object]) -> list[object]:
    """Return ``cases`` as test parameters; all but the first ``count`` get ``pytest.mark.soak``."""
    return _marked_after(count, cases, pytest.mark.soak)


def covering_sample(cases: Iterable[tuple[object, ...]], *, quick: bool = False) -> list[object]:
    """Return ``cases`` as test parameters: a sample in the tier ``full``, and the rest in ``soak``.

    The sample has each value of each parameter, and spreads them evenly: of the product of "abc"
    and "xy", it has ax, by and cx. With ``quick``, the sample is in the quick tier, and the rest in
    ``full``.
    """
    rows = [(case, list(enumerate(map(repr, case)))) for case in cases]
    uses = Counter[tuple[int, str]]()
    sample = []
    while useful := [row for row in rows if not all(uses[value] for value in row[1])]:
        case, values = min(useful, key=lambda row: sum(uses[value] for value in row[1]))
        sample.append(case)
        uses.update(values)
    rest = [case for case, _ in rows if case not in sample]
    if quick:
        return full_after(len(sample), [*sample, *rest])
    return [*full_after(0, sample), *soak_after(0, rest)]


def _marked_after(count: int, cases: Iterable[object], mark: pytest.MarkDecorator) -> list[object]:
    rows = (case if isinstance(case, tuple) else (case,) for case in cases)
    return [
        pytest.param(*row, marks=[mark] if position >= count else [])
        for position, row in enumerate(rows)
    ]


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--slow-cases",
        action="store_true",
        help="list the quick cases that take more CPU time than tests/tiers.py allows",
    )


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Deselect the tests with an opt-in marker that ``-m`` lacks; give the rest time limits."""
    named = set(re.findall(r"\w+", config.option.markexpr))
    deselected = [item for item in items if not _opt_in_markers(item) <= named]
    config.hook.pytest_deselected(items=deselected)
    items[:] = [item for item in items if _opt_in_markers(item) <= named]

    for item in items:
        limit_s = max(TIME_LIMITS_S[tier] for tier in ("quick", *_opt_in_markers(item)))
        if config.getoption("timeout") is None:  # The long searches set their own limit.
            item.add_marker(pytest.mark.timeout(limit_s))


@pytest.hookimpl(tryfirst=True)
def pytest_runtest_setup(item: pytest.Item) -> None:
    item.stash[_STARTED_S] = _cpu_seconds()


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item, call: pytest.CallInfo[None]
) -> Generator[None, Any, pytest.TestReport]:
    if call.when == "teardown" and not _opt_in_markers(item):
        marker = item.get_closest_marker("cpu_allowance")
        allowance_s = marker.args[0] if marker else CPU_ALLOWANCE_S
        if (used_s := _cpu_seconds() - item.stash[_STARTED_S]) > allowance_s:
            # A property reaches the terminal also from a worker of pytest-xdist.
            item.user_properties.append((_OVER_ALLOWANCE, f"{used_s:6.2f} s of {allowance_s} s"))
    report: pytest.TestReport = yield
    return report


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Name the quick cases that took too much CPU time. They pass, because machines differ."""
    lines = [
        f"{value}  {report.nodeid}"
        for reports in terminalreporter.stats.values()
        for report in reports
        for name, value in getattr(report, "user_properties", ())
        if name == _OVER_ALLOWANCE
    ]
    if lines and terminalreporter.config.getoption("--slow-cases"):
        terminalreporter.section("over their allowance of CPU time", yellow=True)
        for line in sorted(lines, reverse=True):
            terminalreporter.line(line)
        terminalreporter.line("Make these cases cheaper, or mark them with @pytest.mark.deep.")


def _opt_in_markers(item: pytest.Item) -> frozenset[str]:
    """Return the markers that ``-m`` must name to select ``item``; none if it is a quick test."""
    markers = OPT_IN_MARKERS.intersection(marker.name for marker in item.iter_markers())
    return markers.difference([tier for tier in SLOW_TIERS if tier in markers][:-1])


def _cpu_seconds() -> float:
    """Return the CPU time so far, less the one wait for the compiler that all cases share."""
    times = os.times()
    used_s = times.user + times.system + times.children_user + times.children_system
    return used_s - wall_clock._STOPWATCH.suspended_ns / 1e9
