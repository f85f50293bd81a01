"""Find the packages and add the documentation; ``pyproject.toml`` has everything else.

Most packages are symbolic links in ``hearsay/``. Pip unpacks the links of a zip archive as small
text files, and so does git where links are not supported. The top-level folders are then used.
"""

import shutil
import sys
from pathlib import Path

from setuptools import find_namespace_packages, find_packages, setup
from setuptools.command.build_py import build_py

LINKED = ("checker", "histories", "nemesis", "protos", "system_under_test", "workloads")
UNLINKED = [name for name in LINKED if not Path("hearsay", name).is_dir()]
MANUAL = (
    *("docs/**/*.md", "docs/store/*.py", "docs/findings/*.py"),
    *("examples/**/*", "campaigns/**/*.toml"),
)


class BuildWithManual(build_py):
    """Also copies the pages, and the files that they name, to where ``hearsay docs`` looks."""

    def run(self) -> None:
        if UNLINKED and self.editable_mode:
            raise SystemExit(
                "an editable installation needs the symbolic links in hearsay/;"
                " clone Hearsay with: git clone -c core.symlinks=true"
            )
        super().run()
        manual = Path(self.build_lib, "hearsay", "manual")
        shutil.rmtree(manual, ignore_errors=True)  # An earlier build may have left deleted pages.
        for path in (path for pattern in MANUAL for path in Path().glob(pattern)):
            if path.is_file() and "__pycache__" not in path.parts and not self.editable_mode:
                (manual / path).parent.mkdir(parents=True, exist_ok=True)
                shutil.copy(path, manual / path)


def packages_in(folder: str) -> list[str]:
    # For folders without ``__init__.py``, an editable installation would add a relative entry to
    # ``sys.path``.  A download with a folder of that name could then replace Hearsay's code.
    find = find_packages if "editable_wheel" in sys.argv else find_namespace_packages
    return find(include=[folder, f"{folder}.*"], exclude=["*node_modules*"])


setup(
    cmdclass={"build_py": BuildWithManual},
    packages=packages_in("hearsay")
    + [f"hearsay.{package}" for name in UNLINKED for package in packages_in(name)],
    package_dir={f"hearsay.{name}": name for name in UNLINKED},
)
