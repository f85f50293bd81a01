"""Every job of the project by name: ``nox -l`` lists them, and CI calls them.

Sessions run in the environment that nox itself is installed in (``./setup`` made it), so that a job
needs no second installation. Each adds the tools that it needs.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import nox

from hearsay.base.operating_system import cpu_count
from hearsay.base.wall_clock import fresh_seed
from hearsay.machine.kernel import TOOLS, NoSource, build_kernel
from hearsay.runs.system_table import SYSTEMS

nox.options.sessions = ["lint", "tests"]
nox.options.default_venv_backend = "none"

# The tests start hundreds of processes, and each starts in half the time if it finds its bytecode.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# In each process, NumPy would start one thread per core for linear algebra that we do not use.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

PYTHON = sys.executable
PYTEST = (PYTHON, "-m", "pytest", "-n", "auto", "--dist", "worksteal")
WAITING = ("-n", str(cpu_count() * 3 // 2))
"""Options for more pytest workers than cores, because tests of live clusters mostly wait."""
COMPILE = (PYTHON, "-m", "hearsay.precompile")
HEARSAY = str(Path(PYTHON).parent / "hearsay")
LINT_IMPORTS = str(Path(PYTHON).parent / "lint-imports")
CHROMIUM = ("chromium", "chromium-browser", "google-chrome")
PROPERTIES = (
    "tests/nemesis",
    "tests/histories",
    "tests/hearsay/lab/simulated",
    "tests/system_under_test/gossip_raft/core",
    "tests/workloads",
    "tests/hearsay/test_every_workload.py",
)
"""The tests, most of them property-based, that the session ``soak`` runs with new examples."""
RANDOMIZED = ("-m", "hypothesis and not live")
"""Selects the randomized tests, which get more thorough with more examples or seeds."""
SOAK: dict[str, list[tuple[str, ...]]] = {
    "properties": [(*PYTEST, *RANDOMIZED, "--histories", "1000", *PROPERTIES)],
    # Compare every model's checker with brute force; then no run of a correct cluster may fail.
    "definition": [
        (
            *PYTEST,
            "--histories",
            "100000",
            "tests/checker/linearizability/test_many_small_histories.py",
        ),
        (*PYTEST, "--histories", "4000", "-rP", "tests/hearsay/test_every_workload.py"),
    ],
    "differential": [(PYTHON, "-m", "tests.checker.transactions.differential")],
    "endurance": [(PYTHON, "-m", "tests.system_under_test.gossip_raft.runtime.endurance")],
    "witness": [(PYTHON, "-m", "tests.witness"), (PYTHON, "-m", "tests.witness", "--image")],
}
TEST_PACKAGES = ("gcc", "git", "libc6-dev")
"""Debian packages that the tests need, for the small programs that they inject faults into."""
DEEP_PACKAGES = ("bubblewrap", "busybox-static", "nodejs", "skopeo", "umoci")
"""Further packages for the slow tests: of images, and of the client in JavaScript."""
TYPED = ("hearsay", "benchmarks", "examples")


@nox.session
def partitions(session: nox.Session) -> None:
    """Test the built-in Raft cluster under network partitions (90 s)."""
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
def coverage(session: nox.Session) -> None:
    """Report which of its lines ten minutes of nightly execute live; or name a campaign file."""
    _pip_install(session, "test")
    session.run(PYTHON, "-m", "benchmarks.live_coverage", *session.posargs)


@nox.session
def schedules(session: nox.Session) -> None:
    """Let Hypothesis search for a schedule of faults that breaks it in simulation (3 min).

    The argument is the seed of an earlier search to repeat.
    """
    _pip_install(session, "test")
    seed = session.posargs[0] if session.posargs else fresh_seed()
    session.log(f"seed {seed}; to repeat this search: nox -s schedules -- {seed}")
    test = "tests/hearsay/test_strategies.py::test_no_schedule_breaks_the_built_in_cluster"
    options = ("-m", "deep", f"--hypothesis-seed={seed}", "--hypothesis-show-statistics")
    session.run(PYTHON, "-m", "pytest", test, *options, env={"HYPOTHESIS_PROFILE": "nightly"})


def _campaign(session: nox.Session) -> None:
    """Run the campaign file that has the session's name; arguments go to ``hearsay campaign``."""
    command = (HEARSAY, "campaign", f"campaigns/{session.name}.toml", *session.posargs)
    # After a signal, session.run() would give the campaign no time to write its summary.
    with subprocess.Popen(command) as campaign:  # noqa: S603  The user's own arguments.
        numbers = (signal.SIGINT, signal.SIGTERM)
        before = {it: signal.signal(it, lambda *_: campaign.terminate()) for it in numbers}
    for number, handler in before.items():
        signal.signal(number, handler)
    if campaign.returncode:
        sys.exit(campaign.returncode)  # nox would turn every exit code into 1.


