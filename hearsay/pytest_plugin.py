"""A pytest plugin: fixtures that test a cluster under faults, or check a history.

::

    import pytest
    from hearsay import System

    class Store(System): ...        # how to start a node, and how to connect a client to it

    store = Store()

    @pytest.mark.hearsay(system=store, faults="partition", time=10)
    def test_under_partitions_this_client_is_linearizable(hearsay_live):
        hearsay_live()

A test fails if its run is invalid or inconclusive.  The report of the test then shows the
evidence, and the run stays in the store (``--hearsay-store``) for ``hearsay show latest-failed``.
"""

from __future__ import annotations

from collections.abc import Generator
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import pytest

if TYPE_CHECKING:
    from hearsay.testing import CheckedHistory, LiveRuns, SimulatedRuns

STORE: Final = "runs"
MARKER: Final = "hearsay"
EXPLANATIONS: Final = pytest.StashKey[list[str]]()


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.getgroup("hearsay").addoption(
        "--hearsay-store",
        metavar="DIR",
        default=STORE,
        help="directory in which failed runs are kept (default: %(default)s, in pytest's rootdir)",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "hearsay(**options): options of this test's runs, as 'hearsay run --help' lists them"
        " (at_once for --at-once); system=... takes your own hearsay.System",
    )


@pytest.fixture
def hearsay_live(request: pytest.FixtureRequest, tmp_path: Path) -> LiveRuns:
    """Return a function that runs a live cluster and fails the test unless the run is valid.

    The arguments of ``hearsay_live(...)`` are options of ``hearsay run`` and override those of the
    marker.  ``hearsay_live.judge(...)`` does the same, but returns the run whatever its verdict.
    """
    from hearsay.testing import LiveRuns  # noqa: PLC0415  Few sessions need it.

    scratch = tmp_path / "hearsay"
    return LiveRuns(
        _options(request), _store(request), scratch, _explanations(request), request.module
    )


@pytest.fixture
def hearsay_simulated(request: pytest.FixtureRequest) -> SimulatedRuns:
    """Return a function that simulates a run and fails the test unless the run is valid.

    It simulates the built-in cluster, and is called like ``hearsay_live``.  Options that are not
    given are drawn from the seed.
    """
    from hearsay.testing import SimulatedRuns  # noqa: PLC0415  Few sessions need it.

    return SimulatedRuns(_options(request), _store(request), _explanations(request))


@pytest.fixture
def hearsay_check(request: pytest.FixtureRequest) -> CheckedHistory:
    """Return a function that checks a history; the test fails unless the history is valid.

    It takes a file in any format that ``hearsay check`` reads, or a sequence of operations, and the
    name of the ``model`` or ``workload`` by which to judge them.
    """
    from hearsay.testing import CheckedHistory  # noqa: PLC0415  Few sessions need it.

    return CheckedHistory(_explanations(request))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(
    item: pytest.Item,
) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Add the explanations of runs that are not valid to the report of a failed test."""
    report = yield
    if report.when == "call" and report.failed:
        for text in item.stash.get(EXPLANATIONS, []):
            report.sections.append(("hearsay", text))
    return report


def _options(request: pytest.FixtureRequest) -> dict[str, Any]:
    """Merge the options of a test's markers; a function's marker overrides its class's or module's.

    Raises:
        pytest.UsageError: A marker has an argument without a name.
    """
    options: dict[str, Any] = {}
    for marker in request.node.iter_markers(MARKER):
        if marker.args:
            raise pytest.UsageError(
                f"@pytest.mark.{MARKER}: give options by name, not by position: {marker.args!r}"
            )
        options = {**marker.kwargs, **options}
    return options


def _store(request: pytest.FixtureRequest) -> Path:
    chosen = Path(request.config.getoption("--hearsay-store"))
    return request.config.rootpath / chosen


def _explanations(request: pytest.FixtureRequest) -> list[str]:
    explanations: list[str] = request.node.stash.setdefault(EXPLANATIONS, [])
    return explanations
