"""Install and use Hearsay as a stranger would: under another Python, without root or a home.

``nox -s portable`` runs this.  The checkout, our Python and pip's configuration may be closed to
the stranger, so we fetch everything into one open folder, from which the stranger installs it.
"""

from __future__ import annotations

import os
import pwd
import shlex
import shutil
import subprocess
import sys
import tarfile
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, Final

import yaml

from tests.archives import build_archives
from tests.processes import ROOT

CONDA_CREATE: Final = ("micromamba", "create", "-qy", "--override-channels", "-c", "conda-forge")
TOOLS: Final = ("nox", "setuptools")
STEP_MAX_S: Final = 600
POSTGRES: Final = "--system postgres --nodes 2 --set isolation=repeatable-read"
COMMANDS: Final = (
    ("check corpus/linearizable/cas-register/independent-keys.edn --model cas-register", 0),
    ("check corpus/nonlinearizable/cas-register/stale-read.edn --model cas-register", 1),
    ("simulate --seeds 1..2 --workload register --faults kill --time 10", 0),
    ("run --faults partition,kill --time 10 --seed 1", 0),
    ("run --system store/system.py --nodes 1 --faults none --time 3 --seed 1", 0),
    ("run --system examples/workload.py --faults kill --time 3 --seed 1", 0),
    (f"run {POSTGRES} --faults kill --time 10 --seed 1", 0),
)
"""The stranger's commands, each with its exit code."""

NEW_REPOSITORY: Final = """
git init -q new && cd new && mkdir 'my store' && cp ../store/system.py 'my store'
sed 's/self.values.key. = value/pass/' ../store/server.py > 'my store/server.py'
echo 'project.dependencies = ["psycopg[binary]"]' > pyproject.toml
"$0" init --ci 'my store/system.py'
git add . && git -c user.name=stranger -c user.email=stranger@example.org commit -qm night
git clone -q . ../clone
"""


class UnprivilegedUser:
    """The user "nobody" if we are root, or else we ourselves; in ``folder``, without a home."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir()
        self._account: dict[str, Any] = {}
        if os.geteuid() == 0:
            nobody = pwd.getpwnam("nobody")
            os.chown(folder, nobody.pw_uid, nobody.pw_gid)
            self._account = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": ()}

    def run(self, *command: str | Path, code: int = 0, cwd: str = "", **variables: str) -> None:
        """Run a program; raise ``CalledProcessError`` unless it ends with ``code``."""
        environment = {"PATH": os.defpath, "HOME": "/nonexistent", "TMPDIR": str(self.folder)}
        environment["PIP_CONFIG_FILE"] = os.devnull
        _run(
            *command, code=code, cwd=self.folder / cwd, env=environment | variables, **self._account
        )


def main() -> None:
    os.umask(0o022)
    # The stranger may not be allowed into our own TMPDIR.
    with TemporaryDirectory(prefix="hearsay-portable-", dir="/tmp") as name:
        folder = Path(name)
        folder.chmod(0o755)
        user = UnprivilegedUser(folder / "stranger")
        hearsay, wheels = _install(user, build_archives(folder), folder)
        for source in map(ROOT.joinpath, ("histories/corpus", "docs/store", "examples")):
            _run("chmod", "-R", "a+rX", shutil.copytree(source, user.folder / source.name))
        for command, code in COMMANDS:
            user.run(hearsay, *shlex.split(command), code=code)
        _try_nightly(user, hearsay, wheels)
        _try_containerfile(user, hearsay.with_name("python"), folder / "source", wheels)
        _lint_workflows(folder, user.folder / "clone", ROOT)


def _install(user: UnprivilegedUser, wheel: Path, folder: Path) -> tuple[Path, Path]:
    """Install ``wheel`` read-only under the first Python that works.

    Return the path of the program ``hearsay``, and a folder with the wheels for it and ``TOOLS``.
    """
    for number, python in enumerate(_pythons(folder)):
        venv, wheels = user.folder / f"venv-{number}", folder / f"wheels-{number}"
        pip, wanted = (venv / "bin" / "python", "-B", "-m", "pip", "-q"), f"{wheel}[postgres]"
        try:
            user.run(python, "--version")
            user.run(python, "-m", "venv", venv)
            # Not by requirements.lock: its versions may have no wheels for a new Python.
            _run(*pip, "download", "--only-binary", ":all:", "--dest", wheels, wanted, *TOOLS)
        except (OSError, subprocess.SubprocessError):
            print(f"cannot use {python}; trying the next Python", flush=True)
            continue
        user.run(*pip, "install", "--no-index", "--no-cache-dir", "-f", wheels, wanted)
        user.run("chmod", "-R", "a-w", venv)
        (wheels / wheel.name).unlink()
        return venv / "bin" / "hearsay", wheels
    sys.exit("found no Python under which an unprivileged user can install Hearsay")


def _pythons(folder: Path) -> Iterator[Path]:
    """Yield interpreters, the newest first; fetch each into ``folder`` only when it is needed."""
    for tool in filter(shutil.which, ("micromamba", "uv")):
        with suppress(subprocess.SubprocessError):
            yield (newest := _fetch(tool, "3", folder))
            # Just after a release, some wheels are missing for it.
            version = subprocess.check_output([newest, "--version"], text=True)
            for minor in range(int(version.split(".")[1]) - 1, sys.version_info.minor, -1):
                yield _fetch(tool, f"3.{minor}", folder)
    yield Path(sys.executable).resolve()
    yield Path("/usr/bin/python3")


def _fetch(tool: str, version: str, folder: Path) -> Path:
    """Install the newest Python whose version begins with ``version``, and return its path."""
    prefix = folder / f"{tool}-{version}"
    if tool == "uv":
        _run("uv", "python", "install", "--no-bin", "--install-dir", prefix, version)
        return min(prefix.glob("*/bin/python3"))
    # Links would lead into micromamba's cache, in our home.
    _run(*CONDA_CREATE, "--always-copy", "-p", prefix, f"python={version}")
    return prefix / "bin" / "python"


def _try_nightly(user: UnprivilegedUser, hearsay: Path, wheels: Path) -> None:
    """Set up a CI job for a server that loses all writes; run the workflow's steps in a clone."""
    user.run("bash", "-ec", NEW_REPOSITORY, hearsay)
    user.run(hearsay.with_name("python"), "-m", "venv", "runner")
    runner = user.folder / "runner"
    files = {f"GITHUB_{name}": runner / name for name in ("ENV", "OUTPUT", "STEP_SUMMARY")}
    variables = {name: str(path) for name, path in files.items()} | {
        "PATH": f"{runner / 'bin'}:{os.defpath}",
        "RUNNER_TEMP": str(runner),
        "LIMIT": "30s",
        "PIP_NO_INDEX": "1",
        "PIP_FIND_LINKS": str(wheels),
        "PIP_COMPILE": "0",
    }
    # The workflow must not change the settings of this machine.
    user.run("ln", "-s", "/bin/false", runner / "bin" / "sudo")
    user.run("touch", *files.values())
    workflow = user.folder / "clone/.github/workflows/hearsay.yml"
    for step in yaml.safe_load(workflow.read_text())["jobs"]["nightly"]["steps"]:
        if script := step.get("run"):
            variables |= dict(it.split("=", 1) for it in files["GITHUB_ENV"].read_text().split())
            user.run("bash", "-ec", script, code="-s nightly" in script, cwd="clone", **variables)
    user.run(runner / "bin" / "python", "-c", "import psycopg")
    assert "known-failures.toml" in files["GITHUB_STEP_SUMMARY"].read_text()
    assert "<failure" in (runner / "nightly/junit.xml").read_text()
    with tarfile.open(runner / "nightly/runs.tar.gz") as artifact:
        assert {"summary.html", "report.html"} <= {Path(it).name for it in artifact.getnames()}
    user.run("bash", "-ec", "! git status --porcelain | grep runs", cwd="clone")