@nox.session
def tests(session: nox.Session) -> None:
    """Run the tests that every change must pass; arguments go to pytest."""
    # While pip keeps one core busy, the other compiles what the tests use most.
    with subprocess.Popen([*COMPILE, "cas-register"]):  # noqa: S603  A fixed command.
        _pip_install(session, "test")
        _apt_install(session, *TEST_PACKAGES)
        session.run(*PYTEST, *WAITING, *session.posargs)


@nox.session
def deep(session: nox.Session) -> None:
    """Run the tests that take long, and property tests with more examples and on other paths."""
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES, *DEEP_PACKAGES)
    # With nothing in the cache, most tests would only interpret their JIT functions.
    session.run(*COMPILE)
    session.run(*PYTEST, *WAITING, "-m", "deep", *session.posargs)
    profile = {"HYPOTHESIS_PROFILE": "deep"}
    session.run(*PYTEST, *RANDOMIZED, "--histories", "150", *session.posargs, env=profile)
    for side in ("low", "high"):
        session.run(*PYTEST, *RANDOMIZED, "--thresholds", side, "tests/checker", "tests/histories")


@nox.session
def deterministic(session: nox.Session) -> None:
    """Build the kernel of deterministic runs unless it is there, and test them."""
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES, *DEEP_PACKAGES, *TOOLS.values())
    try:
        build_kernel(None, lambda *_: None)
    except NoSource as error:
        session.skip(str(error))
    session.run(
        *PYTEST, "-m", "deterministic", "tests/hearsay/machine", "tests/docs", *session.posargs
    )


@nox.session
def browser(session: nox.Session) -> None:
    """Test reports and pages in headless Chromium, which apt installs if there is none."""
    _pip_install(session, "browser")
    if not any(map(shutil.which, CHROMIUM)):
        _apt_install(session, "chromium")
    if shutil.which("npm"):
        session.run(PYTHON, "-m", "tests.hearsay.report.bundle", "--check")
    else:
        session.log("npm is missing: not checking that report.js is up to date with its sources")
    session.run(PYTHON, "-m", "pytest", "-m", "browser", "tests/hearsay", *session.posargs)


@nox.session
def databases(session: nox.Session) -> None:
    """Repeat the track record, and further trials of databases and Maelstrom's challenges.

    Arguments are names of systems or of findings: only these are tested.  Each server is
    installed when it is first needed.
    """
    extras = nox.project.load_toml("pyproject.toml")["project"]["optional-dependencies"]
    databases = sorted({system.partition("_")[0] for system in SYSTEMS} & extras.keys())
    _pip_install(session, "test", *(driver for name in databases for driver in extras[name]))
    _apt_install(session, *TEST_PACKAGES)
    session.run(PYTHON, "-m", "tests.databases.run", *session.posargs)


@nox.session
def portable(session: nox.Session) -> None:
    """Build and check the archives; use the wheel without root, under the newest Python at hand.

    That includes the Containerfile and the workflow of ``hearsay init --ci``. Python comes from
    micromamba or uv, if one of them is there, and actionlint from micromamba.
    """
    _pip_install(session, "release")
    can_fetch = any(map(shutil.which, ("micromamba", "uv")))
    _apt_install(session, "git", "postgresql", *(() if can_fetch else ("python3-venv",)))
    session.run(PYTHON, "-m", "tests.portable")


