"""Identify the code that a campaign tests, so that it resumes only for the same code."""

from __future__ import annotations

import hashlib
import os
import subprocess
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any, Final

from msgspec import Struct

from hearsay.base.user_errors import UserException, call_with_timeout
from hearsay.options.parsing import parse_system_settings, system_in
from hearsay.planning.system_file import load_system, system_directory
from hearsay.report.wording import shorten
from hearsay.system_under_test.interface.definition import with_settings
from hearsay.system_under_test.programs.images.cache import load_image

_VERSION_TIMEOUT_S: Final = 20.0
"""How long a program may take to print its version; a guess."""
_VERSION_CHARACTERS_MAX: Final = 120


class CodeUnderTest(Struct, frozen=True, kw_only=True):
    """The code that a campaign tests.  A campaign is resumed only if this is unchanged.

    Attributes:
        commit: The commit of the user's repository, followed by "+" if files have changed since;
            ``None`` if there is no repository, or it has no commit.
        changes: A digest of those changes.
        repository: The top folder of the repository, or empty.
        versions: What ``System.describe_version`` said, and the images, by the system's name.
    """

    commit: str | None = None
    changes: str = ""
    repository: str = ""
    versions: dict[str, str] = {}


def code_under_test(file: Path | None, runs: Iterable[Mapping[str, Any]]) -> CodeUnderTest:
    """Return the code tested by the campaign in ``file``, whose runs have these typed options.

    The repository is the first that holds a system's file, ``file``, or the current directory.
    """
    systems = dict.fromkeys(
        (system_in(raw_options), tuple(parse_system_settings(raw_options).items()))
        for raw_options in runs
    )
    versions = _versions(systems)

    paths = [Path(name.split(":")[0]) for name, _ in systems]
    if file is not None:
        paths.append(file)
    files = [path.resolve() for path in dict.fromkeys(paths) if path.is_file()]

    for folder in (*(path.parent for path in files), None):
        if top := git_output(folder, "rev-parse", "--show-toplevel"):
            changes = _uncommitted_changes(folder, top, files)
            return CodeUnderTest(
                commit=_describe_commit(folder, is_changed=bool(changes)),
                changes=hashlib.sha256(os.fsencode(changes)).hexdigest() if changes else "",
                repository=top,
                versions=versions,
            )
    return CodeUnderTest(versions=versions)


def _uncommitted_changes(folder: Path | None, top: str, files: Iterable[Path]) -> str:
    """Return the diff of the repository at ``top``, and those of ``files`` that it lacks."""
    changes = git_output(folder, "diff", "--no-ext-diff", "--no-textconv", "HEAD", "--")
    # Other files that git does not track, such as the run store, are no change.
    own_files = [str(path) for path in files if path.is_relative_to(top)]
    if own_files and (untracked := git_output(folder, "ls-files", "--others", "--", *own_files)):
        changes += untracked + git_output(folder, "hash-object", "--", *own_files)
    return changes


def _describe_commit(folder: Path | None, *, is_changed: bool) -> str | None:
    head = git_output(folder, "rev-parse", "--verify", "--short=12", "HEAD")
    if not head:
        return None
    return f"{head}+" if is_changed else head


def _versions(systems: Iterable[tuple[str, Iterable[tuple[str, str]]]]) -> dict[str, str]:
    """Map each system's name to its versions, of which other settings may select another."""
    versions: dict[str, list[str]] = {}
    for name, settings in systems:
        known = versions.setdefault(name, [])
        version = _version_of(name, dict(settings))
        if version and version not in known:
            known.append(version)
    return {name: ", ".join(known) for name, known in versions.items() if known}


def _version_of(name: str, settings: Mapping[str, str]) -> str:
    system = with_settings(load_system(name), settings)
    try:
        version = str(call_with_timeout(system.describe_version, seconds=_VERSION_TIMEOUT_S))
    except UserException as error:  # If the server is missing, the first run will say so.
        version = f"unknown: {error}"
    version = shorten(version.strip().partition("\n")[0], _VERSION_CHARACTERS_MAX)

    directory = system_directory(name)
    images = (
        f"{key}@{load_image(str(source), directory).digest:.19}"
        for key, source in system.images.items()
    )
    return " ".join(filter(None, (version, *images)))


def git_output(folder: Path | None, *arguments: str) -> str:
    """Return what git prints in ``folder``, or in the current directory; "" if it fails."""
    # Git distrusts another user's repository, as in a container, since its settings can run
    # programs.  But the campaign runs the code in ``folder`` anyway.
    trust = () if folder is None else ("-C", str(folder), "-c", "safe.directory=*")
    command = ["git", "--no-optional-locks", *trust, *arguments]
    try:
        process = subprocess.run(command, capture_output=True, check=True)  # noqa: S603  A fixed program.
    except OSError, subprocess.CalledProcessError:
        return ""
    return os.fsdecode(process.stdout).strip()
