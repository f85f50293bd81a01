"""Find the code of a stored run, which may come from another checkout, or from a stranger.

1. To look at a run, a user's code is loaded only if the user names it, or made the run on this
   machine (``own_runs``).
2. A repetition starts the run's programs anyway, so it loads what the run names.  A path into the
   checkout that made the run then means the same path in the *project*: the git repository around
   the current directory, or else that directory.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from msgspec import structs

from hearsay.base.errors import BadInput
from hearsay.base.loading import files_of
from hearsay.options.system_table import SYSTEMS
from hearsay.store.own_runs import is_own, source_of, users_code
from hearsay.store.record import RunRecord
from hearsay.store.store import RunDirectory

_IMPORT_PATH: Final = re.compile(
    r"(?P<source>[^\0]+\.py|\w+(\.\w+)*)(?P<name>:\w+(\.workloads\[[\w-]+])?|)"
)

WITHOUT_WORKLOAD: Final[Mapping[str, object]] = {"workload_place": None}
"""The overrides for a caller that never loads the run's workload, and so need not trust it."""


@dataclass(frozen=True, slots=True)
class Relocation:
    """The folder ``old`` of the checkout that made a run is ``new`` here."""

    old: Path
    new: Path

    def apply(self, text: str) -> str:
        """Return the counterpart of a path below ``old``, and any other text as it is."""
        is_below = f"{text}/".startswith(f"{self.old}/")
        return f"{self.new}{text.removeprefix(str(self.old))}" if is_below else text


def repository_root() -> Path | None:
    """Return the top of the git repository around the current directory, if there is one."""
    folders = (Path.cwd(), *Path.cwd().parents)
    return next((folder for folder in folders if (folder / ".git").exists()), None)


def resolve_for_looking(
    run: RunDirectory, overrides: Mapping[str, object] | None = None
) -> RunDirectory:
    """Return ``run`` with a record whose code may be loaded to look at it; this imports none of it.

    Args:
        overrides: Replacements for the options that name code, and for the digests of images.

    Raises:
        BadInput: ``run.json`` is broken, or names code that must not be loaded.
    """
    if run.is_trusted:
        return run

    record = run.read_record()
    overrides = overrides or {}
    for field, text in users_code(record).items():
        if field not in overrides and not is_own(run.record, record):
            raise _untrusted_code_error(run, field, text)
    return replace(run, is_trusted=True, local_options=structs.replace(record.options, **overrides))


def _untrusted_code_error(run: RunDirectory, field: str, text: str) -> BadInput:
    # A path that ends in ".workloads[NAME]" leads into a system's file.
    is_workload = field == "workload_place" and not text.endswith("]")
    option = "--workload FILE.py:NAME" if is_workload else "--system FILE.py"
    exists = bool(files_of(source_of(text)))
    reason = "Hearsay has no record that you made this run" if exists else "it is missing"
    return BadInput(
        f"{run.record}: {field}: Hearsay does not load {text}, because {reason}; name your"
        f" own file: {run.command('check')} {option}"
    )


def resolve_for_rerun(run: RunDirectory, overrides: Mapping[str, object]) -> RunDirectory:
    """Return ``run`` with a record that names the project's files; this imports none of them.

    Args:
        overrides: Replacements for the options that name code, and for the digests of images.

    Raises:
        BadInput: ``run.json`` is broken, or names code that is missing.
    """
    record = run.read_record()
    relocation = find_relocation(run)
    changes = dict(overrides)
    for field, text in _import_paths(record).items():
        if field not in changes:
            changes[field] = _locate(run, field, text, relocation)
    settings = {name: relocation.apply(text) for name, text in record.options.settings.items()}
    options = structs.replace(record.options, settings=settings, **changes)
    return replace(run, is_trusted=True, local_options=options)


def find_relocation(run: RunDirectory) -> Relocation:
    """Return where the checkout that made ``run`` is here: in the first folder with its files.

    For example, CI made the run in /ci/app with the system /ci/app/db.py.  The user has downloaded
    it, and works in /home/me/app, which has a db.py.  So /ci/app is /home/me/app here.

    Raises:
        BadInput: ``run.json`` is broken.
    """
    record = RunDirectory(run.path).read_record()  # As stored, without ``run.local_options``.
    cwd = Path.cwd()
    folder = Path(record.folder or cwd)
    lies_in_its_checkout = run.path.is_relative_to(record.repository or folder)

    # The checkout may be this repository, this directory, or the one that holds the run's store.
    candidates = []
    if record.repository and (top := repository_root()):
        candidates.append(Relocation(Path(record.repository), top))
    candidates.append(Relocation(folder, cwd))
    store_parent = run.path.resolve().parent.parent.parent  # Runs lie in STORE/WORKLOAD/RUN.
    if not lies_in_its_checkout and cwd.is_relative_to(store_parent):
        candidates.append(Relocation(folder, store_parent))

    files = list(_referenced_files(record, folder))
    for relocation in candidates:
        movable = (file for file in files if file.is_relative_to(relocation.old))
        if any(_is_file(relocation.apply(str(file))) for file in movable):
            return relocation

    # None of the run's files was found.  For a downloaded run, guess the likeliest place.
    return Relocation(folder, folder) if lies_in_its_checkout else candidates[0]


def _import_paths(record: RunRecord) -> dict[str, str]:
    """Return the options that name code."""
    options = record.options
    system = record.system_place or options.system
    code = {
        "system": "" if system in SYSTEMS else system,
        "workload_place": options.workload_place,
        "inspector": "" if options.system in SYSTEMS else options.inspector,  # See inspector_class.
    }
    return {field: text for field, text in code.items() if text}


def _referenced_files(record: RunRecord, folder: Path) -> Iterator[Path]:
    """Yield the files that a run in ``folder`` may mean by its code and its settings."""
    for text in _import_paths(record).values():
        yield folder / source_file(text)
    yield from (folder / text for text in record.options.settings.values())


def source_file(import_path: str) -> str:
    """Return the file of "FILE.py:NAME", or the likely one of "package.module:NAME"."""
    source = source_of(import_path)
    return source if source.endswith(".py") else f"{source.replace('.', '/')}.py"


def _locate(run: RunDirectory, field: str, text: str, relocation: Relocation) -> str:
    """Return the import path that ``text`` stands for here."""
    if (parts := _IMPORT_PATH.fullmatch(text)) is None:
        raise BadInput(f"{run.record}: {field}: {text!r} is neither FILE.py:NAME nor MODULE:NAME")
    if (source := relocation.apply(parts["source"])) == "__main__":
        return text  # This notebook or script runs already.
    if not files_of(source):
        raise BadInput(
            f"{run.record}: {field}: {source} was not found; go to your checkout of the project, or"
            " name your code: --system FILE.py"
        )
    return (os.path.realpath(source) if source.endswith(".py") else source) + parts["name"]


def _is_file(text: str) -> bool:
    return os.path.isfile(text)  # noqa: PTH113  It never raises, whatever the text is.