def _pip_install(session: nox.Session, group: str, *others: str) -> None:
    """Install a dependency group of pyproject.toml and ``others``, as in requirements.lock."""
    wanted = nox.project.dependency_groups(nox.project.load_toml("pyproject.toml"), group)
    # Making bytecode of all modules would take most of the time, and few of them are ever imported.
    options = ("-q", "--disable-pip-version-check", "--no-compile", "-c", "requirements.lock")
    session.run(PYTHON, "-m", "pip", "install", *options, *wanted, *others, log=False)


def _apt_install(session: nox.Session, *packages: str) -> None:
    """Install missing Debian packages; without ``dpkg``, or root or ``sudo``, only name them."""
    sudo = () if os.geteuid() == 0 else ("sudo",)
    if not all(map(shutil.which, ("dpkg", *sudo))):
        session.warn(f"cannot install packages here; some tests need {', '.join(packages)}")
        return
    if subprocess.run(["dpkg", "-s", *packages], capture_output=True, check=False).returncode == 0:  # noqa: S603, S607  A fixed command.
        return
    session.run(*sudo, "apt-get", "update", "-q", external=True)
    install = ("apt-get", "install", "-q", "-y", "--no-install-recommends")
    session.run(*sudo, *install, *packages, external=True)


@nox.session
def lint(session: nox.Session) -> None:
    """Run ruff, import-linter and mypy --strict; check for stale protos and stray files in git."""
    _pip_install(session, "lint")
    session.run(PYTHON, "-m", "ruff", "format", "--check", ".")
    session.run(PYTHON, "-m", "ruff", "check", ".")
    session.run(LINT_IMPORTS, "--no-cache", "importlinter.toml")
    session.run(PYTHON, "-m", "mypy", *TYPED, "tests", "noxfile.py")
    session.run(PYTHON, "-m", "hearsay.protos.generate", "--check")
    session.run(PYTHON, "-m", "tests.tidy.committed")


@nox.session
def lock(session: nox.Session) -> None:
    """Write requirements.lock; versions stay, unless you add ``-- --upgrade-package NAME``."""
    _pip_install(session, "lock")
    sources = ("pyproject.toml", "--all-extras", "--group", "dev", "--python-version", "3.11")
    output = ("-o", "requirements.lock", "--no-annotate", "--custom-compile-command", "nox -s lock")
    session.run(PYTHON, "-m", "uv", "pip", "compile", "-q", *sources, *output, *session.posargs)


@nox.session
def zoo(session: nox.Session) -> None:
    """Search for every planted bug; fail if one that is usually found is missed."""
    session.run(PYTHON, "-m", "tests.zoo", *session.posargs)


@nox.session
def bench(session: nox.Session) -> None:
    """Measure whole commands; or run another module of benchmarks/: ``nox -s bench -- switch``.

    Further arguments go to that module.
    """
    _pip_install(session, "browser")
    name, *arguments = session.posargs or ["commands"]
    session.run(PYTHON, "-m", f"benchmarks.{name}", *arguments)


@nox.session
def docs(session: nox.Session) -> None:
    """Build the documentation as pages in build/docs; arguments go to ``mkdocs build``."""
    _pip_install(session, "docs")
    environment = {"NO_MKDOCS_2_WARNING": "1"}
    session.run(PYTHON, "-m", "mkdocs", "build", "--strict", *session.posargs, env=environment)


@nox.session
def soak(session: nox.Session) -> None:
    """Run very long tests: properties, definition, differential, endurance or witness.

    The first argument names one of them; by default all run.  Further arguments go to that test.
    """
    names = session.posargs[:1] or list(SOAK)
    if not set(names) <= SOAK.keys():
        session.error(f"name one of {', '.join(SOAK)}")
    _pip_install(session, "test")
    _apt_install(session, *DEEP_PACKAGES)
    for name in names:
        profile = {"HYPOTHESIS_PROFILE": "nightly"} if name == "properties" else {}
        for command in SOAK[name]:
            session.run(*command, *session.posargs[1:], env=profile)
