"""Install and use Hearsay as a stranger would: under another Python, without root or a home.

``nox -s portable`` runs this.  The checkout, our Python and pip's configuration may be closed to
the stranger, so we fetch everything into one open folder, from which the stranger installs it.
"""

from __future__ import annotations

import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final

from tests.archives import build_archives
from tests.portable.nightly_cycle import Project, walk_through
from tests.portable.user import UnprivilegedUser, run
from tests.processes import ROOT

CONDA_CREATE: Final = ("micromamba", "create", "-qy", "--override-channels", "-c", "conda-forge")
TOOLS: Final = ("nox", "pytest", "setuptools")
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


def main() -> None:
    os.umask(0o022)
    # The stranger may not be allowed into our own TMPDIR.
    with TemporaryDirectory(prefix="hearsay-portable-", dir="/tmp") as name:
        folder = Path(name)
        folder.chmod(0o755)
        user = UnprivilegedUser(folder / "stranger")
        hearsay, wheels = _install(user, build_archives(folder), folder)
        for source in map(ROOT.joinpath, ("histories/corpus", "docs/store", "examples")):
            run("chmod", "-R", "a+rX", shutil.copytree(source, user.folder / source.name))
        for command, code in COMMANDS:
            user.run(hearsay, *shlex.split(command), code=code)
        walk_through(Project(user, hearsay, wheels))
        _try_containerfile(user, hearsay.with_name("python"), folder / "source", wheels)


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
            run(*pip, "download", "--only-binary", ":all:", "--dest", wheels, wanted, *TOOLS)
        except OSError, subprocess.SubprocessError:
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


def _fetch(tool: str, version: str, folder: Path) -> Path:
    """Install the newest Python whose version begins with ``version``, and return its path."""
    prefix = folder / f"{tool}-{version}"
    if tool == "uv":
        run("uv", "python", "install", "--no-bin", "--install-dir", prefix, version)
        return min(prefix.glob("*/bin/python3"))
    # Links would lead into micromamba's cache, in our home.
    run(*CONDA_CREATE, "--always-copy", "-p", prefix, f"python={version}")
    return prefix / "bin" / "python"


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
    run("chmod", "-R", "a+rX", source)
    path = f"{python.parent}:{os.defpath}"
    user.run(
        "sh", "-exc", "\n".join(script), PATH=path, PIP_NO_INDEX="1", PIP_FIND_LINKS=str(wheels)
    )


if __name__ == "__main__":
    main()
