"""Find the lines of the built-in cluster that have changed in its git checkout."""

from __future__ import annotations

import ast
import hashlib
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path
from types import CodeType
from typing import Final

from msgspec import Struct

from hearsay.base.errors import BadOption
from hearsay.campaign.code_changes.code_under_test import git_output
from hearsay.system_under_test.programs.processes.line_coverage import (
    Line,
    measured_command,
    measuring,
)
from hearsay.worlds.world_choice import simulated_system

CHECKOUT: Final = Path(__file__).resolve().parents[3]
CLUSTER: Final = "system_under_test/gossip_raft"
NO_BASE: Final = "none"
_DEFAULT_BASES: Final = ("origin/HEAD", "origin/main", "main", "HEAD")
_CLUSTER_PATHSPECS: Final = (
    f"{CLUSTER}/*.py",
    f":!{CLUSTER}/simulation",
    f":!{CLUSTER}/runtime/cluster.py",
    f":!{CLUSTER}/runtime/planted_bugs.py",
)
"""The cluster's code, without that which only serves Hearsay; ":!" excludes."""
_PLAIN_DIFF: Final = (
    "diff",
    "--no-ext-diff",
    "--no-textconv",
    "--no-color",
    "--inter-hunk-context=0",
)


class ChangedLines(Struct, frozen=True, kw_only=True):
    """The lines of code that differ from the commit ``base``.

    Attributes:
        checkout: The top folder of the repository.
        digest: A digest of the changed files, so that a campaign resumes only for the same ones.
        at_import: Those of ``lines`` that a worker executes before its first run.
    """

    checkout: str
    base: str
    digest: str
    lines: frozenset[Line]
    at_import: frozenset[Line]


def changed_lines(base: str | None, checkout: Path = CHECKOUT) -> ChangedLines | None:
    """Return what has changed since the checkout left ``base``, committed or not; or ``None``.

    Raises:
        BadInput: ``base`` is given, but git does not know it.
    """
    if base == NO_BASE:
        return None
    # An installed copy may lie in the repository of a user's project.
    if (checkout / ".git").exists():
        for name in (base,) if base else _DEFAULT_BASES:
            if commit := git_output(checkout, "merge-base", "--end-of-options", name, "HEAD"):
                return _changes_since(checkout, name, commit)

    if base:
        raise BadOption("--base", f"{base!r} is not in the git history of {checkout}")
    return None


def _changes_since(checkout: Path, base: str, commit: str) -> ChangedLines | None:
    def files(*command: str) -> set[str]:
        return set(git_output(checkout, *command, "-z", "--", *_CLUSTER_PATHSPECS).split("\0"))

    untracked = files("ls-files", "--others", "--exclude-standard")
    lines: set[Line] = set()
    digest = hashlib.sha256()
    for name in sorted(untracked | files(*_PLAIN_DIFF, "--name-only", commit)):
        if (path := checkout / name).is_file():
            source = path.read_bytes()
            digest.update(source)
            reported_line_of = _code_lines(source)
            changed = set(reported_line_of)
            if name not in untracked:
                changed.intersection_update(_added_lines(checkout, commit, name))
            lines.update((str(path), reported_line_of[number]) for number in changed)

    if not lines:
        return None
    return ChangedLines(
        checkout=str(checkout),
        base=base,
        digest=digest.hexdigest(),
        lines=frozenset(lines),
        at_import=_executed_at_import(lines),
    )


def _added_lines(checkout: Path, commit: str, name: str) -> Iterator[int]:
    diff = git_output(checkout, *_PLAIN_DIFF, "--unified=0", commit, "--", name)
    # A hunk begins with "@@ -7,2 +9,3 @@": 3 new lines from line 9.  A count of 1 is left out.
    for first, count in re.findall(r"^@@ \S+ \+(\d+),?(\d*)", diff, re.MULTILINE):
        yield from range(int(first), int(first) + int(count or 1))


def _code_lines(source: bytes) -> dict[int, int]:
    """Map each line of code to the line that Python reports when it executes that code.

    That is mostly the line itself. But the second line of a long string, for example, has no
    instruction of its own, and maps to the first. Comments and docstrings are left out.
    """
    texts = enumerate(map(bytes.strip, source.splitlines()), start=1)
    written = {number for number, text in texts if text and not text.startswith(b"#")}
    try:
        tree = ast.parse(source)
        reported = set(_instruction_lines(compile(tree, "", "exec", dont_inherit=True)))
    except SyntaxError:  # None of its lines can run.
        return {number: number for number in written}

    code: dict[int, int] = {}
    for node in ast.walk(tree):  # Inner expressions come later, and so they win.
        if isinstance(node, ast.stmt) and _is_unreachable(node, reported):
            code[node.lineno] = node.lineno  # So it is listed as never executed.
        if isinstance(node, ast.Expr | ast.expr):
            span = range(node.lineno, (node.end_lineno or 0) + 1)
            if isinstance(node, ast.Expr) and isinstance(node.value, ast.Constant):  # A docstring.
                written.difference_update(span)
            elif node.lineno in reported:
                code |= dict.fromkeys(span, node.lineno)
    code |= {number: number for number in reported}
    return {number: code[number] for number in written & code.keys()}


def _is_unreachable(statement: ast.stmt, reported: set[int]) -> bool:
    """Return whether the compiler has removed ``statement``, as it does after a ``return``."""
    match statement:
        case ast.Global() | ast.Nonlocal() | ast.AnnAssign(value=None):
            return False  # A declaration has no instructions.
        case _:
            return reported.isdisjoint(range(statement.lineno, (statement.end_lineno or 0) + 1))


def _instruction_lines(code: CodeType) -> Iterator[int]:
    yield from (number for _, _, number in code.co_lines() if number)
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield from _instruction_lines(constant)


def _executed_at_import(lines: set[Line]) -> frozenset[Line]:
    """Import the simulator in a new process, since this one has loaded the cluster unmeasured."""
    executed: set[Line] = set()
    with measuring((path for path, _ in lines), executed, only_children=True):
        command = measured_command(type(simulated_system().simulator()).__module__)
        # If the import fails, so will the runs, which then say why.
        subprocess.run(command, capture_output=True, check=False)  # noqa: S603  Our own module.
    return frozenset(executed & lines)
