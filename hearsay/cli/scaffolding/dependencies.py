"""Print the dependencies in the given ``pyproject.toml`` files, for the workflow's ``pip -r``.

``pip install .`` would fail for a project that is no package, and leave out the drivers of tests.
"""

from __future__ import annotations

import re
import sys
import tomllib
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from hearsay.base.installation import DISTRIBUTION

GROUPS: Final = ("dev", "test")


def dependencies_of(pyproject: Mapping[str, Any]) -> Iterator[str]:
    """Yield what a project requires, also in its dependency groups and extras named ``GROUPS``."""
    project = pyproject.get("project", {})
    groups = dict(pyproject.get("dependency-groups", {}))
    pending = list(project.get("dependencies", ()))
    for name in GROUPS:
        pending += [*project.get("optional-dependencies", {}).get(name, ()), *groups.pop(name, ())]

    # Leave out Hearsay (also if it is listed by the name of its import), the project itself, and
    # what uv takes from other sources: under these names, PyPI may have a stranger's packages.
    sources = pyproject.get("tool", {}).get("uv", {}).get("sources", ())
    private = set(map(_package_name, (DISTRIBUTION, "hearsay", project.get("name", ""), *sources)))

    while pending:
        if isinstance(entry := pending.pop(0), dict):
            pending += groups.pop(entry["include-group"], ())
        elif _package_name(entry) not in private:
            yield entry


def _package_name(requirement: str) -> str:
    """Return the normalized name (PEP 503)."""
    return re.sub(r"[-_.]+", "-", re.split(r"[^\w.-]", requirement.strip())[0]).lower()


if __name__ == "__main__":
    for path in map(Path, sys.argv[1:]):
        found = dependencies_of(tomllib.loads(path.read_text(encoding="utf-8")))
        sys.stdout.writelines(f"{requirement}\n" for requirement in found)
