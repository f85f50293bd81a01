"""Every job of the project by name: ``nox -l`` lists them, and CI calls them.

Sessions run in the environment that nox itself is installed in (``./setup`` made it), so that a job
needs no second installation. Each adds the tools that it needs.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import nox

from hearsay.base.operating_system import cpu_count
from hearsay.base.wall_clock import fresh_seed
from hearsay.cli.signals import on_stop_signal, restoring_handlers
from hearsay.options.system_table import SYSTEMS
from hearsay.worlds.live.deterministic.kernel import TOOLS, build_kernel

nox.options.sessions = ["lint", "tests"]
nox.options.default_venv_backend = "none"

# The tests start hundreds of processes, and each starts in half the time if it finds its bytecode.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# In each process, NumPy would start one thread per core for linear algebra that we do not use.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

PYTHON = sys.executable
PYTEST = (PYTHON, "-m", "pytest", "-n", str(cpu_count()), "--dist", "worksteal")
WAITING = ("-n", str(cpu_count() * 2))
"""Options for more pytest workers than cores, because tests of live clusters mostly wait."""
HEARSAY = str(Path(PYTHON).parent / "hearsay")
LINT_IMPORTS = str(Path(PYTHON).parent / "lint-imports")
CHROMIUM = ("chromium", "chromium-browser", "google-chrome")
SMALL_HISTORIES = "tests/checker/linearizability/test_many_small_histories.py"
EVERY_WORKLOAD = "tests/hearsay/test_every_workload.py"
PROPERTIES = (
    "tests/nemesis",
    "tests/histories",
    "tests/hearsay/built_in_cluster/simulated",
    "tests/system_under_test/gossip_raft/core",
    "tests/workloads",
    EVERY_WORKLOAD,
)
"""The tests, most of them property-based, that the session ``stress`` runs with new examples."""
QUICK_OR_DEEP = "(deep or not deep)"
"""Part of a selection with ``-m``: pytest leaves the deep tests out unless that names them."""
LONG_SEARCH = ("--timeout", str(4 * 3600))
"""An option for tests that try far more examples than their tier's time limit allows."""
RANDOMIZED = ("-m", f"hypothesis and not live and {QUICK_OR_DEEP}", *LONG_SEARCH)
"""Selects the randomized tests, which get more thorough with more examples or seeds."""
STRESS: dict[str, list[tuple[str, ...]]] = {
    "examples": [(*PYTEST, *RANDOMIZED, "--histories", "150")],
    "thresholds": [
        (*PYTEST, *RANDOMIZED, "--thresholds", side, "tests/checker", "tests/histories")
        for side in ("low", "high")
    ],
    "properties": [(*PYTEST, *RANDOMIZED, "--histories", "1000", *PROPERTIES)],
    # Compare every model's checker with brute force; then no run of a correct cluster may fail.
    "definition": [
        (*PYTEST, *RANDOMIZED, "--histories", "100000", SMALL_HISTORIES),
        (*PYTEST, *RANDOMIZED, "--histories", "4000", "-rP", EVERY_WORKLOAD),
    ],
    "differential": [(PYTHON, "-m", "tests.checker.transactions.differential")],
    "endurance": [(PYTHON, "-m", "tests.system_under_test.gossip_raft.runtime.endurance")],
    "habits": [(PYTHON, "-m", "tests.habits")],
    "witness": [(PYTHON, "-m", "tests.witness"), (PYTHON, "-m", "tests.witness", "--image")],
}
SEARCHES = {"examples": "deep", "properties": "nightly", "definition": "quick"}
"""The parts of ``STRESS`` that get a new seed each time, and their profiles of Hypothesis."""
TEST_PACKAGES = ("gcc", "git", "libc6-dev")
"""Debian packages that the tests need, to build small programs and to make repositories."""
DEEP_PACKAGES = ("bubblewrap", "busybox-static", "nodejs", "skopeo", "umoci")
"""Further packages for the slow tests: of images, and of the client in JavaScript."""
FULL_PACKAGES = ("default-jdk-headless", "etcd-server", "graphviz", "postgresql", "redis-server")
"""Further packages for the tests with the marker ``full``."""
PRODUCT = ("checker", "hearsay", "histories", "nemesis", "system_under_test", "workloads")
DECIDING_VERDICTS = (
    "checker",
    "hearsay/analysis",
    "hearsay/campaign/failures",
    "hearsay/campaign/summary/inconclusive.py",
    "hearsay/driver/ending",
)
"""The code in which the session ``mutation`` makes mistakes by default."""
TYPED = ("hearsay", "benchmarks", "examples")


