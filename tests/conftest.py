"""Set how thorough tests are: ``HYPOTHESIS_PROFILE`` or ``--hypothesis-profile``.

``quick``, the default, always tries the same examples. ``deep`` and ``nightly``, which
``nox -s stress`` uses, try more, and new ones each time; ``--hypothesis-seed`` repeats a search.

Tests whose thoroughness can be raised have the marker ``hypothesis``. Hypothesis adds it to its own
tests, and this file adds it to tests that use the fixture ``histories`` or ``depth``.
"""

from __future__ import annotations

import os
import shlex
from collections.abc import Iterator
from pathlib import Path

import pytest
from hypothesis import Phase, settings

from hearsay.base.garbage_collection import relax_gc
from hearsay.base.web_proxy import exempt_loopback
from tests.golden_files import GoldenFiles
from tests.thresholds import SIDES, force_thresholds

EXAMPLES = 8
"""The number of examples that the default profile tries."""

settings.register_profile("quick", deadline=None, derandomize=True, max_examples=EXAMPLES)
for name, examples in (("deep", 10 * EXAMPLES), ("nightly", 3_000)):
    # In CI, a profile would otherwise inherit derandomize=True, which even overrides a seed.
    settings.register_profile(
        name, deadline=None, derandomize=False, print_blob=True, max_examples=examples
    )
# A test of a deliberate mistake need only fail, and not find its smallest example.
settings.register_profile(
    "mutation", settings.get_profile("quick"), phases=(Phase.explicit, Phase.generate)
)
settings.load_profile(os.environ.get("HYPOTHESIS_PROFILE", "quick"))

# What commands print must not depend on the terminal in which the tests were started.
os.environ["TERM"] = "xterm"
for _name in ("COLUMNS", "LINES", "FORCE_COLOR", "NO_COLOR", "TTY_COMPATIBLE", "TTY_INTERACTIVE"):
    os.environ.pop(_name, None)
    os.unsetenv(_name)  # readline sets the first two behind the back of ``os.environ``.
# Child processes get no PYTHON* setting of this machine, since it could hide a bug.
for _name in [name for name in os.environ if name.startswith("PYTHON")]:
    del os.environ[_name]
# Or the tests of --network hosts could not run in a worker that has used gRPC before.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
# What campaigns do must not depend on the changes in this checkout.
os.environ["HEARSAY_BASE"] = "none"
# Many tests talk to servers of their own, outside any run.
exempt_loopback()
relax_gc()

pytest_plugins = ("tests.skips", "tests.tiers")


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption(
        "--rewrite",
        action="store_true",
        help="store what tests make in the files they compare it with; then read 'git diff'",
    )
    parser.addoption(
        "--thresholds",
        choices=SIDES,
        help="force every size at which readers and checkers change their method low, or high",
    )
    parser.addoption(
        "--histories",
        type=int,
        default=25,
        help="how many random histories of each model the checkers are compared on",
    )


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Do not even import the browser's tests unasked: Playwright may not be installed."""
    is_deselected = "browser" not in config.option.markexpr
    return (is_deselected and collection_path.name.endswith("_in_browser.py")) or None


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if {"histories", "depth"} & set(getattr(item, "fixturenames", ())):
            item.add_marker("hypothesis")
        if "golden" in getattr(item, "fixturenames", ()):
            item.add_marker("golden")


def pytest_collection_finish() -> None:
    # Make garbage collection rare, so that it does not keep scanning all modules and tests.
    relax_gc()


@pytest.fixture(scope="session", autouse=True)
def _thresholds(request: pytest.FixtureRequest) -> Iterator[None]:
    with pytest.MonkeyPatch.context() as patch:
        if side := request.config.getoption("--thresholds"):
            force_thresholds(side, patch)
        yield


@pytest.fixture(scope="session", autouse=True)
def _state_home(tmp_path_factory: pytest.TempPathFactory) -> None:
    """Keep the runs of tests out of the developer's list of own runs."""
    os.environ["XDG_STATE_HOME"] = str(tmp_path_factory.mktemp("state"))


@pytest.fixture(scope="module")
def zoo() -> Iterator[None]:
    """Let the simulated runs of this process name every bug of the zoo."""
    from tests.zoo.catalogue import zoo_installed  # noqa: PLC0415  It loads gRPC.

    with zoo_installed():
        yield


@pytest.fixture(params=SIDES)
def both_ways(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Run a test twice: with all size thresholds forced low, and forced high."""
    force_thresholds(request.param, monkeypatch)


@pytest.fixture
def golden(request: pytest.FixtureRequest) -> GoldenFiles:
    """Return the stored files that this test compares with; ``--rewrite`` rewrites them."""
    test, _, _ = request.node.nodeid.partition("::")
    if selection := request.config.option.markexpr:
        test += f" -m {shlex.quote(selection)}"
    return GoldenFiles(rewrites=request.config.getoption("--rewrite"), test=test)


@pytest.fixture
def histories(request: pytest.FixtureRequest) -> int:
    """Return how many random histories a test should check for each model (``--histories``)."""
    return int(request.config.getoption("--histories"))


@pytest.fixture
def first_seed(request: pytest.FixtureRequest) -> int:
    """Return where a test's own range of seeds begins: at ``--hypothesis-seed``, or else at 0."""
    return int(request.config.getoption("--hypothesis-seed") or 0)


@pytest.fixture
def depth() -> int:
    """Return by how much to multiply the number of seeds: 1 to 10, by the Hypothesis profile."""
    return min(max(1, settings().max_examples // (2 * EXAMPLES)), 10)