def _try_containerfile(user: UnprivilegedUser, python: Path, source: Path, wheels: Path) -> None:
    """Follow the Containerfile with ``python`` in place of its base image, and make a run."""
    script = ["mkdir image"]
    text = (ROOT / "Containerfile").read_text().replace("/opt/hearsay", str(user.folder / "image"))
    for line in text.splitlines():
        match line.split(maxsplit=1):
            case ["COPY", paths]:
                script.append(f"(cd {source} && cp -R {paths})")
            case ["ENV", assignment]:
                script.append(f"export {assignment}")
            case ["RUN", command]:
                script.append(command)
            case [] | ["#" | "FROM" | "WORKDIR", _]:
                pass
            case _:
                sys.exit(f"Containerfile: cannot try this line: {line}")
    script.append("image/venv/bin/hearsay run --faults none --time 3 --seed 1")
    _run("chmod", "-R", "a+rX", source)
    path = f"{python.parent}:{os.defpath}"
    user.run(
        "sh", "-exc", "\n".join(script), PATH=path, PIP_NO_INDEX="1", PIP_FIND_LINKS=str(wheels)
    )


def _lint_workflows(folder: Path, *repositories: Path) -> None:
    """Check workflows with actionlint, and their scripts with shellcheck; both from conda-forge."""
    if not shutil.which("micromamba"):
        if "--strict-skips" in sys.argv:
            sys.exit("micromamba is missing, so actionlint cannot check the workflows; install it")
        print("micromamba is missing: not checking the workflows with actionlint", flush=True)
        return
    tools = folder / "actionlint"
    _run(*CONDA_CREATE, "-p", tools, "actionlint", "shellcheck")
    workflows = (path for it in repositories for path in it.glob(".github/workflows/*.yml"))
    _run(tools / "bin/actionlint", "-shellcheck", tools / "bin/shellcheck", *workflows)


def _run(*command: str | Path, code: int = 0, **how: Any) -> None:
    print("+", shlex.join(map(str, command)), flush=True)
    done = subprocess.run(command, timeout=STEP_MAX_S, check=False, **how)
    if done.returncode != code:
        raise subprocess.CalledProcessError(done.returncode, command)


if __name__ == "__main__":
    main()
