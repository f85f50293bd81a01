"""Follow a bug through nightly CI: it is found, accepted, tested, fixed, and brought back.

Each job runs the steps of the generated workflow in a new clone.  The developer has another
checkout, and learns of a job only through its summary and its artifact.
"""

from __future__ import annotations

import os
import re
import shlex
import shutil
from dataclasses import dataclass
from pathlib import Path
from typing import Final
from xml.etree import ElementTree as ET

import yaml

from tests.portable.user import UnprivilegedUser, run

COMMIT: Final = "git add -A .. && git -c user.name=me -c user.email=me@example.org commit -qm work"
NEW_PROJECT: Final = """
git init -q project && mkdir -p 'project/my store/tests' && cd project
echo __pycache__ > .gitignore
cp ../forgetful/s*.py 'my store'
echo 'def test_own(): pass' > 'my store/tests/test_own.py'
echo 'project.dependencies = ["psycopg[binary]", "pytest"]' > pyproject.toml
"$0" init --ci 'my store/system.py'
printf 'time = 6\\nrate = 50\\nfaults = "kill"\\nat_events = false\\n' >> 'my store/nightly.toml'
"""


@dataclass(frozen=True, slots=True)
class Job:
    """What a nightly job has left: its summary in Markdown, its JUnit file and its runs."""

    summary: str
    junit: ET.Element
    archive: Path

    @property
    def test_names(self) -> list[tuple[str | None, ...]]:
        elements = (*self.junit.iter("testsuite"), *self.junit.iter("testcase"))
        return [(element.get("classname"), element.get("name")) for element in elements]


class Project:
    """A repository with a nightly workflow, its developer's shell, and its runner."""

    def __init__(self, user: UnprivilegedUser, hearsay: Path, wheels: Path) -> None:
        self._user, self._jobs = user, 0
        self._variables = {
            "PATH": f"{user.folder / 'runner/bin'}:{os.defpath}",
            "XDG_CACHE_HOME": str(user.folder / "home"),
            "PIP_NO_INDEX": "1",
            "PIP_FIND_LINKS": str(wheels),
            "PIP_COMPILE": "0",
        }
        store = shutil.copytree(Path(__file__).with_name("store"), user.folder / "forgetful")
        run("chmod", "-R", "a+rX", store)
        user.run("bash", "-ec", NEW_PROJECT, hearsay)
        user.run(hearsay.with_name("python"), "-m", "venv", "runner")
        # The workflow must not change the settings of this machine.
        user.run("ln", "-s", "/bin/false", "runner/bin/sudo")

    def shell(self, script: str, code: int = 0) -> str:
        """Run ``script`` as the developer, and return its output."""
        where = "project/my store"
        return self._user.run("bash", "-ec", script, code=code, cwd=where, **self._variables)

    def night(self, code: int) -> Job:
        """Commit, and run the workflow; its campaign must end with ``code``."""
        self._jobs += 1
        user, temp = self._user, self._user.folder / f"job-{self._jobs}"
        clone, cache = temp / "clone", user.folder / "cache.tar"
        self.shell(f"{COMMIT} && git clone -q .. {clone}")
        variables = self._variables | {
            "CI": "true",
            "GITHUB_STEP_SUMMARY": str(temp / "summary.md"),
            "RUNNER_TEMP": str(temp),
            "LIMIT": "10s",
        }
        workflow = yaml.safe_load((clone / ".github/workflows/hearsay.yml").read_text())
        for step in workflow["jobs"]["nightly"]["steps"]:
            script = step.get("run", "")
            if "cache/restore" in step.get("uses", "") and cache.exists():
                script = f"tar -xf {cache}"
            elif "cache/save" in step.get("uses", ""):
                files = (
                    path for line in step["with"]["path"].splitlines() for path in clone.glob(line)
                )
                script = (
                    f"tar -cf {cache} {shlex.join(str(file.relative_to(clone)) for file in files)}"
                )
            expected = code if "-s nightly" in script else 0
            user.run("bash", "-ec", script, code=expected, cwd=str(clone), **variables)
        assert "runs" not in user.run("git", "status", "--porcelain", cwd=str(clone))
        shutil.rmtree(clone)  # The developer cannot reach the runner's files.
        junit = ET.parse(temp / "nightly/junit.xml").getroot()  # noqa: S314  Hearsay wrote it.
        return Job((temp / "summary.md").read_text(), junit, temp / "nightly/runs.tar.gz")


def walk_through(project: Project) -> None:
    shell = project.shell
    red = project.night(1)
    assert red.junit.find(".//failure") is not None
    shell("python -c 'import psycopg'")

    # The artifact works in another checkout, and does not disturb its tests.
    shell(f"tar -xzf {red.archive} && ls runs/campaigns/*/*/summary.html runs/*/*/report.html")
    assert "runs" not in shell("git status --porcelain")
    shrink = re.findall("^hearsay shrink .*", red.summary, re.MULTILINE)[0]
    assert "hearsay shrink" in shell(f"{shrink} --runs 4", 1)
    assert "1 passed" in shell("pytest -q")
    assert "1 passed" in shell("pytest -q -p no:hearsay")

    # The suggested entry holds with other seeds, and with a workload and a fault that are new.
    entry = re.findall(r"```toml\n(.*?)```", red.summary, re.DOTALL)[0]
    accepted = entry.replace('reason = ""', 'reason = "Bug 12."')
    shell(f"echo {shlex.quote(accepted)} >> known-failures.toml")
    known = project.night(0)
    assert "Known failures only" in known.summary
    assert "Earlier failure came back" in known.summary
    assert "set-full" not in red.summary
    shell("hearsay campaign nightly.toml --budget 1s --workload set-full --faults kill:terminate")

    # The committed test fails with the proof; two runs will do, since this bug always shows.
    test = re.findall("Test to commit: `(.*)`", red.summary)[0]
    shell(f"sed 's/^RUNS = [0-9]*/RUNS = 2/' runs/{test} > tests/test_bug_12.py")
    assert "1 passed, 1 deselected" in shell("pytest -q --strict-markers -m 'not hearsay'")
    failed = shell("pytest -q", 1)
    assert "These operations alone prove it" in failed
    report = re.findall("^report  (.*)", failed, re.MULTILINE)[0]
    shell(f"cd .. && test -f {shlex.quote(report)}")

    shell("sed -i 's/^IS_FIXED = .*/IS_FIXED = True/' server.py && echo > known-failures.toml")
    assert "2 passed" in shell("pytest -q")
    fixed = project.night(0)
    assert "Earlier failure did not come back" in fixed.summary

    shell("sed -i 's/^IS_FIXED = .*/IS_FIXED = False/' server.py")
    assert "It fails as before" in shell("pytest -q", 1)
    returned = project.night(1)
    assert "Earlier failure came back" in returned.summary
    assert red.test_names == known.test_names == fixed.test_names == returned.test_names
