"""Check our GitHub workflows, and all variants of the one that ``hearsay init --ci`` writes.

zizmor looks for security mistakes, such as an action that is not pinned to a commit. actionlint
checks the syntax and the expressions, and lets shellcheck check the scripts.

This is part of ``nox -s lint`` rather than a test, because it downloads the last two programs:
``python -m tests.tidy.workflows``.
"""

from __future__ import annotations

import io
import subprocess
import sys
from collections.abc import Iterator
from contextlib import chdir, redirect_stdout
from itertools import product
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Final
from unittest.mock import patch

from hearsay.cli.scaffolding import nightly_job
from tests.tidy.source_tree import ROOT

CONDA_PACKAGES: Final = ("actionlint=1.7.12", "shellcheck=0.11.0")
SYSTEMS: Final = ("system.py", "my store/system.py", "postgres")
ORIGINS: Final = (None, "git+https://example.org/h@c0")
"""Hearsay comes from a wheel in the user's repository, or from an address."""


def generated_workflows(folder: Path) -> Iterator[Path]:
    """Write each variant of the workflow into a project below ``folder``, and yield its path."""
    variants = product(SYSTEMS, ORIGINS, (False, True), (False, True))
    for number, (system, origin, deterministic, has_pyproject) in enumerate(variants):
        project = folder / f"project-{number}"
        (project / ".git").mkdir(parents=True)
        if has_pyproject:
            (project / "pyproject.toml").touch()
        with (
            chdir(project),
            redirect_stdout(io.StringIO()),
            patch.object(nightly_job, "install_url", return_value=origin),
            patch.object(nightly_job, "pack_wheel", return_value=b""),
        ):
            nightly_job.write_nightly(system, deterministic=deterministic)
        yield project / ".github/workflows/hearsay.yml"


def _conda_programs() -> Path:
    """Install ``CONDA_PACKAGES`` into our environment once; return the folder of their programs."""
    folder = Path(sys.prefix, "-".join(CONDA_PACKAGES))
    if not (folder / "complete").exists():
        install = (sys.executable, "-m", "tests.conda_forge", folder, *CONDA_PACKAGES)
        subprocess.run(install, check=True)
        (folder / "complete").touch()
    return folder / "bin"


def main() -> int:
    programs = _conda_programs()
    # GitHub has added this image after the last release of actionlint.
    new_image = ("-ignore", f'label "{nightly_job.RUNNER_IMAGE}" is unknown')
    actionlint = (programs / "actionlint", "-shellcheck", programs / "shellcheck", *new_image)
    zizmor = (Path(sys.executable).with_name("zizmor"), "-qq", "--offline", "--strict-collection")
    with TemporaryDirectory() as folder:
        workflows = (*ROOT.glob(".github/workflows/*"), *generated_workflows(Path(folder)))
        results = [
            subprocess.run([*tool, *workflows], check=False) for tool in (actionlint, zizmor)
        ]
    return 1 if any(result.returncode for result in results) else 0


if __name__ == "__main__":
    sys.exit(main())
