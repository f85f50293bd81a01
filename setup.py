"""Refuse to build from a checkout without its links; ``pyproject.toml`` has everything else.

Most packages are symbolic links in ``hearsay/``. Where links are not supported, git checks them out
as small text files, and the wheel would silently lack these packages.
"""

from pathlib import Path

from setuptools import setup

LINKED = ("checker", "histories", "nemesis", "protos", "system_under_test", "workloads")

package = Path(__file__).parent / "hearsay"
if missing := [f"hearsay/{name}" for name in LINKED if not (package / name).is_dir()]:
    raise SystemExit(
        f"cannot build Hearsay: the symbolic links {', '.join(missing)} lead to no folder;"
        " clone it with: git clone -c core.symlinks=true"
    )
setup()
