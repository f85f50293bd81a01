"""Every job of the project by name: ``nox -l`` lists them, and CI calls them.

Sessions run in the environment that nox itself is installed in (``./setup`` made it), so that a job
needs no second installation. Each adds the tools that it needs.
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from pathlib import Path

import nox

from hearsay.base.operating_system import cores
from hearsay.runs.system_table import SYSTEMS

nox.options.sessions = ["lint", "tests"]
nox.options.default_venv_backend = "none"

# The tests start hundreds of processes, and each starts in half the time if it finds its bytecode.
os.environ.pop("PYTHONDONTWRITEBYTECODE", None)
# In each process, NumPy would start one thread per core for linear algebra that we do not use.
os.environ.setdefault("OPENBLAS_NUM_THREADS", "1")

PYTHON = sys.executable
PYTEST = (PYTHON, "-m", "pytest", "-n", "auto", "--dist", "worksteal")
WAITING = ("-n", str(cores() * 3 // 2))
"""Options for more pytest workers than cores, because tests of live clusters mostly wait."""
COMPILE = (PYTHON, "-m", "hearsay.compile_kernels")
HEARSAY = str(Path(PYTHON).parent / "hearsay")
CHROMIUM = ("chromium", "chromium-browser", "google-chrome")
PROPERTIES = (
    "tests/nemesis",
    "tests/histories",
    "tests/hearsay/lab/simulated",
    "tests/system_under_test/gossip_raft/core",
    "tests/workloads",
    "tests/hearsay/test_every_workload.py",
)
"""The tests, most of them property-based, that the session ``nightly`` runs with new examples."""
DRAWING = ("-m", "hypothesis and not live")
"""Selects the randomized tests, which get more thorough with more examples or seeds."""
PURE = (
    "tests/tidy",
    "tests/checker",
    "tests/histories",
    "tests/nemesis",
    "tests/system_under_test/gossip_raft/core",
    "tests/system_under_test/gossip_raft/mutants",
    "tests/system_under_test/gossip_raft/simulation",
    "tests/directed",
    "tests/zoo/test_catalogue.py",
    "tests/zoo/test_directed.py",
)
NOT_QUICK = ("-k", "not test_gossip.py and not test_every_rule.py")
"""Options that keep two slow files out of ``nox -s quick``; they simulate hundreds of clusters."""
TEST_PACKAGES = ("gcc", "git", "libc6-dev")
"""Debian packages that the tests need, for the small programs that suffer faults in them."""
TYPED = ("hearsay", "benchmarks", "examples")


@nox.session
def tests(session: nox.Session) -> None:
    """Run the tests that every change must pass; arguments go to pytest."""
    # While pip keeps one core busy, the other compiles the kernels that the tests use most.
    with subprocess.Popen([*COMPILE, "cas-register", "edn"]):  # noqa: S603  A fixed command.
        _pip_install(session, "test")
        _apt_install(session, *TEST_PACKAGES)
        session.run(*PYTEST, *WAITING, *session.posargs)


@nox.session
def quick(session: nox.Session) -> None:
    """Run the fastest tests: pure logic, without random examples."""
    _pip_install(session, "test")
    session.run(*PYTEST, "-m", "not live and not hypothesis", *NOT_QUICK, *PURE, *session.posargs)


@nox.session
def deep(session: nox.Session) -> None:
    """Run the tests that take long, and property tests with more examples and on other paths."""
    _pip_install(session, "test")
    _apt_install(session, *TEST_PACKAGES)
    # With nothing in the cache, most tests would only interpret their kernels.
    session.run(*COMPILE)
    session.run(*PYTEST, *WAITING, "-m", "deep", *session.posargs)
    profile = {"HYPOTHESIS_PROFILE": "deep"}
    session.run(*PYTEST, *DRAWING, "--histories", "150", *session.posargs, env=profile)
    for side in ("low", "high"):
        session.run(*PYTEST, *DRAWING, "--thresholds", side, "tests/checker", "tests/histories")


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

    That includes the workflow of ``hearsay init --ci``. Python comes from micromamba or uv, if one
    of them is there, and actionlint from micromamba.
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
    """Run ruff and mypy --strict; check for stale protos and files that do not belong in git."""
    _pip_install(session, "lint")
    session.run(PYTHON, "-m", "ruff", "format", "--check", ".")
    session.run(PYTHON, "-m", "ruff", "check", ".")
    session.run(PYTHON, "-m", "mypy", *TYPED, "tests", "noxfile.py")
    session.run(PYTHON, "-m", "hearsay.protos.generate", "--check")
    session.run(PYTHON, "-m", "tests.tidy.committed")


@nox.session
def protos(session: nox.Session) -> None:
    """Generate the protobuf code; ``--check`` only checks whether it is up to date."""
    _pip_install(session, "lint")
    session.run(PYTHON, "-m", "hearsay.protos.generate", *session.posargs)


@nox.session
def conformance(session: nox.Session) -> None:
    """Check histories with known verdicts: our corpus, and a collection from other projects.

    The collection is a folder with a ``run.py``, named by the first argument or by
    HEARSAY_CONFORMANCE.  Without it, that half is skipped.
    """
    _pip_install(session, "test")
    session.run(PYTHON, "-m", "pytest", "-q", "tests/histories/test_corpus.py")
    named = [*session.posargs, os.environ.get("HEARSAY_CONFORMANCE", "")][0]
    runner = Path(named) / "run.py"
    if not named or not runner.is_file():
        session.skip(
            f"{runner} does not exist: name the folder with other projects' histories "
            "(nox -s conformance -- FOLDER)"
            if named
            else "checked only our own histories: no folder of other projects' histories was named "
            "(nox -s conformance -- FOLDER, or set $HEARSAY_CONFORMANCE)"
        )
    session.run(PYTHON, str(runner), "--command", f"{HEARSAY} check")


@nox.session
def campaign(session: nox.Session) -> None:
    """Run a small campaign, live and simulated; arguments go to ``hearsay campaign``."""
    session.run(HEARSAY, "campaign", *(session.posargs or ("campaigns/smoke.toml",)))


@nox.session
def simulate(session: nox.Session) -> None:
    """Run a thousand seeds in virtual time; arguments go to ``hearsay simulate``."""
    session.run(HEARSAY, "simulate", *(session.posargs or ("--seeds", "0..999")))


@nox.session
def zoo(session: nox.Session) -> None:
    """Hunt every known bug; fail if a bug that is usually found is missed."""
    session.run(PYTHON, "-m", "tests.zoo", *session.posargs)


@nox.session
def explore(session: nox.Session) -> None:
    """Try all schedules of a small cluster; ``nox -s explore -- --help`` lists the bounds."""
    session.run(PYTHON, "-m", "tests.explore", *session.posargs)


@nox.session
def bench(session: nox.Session) -> None:
    """Measure whole commands; or run another module of benchmarks/: ``nox -s bench -- switch``.

    Further arguments go to that module.
    """
    _pip_install(session, "browser")
    name, *arguments = session.posargs or ["commands"]
    session.run(PYTHON, "-m", f"benchmarks.{name}", *arguments)


@nox.session
def nightly(session: nox.Session) -> None:
    """Run the nightly campaign (an hour of new seeds); arguments go to ``hearsay campaign``.

    The campaign writes an HTML summary. Then run property tests with new examples, and many more
    random histories.
    """
    _pip_install(session, "test")
    session.run(HEARSAY, "campaign", "campaigns/nightly.toml", *session.posargs)
    profile = {"HYPOTHESIS_PROFILE": "nightly"}
    session.run(*PYTEST, *DRAWING, "--histories", "1000", *PROPERTIES, env=profile)


@nox.session
def docs(session: nox.Session) -> None:
    """Build the documentation as pages in build/docs; arguments go to ``mkdocs build``."""
    _pip_install(session, "docs")
    environment = {"NO_MKDOCS_2_WARNING": "1"}
    session.run(PYTHON, "-m", "mkdocs", "build", "--strict", *session.posargs, env=environment)


@nox.session
def endurance(session: nox.Session) -> None:
    """Kill and damage nodes under 16 clients for two minutes, and check that nothing is lost."""
    _pip_install(session, "test")
    session.run(
        PYTHON, "-m", "tests.system_under_test.gossip_raft.runtime.endurance", *session.posargs
    )


@nox.session
def definition(session: nox.Session) -> None:
    """Compare the checkers with brute force on 100,000 small histories of every model.

    Then judge about 100,000 runs of correct clusters, spread over all workloads: none may be
    invalid.
    """
    _pip_install(session, "test")
    count = int([*session.posargs, "100000"][0])
    models = "tests/checker/linearizability/test_many_small_histories.py"
    session.run(PYTHON, "-m", "pytest", "-q", "--histories", str(count), models)
    workloads = "tests/hearsay/test_every_workload.py"
    each = str(count // 25)
    session.run(PYTHON, "-m", "pytest", "-q", "-rP", "--histories", each, workloads)


@nox.session
def differential(session: nox.Session) -> None:
    """Compare the transaction checker with brute force on 100,000 small histories.

    There are 25,000 of each kind: lists or registers, with unique or repeated values.
    """
    _pip_install(session, "test")
    count = session.posargs or ["25000"]
    session.run(PYTHON, "-m", "tests.checker.transactions.differential", *count)
