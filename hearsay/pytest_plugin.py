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
evidence, and the run stays in the store (``--hearsay-store``) for ``hearsay check --verbose``.
A test whose marker has options also fails if it makes no run with them.  A run without a
``seed`` gets a new one each time, unless ``--hearsay-seed`` is given.
"""

from __future__ import annotations

import os
import re
import sys
from collections.abc import Callable, Generator
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any, Final

import pytest

import hearsay
from hearsay.base.wall_clock import fresh_seed

if TYPE_CHECKING:
    from hearsay import Result, RunResult

DEFAULT_STORE: Final = "runs"
MARKER: Final = "hearsay"
DEFAULT_TIME_S: Final = 10.0

_HAS_RUN: Final = pytest.StashKey[bool]()
_SEED: Final = pytest.StashKey[int]()


class NotValid(AssertionError):
    """Raised when a run or history that must be valid is invalid or inconclusive."""


@dataclass(frozen=True, slots=True)
class AssertValid:
    """A function that calls ``judge``, and raises ``NotValid`` unless the verdict is valid."""

    judge: Callable[..., Result]

    def __call__(self, *arguments: Any, **options: Any) -> Result:
        __tracebackhide__ = True
        verdict = self.judge(*arguments, **options)
        if not verdict:
            raise NotValid(str(verdict))
        return verdict


def pytest_addoption(parser: pytest.Parser) -> None:
    group = parser.getgroup("hearsay")
    group.addoption(
        "--hearsay-seed",
        metavar="N",
        type=int,
        help="seed of the runs whose test gives none (default: a new one for each test)",
    )
    group.addoption(
        "--hearsay-store",
        metavar="DIR",
        default=DEFAULT_STORE,
        help="directory in which failed runs are kept (default: %(default)s, in pytest's rootdir)",
    )


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line(
        "markers",
        "hearsay(**options): options of this test's runs, as 'hearsay run --help' lists them"
        " (at_once for --at-once); system=... takes your own hearsay.System",
    )
    # Checking a history freezes all live objects (``suspend_gc``).  If the first test of Hypothesis
    # comes afterwards, Hypothesis cannot see what refers to its own generator, and warns.
    config.addinivalue_line(
        "filterwarnings", "ignore:It looks like `register_random`::hypothesis.internal.entropy"
    )


def pytest_ignore_collect(collection_path: Path) -> bool | None:
    """Leave out stored runs and campaigns unless they are named: their tests are meant to fail."""
    for names in (("run.json", "journal.jsonl"), ("campaign.json", "records.jsonl")):
        if all(os.path.isfile(collection_path / name) for name in names):  # noqa: PTH113  It never raises.
            return True
    return None  # False would keep other plugins from ignoring the path.


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item: pytest.Item) -> Generator[None]:
    """Add the evidence to a failed ``assert verdict``; fail a marked test that made no run."""
    try:
        yield
    except AssertionError as error:
        for verdict in _results_in_assertion(error):
            error.add_note(str(verdict))
        raise

    has_options = any(marker.args or marker.kwargs for marker in item.iter_markers(MARKER))
    if has_options and _HAS_RUN not in item.stash:
        pytest.fail(
            f"@pytest.mark.{MARKER} only gives options, and this test made no run with them;"
            " take the fixture hearsay_live as an argument, and call it: hearsay_live()",
            pytrace=False,
        )


@pytest.fixture
def hearsay_live(request: pytest.FixtureRequest, tmp_path: Path) -> AssertValid:
    """Return ``hearsay.run``, made to fail the test unless the run is valid.

    The arguments of ``hearsay_live(...)`` override the options of the marker.
    ``hearsay_live.judge(...)`` does the same, but returns the run whatever its verdict.
    """
    from hearsay.store.store import RunStore

    defaults = {"time": DEFAULT_TIME_S, "store": tmp_path / "hearsay", **_marker_options(request)}

    def run_live(*system: Any, **options: Any) -> RunResult:
        run = hearsay.run(*system, **_begin_run(request, {**defaults, **options}))
        if run or run.directory is None:
            return run
        kept = RunStore(_store(request)).adopt(run.directory)
        return replace(run, directory=kept, report=run.report and kept.report)

    return AssertValid(run_live)


@pytest.fixture
def hearsay_simulated(request: pytest.FixtureRequest) -> AssertValid:
    """Return a function that simulates a run and fails the test unless the run is valid.

    It simulates the built-in cluster, and is called like ``hearsay_live``.  Options that are not
    given are chosen by the seed.
    """
    defaults = {"simulated": True, "store": _store(request), **_marker_options(request)}

    def run_simulated(**options: Any) -> RunResult:
        return hearsay.run(**_begin_run(request, {**defaults, **options}))

    return AssertValid(run_simulated)


@pytest.fixture
def hearsay_check() -> AssertValid:
    """Return ``hearsay.check``, made to fail the test unless the history is valid."""
    return AssertValid(hearsay.check)


def _results_in_assertion(error: AssertionError) -> list[Result]:
    """Return the verdicts, other than valid ones, that the failed ``assert`` statement has used.

    pytest itself would cut their text short and put it on one line, and it has a hook only for
    comparisons.  But it keeps the value of each subexpression in a variable named "@py_assert...".
    """
    # Tests that do not use Hearsay must not pay for importing it.
    if isinstance(error, NotValid) or "hearsay.report.result" not in sys.modules:
        return []

    entry = pytest.ExceptionInfo.from_exception(error).traceback[-1]
    identifiers = re.findall(r"\w+", str(entry.statement)) if entry.frame.code.fullsource else []
    used = (
        value
        for name, value in entry.locals.items()
        if name in identifiers or name.startswith("@py_")
    )
    return list(
        dict.fromkeys(value for value in used if isinstance(value, hearsay.Result) and not value)
    )


def _begin_run(request: pytest.FixtureRequest, options: dict[str, Any]) -> dict[str, Any]:
    """Note that the test makes a run; return ``options``, with the test's seed if they have none.

    The seed is chosen only now, since all workers of xdist must collect the same tests.
    """
    test = request.node
    test.stash[_HAS_RUN] = True
    if options.get("seed") is not None:
        return options
    if _SEED not in test.stash:
        given = request.config.getoption("--hearsay-seed")
        seed = test.stash[_SEED] = fresh_seed() if given is None else given
        test.add_report_section("call", "seed", f"repeat this test with --hearsay-seed={seed}")
    return {**options, "seed": test.stash[_SEED]}


def _marker_options(request: pytest.FixtureRequest) -> dict[str, Any]:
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