@nox.session
def campaign(session: nox.Session) -> None:
    """Test the built-in Raft cluster with all faults, live and simulated (2 min)."""
    _campaign(session)


@nox.session
def partitions(session: nox.Session) -> None:
    """Test it under network partitions (90 s)."""
    _campaign(session)


@nox.session
def crashes(session: nox.Session) -> None:
    """Test it with nodes that are killed, paused or lose power (90 s)."""
    _campaign(session)


@nox.session
def clocks(session: nox.Session) -> None:
    """Test it with clocks that jump or run at the wrong rate (90 s)."""
    _campaign(session)


@nox.session
def disks(session: nox.Session) -> None:
    """Test it with disks that are full, slow, failing or damaged (90 s)."""
    _campaign(session)


@nox.session
def nightly(session: nox.Session) -> None:
    """Test it with all faults and all workloads (1 h)."""
    _campaign(session)


@nox.session
def schedules(session: nox.Session) -> None:
    """Let Hypothesis search for a schedule of faults that breaks it in simulation (3 min).

    Arguments go to pytest.
    """
    _pip_install(session, "test")
    test = "tests/hearsay/test_strategies.py::test_no_schedule_breaks_the_built_in_cluster"
    options = ("-m", "deep", "--hypothesis-show-statistics", *LONG_SEARCH)
    arguments = (*options, *_seeded(session, session.posargs))
    session.run(PYTHON, "-m", "pytest", test, *arguments, env={"HYPOTHESIS_PROFILE": "nightly"})


def _seeded(session: nox.Session, arguments: Sequence[str]) -> Sequence[str]:
    """Add a new seed to pytest's ``arguments`` and print it, unless they have one."""
    if any(argument.startswith("--hypothesis-seed") for argument in arguments):
        return arguments
    option = f"--hypothesis-seed={fresh_seed()}"
    session.log(f"To repeat this search, add {option} to the arguments after '--'.")
    return (*arguments, option)


def _campaign(session: nox.Session) -> None:
    """Run the campaign file that has the session's name; arguments go to ``hearsay campaign``."""
    command = (HEARSAY, "campaign", f"campaigns/{session.name}.toml", *session.posargs)
    # After a signal, the campaign needs some seconds to check its last runs and write its summary.
    # session.run() would kill it half a second after SIGINT, and would pass on no other signal.
    with restoring_handlers(), subprocess.Popen(command) as process:  # noqa: S603  The user's own arguments.
        on_stop_signal(process.terminate)
    if process.returncode:
        sys.exit(process.returncode)  # nox would turn every exit code into 1.


@nox.session
def tests(session: nox.Session) -> None:
    """Run the quick tests, which every change must pass (3 min); arguments go to pytest."""
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES)
    session.run(*PYTEST, *session.posargs)


@nox.session
def deep(session: nox.Session) -> None:
    """Run the slow tests, which CI runs after each push; arguments go to pytest."""
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES, *DEEP_PACKAGES)
    session.run(*PYTEST, *WAITING, "-m", "deep", *session.posargs)


@nox.session
def full(session: nox.Session) -> None:
    """Run the tests that are too slow for each push; arguments go to pytest."""
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES, *DEEP_PACKAGES, *FULL_PACKAGES)
    session.run(*PYTEST, *WAITING, "-m", "full", *session.posargs)


@nox.session
def soak(session: nox.Session) -> None:
    """Run the longest tests, and all cases that ``full`` only samples; arguments go to pytest."""
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES, *DEEP_PACKAGES)
    session.run(*PYTEST, "-m", "soak", *session.posargs)


@nox.session
def mutation(session: nox.Session) -> None:
    """Make small mistakes in the given folders, and list those that no quick test notices.

    Arguments that name folders, files or lines (FILE:LINE) of Hearsay say where; by default, that
    is all code that decides verdicts.  Other arguments go to pytest: tests/checker, --mutants=50.
    """
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES)
    others = [argument for argument in session.posargs if not argument.startswith(PRODUCT)]
    targets = [
        argument for argument in session.posargs if argument.startswith(PRODUCT)
    ] or DECIDING_VERDICTS
    options = ("-q", "--tb=no", "-p", "tests.mutation.plugin")
    arguments = (*options, *(f"--mutate={target}" for target in targets), *others)
    session.run(PYTHON, "-m", "pytest", *arguments, env={"HYPOTHESIS_PROFILE": "mutation"})


@nox.session
def deterministic(session: nox.Session) -> None:
    """Build the kernel of deterministic runs unless it is there, and test them."""
    if os.uname().machine != "x86_64":
        session.skip("deterministic runs exist only for x86-64")
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES, *DEEP_PACKAGES, *TOOLS.values())
    build_kernel(None, lambda *_: None)
    session.run(
        *PYTEST,
        "-m",
        "deterministic",
        "tests/hearsay/worlds/live/deterministic",
        "tests/docs",
        *session.posargs,
    )


@nox.session
def browser(session: nox.Session) -> None:
    """Test reports and pages in headless Chromium, which apt installs if there is none."""
    _pip_install(session, "browser")
    if not any(map(shutil.which, CHROMIUM)):
        _apt_install(session, "chromium")
    if not shutil.which("npm"):
        _apt_install(session, "npm")
    session.run(PYTHON, "-m", "tests.hearsay.report.html.bundle", "--check")
    session.run(*PYTEST, "-m", "browser", "tests/hearsay", *session.posargs)


@nox.session
def databases(session: nox.Session) -> None:
    """Repeat the track record, and further trials of databases and Maelstrom's challenges.

    Arguments are names of systems or of findings: only these are tested.  Each server is
    installed when it is first needed.
    """
    _pip_install(session, "test", *_database_drivers())
    _apt_install(session, *TEST_PACKAGES)
    session.run(PYTHON, "-m", "tests.databases.run", *session.posargs)


def _database_drivers() -> list[str]:
    extras = nox.project.load_toml("pyproject.toml")["project"]["optional-dependencies"]
    databases = sorted({system.partition("_")[0] for system in SYSTEMS} & extras.keys())
    return [driver for name in databases for driver in extras[name]]


@nox.session
def portable(session: nox.Session) -> None:
    """Build and check the archives; use the wheel without root, under the newest Python at hand.

    That includes the Containerfile and four nights of the workflow of ``hearsay init --ci``.
    Python comes from micromamba or uv, if one of them is there.
    """
    _pip_install(session, "release")
    can_fetch = any(map(shutil.which, ("micromamba", "uv")))
    _apt_install(session, "git", "postgresql", *(() if can_fetch else ("python3-venv",)))
    session.run(PYTHON, "-m", "tests.portable", *session.posargs)


def _pip_install(session: nox.Session, group: str, *others: str) -> None:
    """Install a dependency group of pyproject.toml and ``others``, as in requirements.lock."""
    wanted = nox.project.dependency_groups(nox.project.load_toml("pyproject.toml"), group)
    arguments = ("-q", "-c", "requirements.lock", *wanted, *others)
    uv = (PYTHON, "-m", "uv", "pip", "install", "--python", PYTHON, *arguments)
    # uv does not read pip's configuration, so it fails behind a mirror that only pip knows.
    if subprocess.run(uv, capture_output=True, check=False).returncode:  # noqa: S603  Our own arguments.
        # Making bytecode would take most of the time, and few of the modules are ever imported.
        options = ("--disable-pip-version-check", "--no-compile")
        session.run(PYTHON, "-m", "pip", "install", *options, *arguments, log=False)


def _apt_install(session: nox.Session, *packages: str) -> None:
    """Install missing Debian packages if we are root or in CI; otherwise only name them."""
    if not shutil.which("dpkg-query"):
        return  # This is not Debian. Each test that skips says what it needs.
    query = ("dpkg-query", "--show", "--showformat=${Package} ${db:Status-Status}\\n", *packages)
    known = subprocess.run(query, capture_output=True, text=True, check=False).stdout  # noqa: S603  Our own arguments.
    missing = [name for name in packages if f"{name} installed" not in known.splitlines()]
    if not missing:
        return
    sudo = () if os.geteuid() == 0 else ("sudo",)
    if sudo and not os.environ.get("CI"):
        command = " ".join(("sudo apt-get install", *missing))
        session.warn(f"Some tests need packages that are missing. To install them: {command}")
        return
    session.run(*sudo, "apt-get", "update", "-q", external=True)
    install = ("apt-get", "install", "-q", "-y", "--no-install-recommends")
    session.run(*sudo, *install, *missing, external=True)


@nox.session
def lint(session: nox.Session) -> None:
    """Run ruff, import-linter and mypy --strict; check protos, workflows and the files in git."""
    _pip_install(session, "lint")
    session.run(PYTHON, "-m", "ruff", "format", "--check", ".")
    session.run(PYTHON, "-m", "ruff", "check", ".")
    session.run(LINT_IMPORTS, "--no-cache", "importlinter.toml")
    workers = str(min(cpu_count(), 4))  # Each worker holds its own copy of the types.
    session.run(PYTHON, "-m", "mypy", "--num-workers", workers, *TYPED, "tests", "noxfile.py")
    session.run(PYTHON, "-m", "hearsay.protos.generate", "--check")
    session.run(PYTHON, "-m", "tests.tidy.committed")
    session.run(PYTHON, "-m", "tests.tidy.workflows")


@nox.session
def lock(session: nox.Session) -> None:
    """Write requirements.lock; versions stay, unless you add ``-- --upgrade-package NAME``."""
    _pip_install(session, "lock")
    sources = ("pyproject.toml", "--all-extras", "--group", "dev", "--python-version", "3.15")
    output = ("-o", "requirements.lock", "--no-annotate", "--custom-compile-command", "nox -s lock")
    session.run(PYTHON, "-m", "uv", "pip", "compile", "-q", *sources, *output, *session.posargs)


@nox.session
def zoo(session: nox.Session) -> None:
    """Search for every planted bug; with ``-- --renew``, renew shrunk runs and golden files."""
    session.run(PYTHON, "-m", "tests.zoo", *session.posargs)


@nox.session
def bench(session: nox.Session) -> None:
    """Measure whole commands; or run another module of benchmarks/: ``nox -s bench -- switch``.

    Further arguments go to that module.
    """
    _pip_install(session, "browser", *_database_drivers())
    name, *arguments = session.posargs or ["commands"]
    session.run(PYTHON, "-m", f"benchmarks.{name}", *arguments)


@nox.session
def docs(session: nox.Session) -> None:
    """Build the documentation as pages in build/docs; arguments go to ``mkdocs build``."""
    _pip_install(session, "docs")
    environment = {"NO_MKDOCS_2_WARNING": "1"}
    session.run(PYTHON, "-m", "mkdocs", "build", "--strict", *session.posargs, env=environment)


@nox.session
def stress(session: nox.Session) -> None:
    """Run the very long searches and experiments that belong to no tier; by default all of them.

    The first argument names one: examples, thresholds, properties, definition, differential,
    endurance, habits or witness.  Further arguments go to that test.
    """
    names = session.posargs[:1] or list(STRESS)
    if not set(names) <= STRESS.keys():
        session.error(f"name one of {', '.join(STRESS)}")
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES, *DEEP_PACKAGES)
    for name in names:
        profile = {"HYPOTHESIS_PROFILE": SEARCHES.get(name, "quick")}
        arguments: Sequence[str] = session.posargs[1:]
        if name in SEARCHES:
            arguments = _seeded(session, arguments)
        for command in STRESS[name]:
            session.run(*command, *arguments, env=profile)
