"""Find the code of a stored run in the current project.

The *project* is the git repository around the current directory, or else that directory.  A run may
come from another checkout, or from a stranger:

1. A path into the checkout that made the run means the same path in the project.
2. No code is loaded from the run's store, unless the user names it.
3. To look at a run, only Hearsay's own code and files of the project are loaded.  A repetition
   starts programs anyway, so it may also load installed modules, and files elsewhere.
"""

from __future__ import annotations

import os
import re
import subprocess
import sysconfig
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Final

from msgspec import structs

from hearsay.base.errors import BadInput
from hearsay.base.loading import files_of_module, is_hearsay_file
from hearsay.runs.record import RunRecord
from hearsay.runs.store import LATEST, RunDirectory
from hearsay.runs.system_table import SYSTEMS

_IMPORT_PATH: Final = re.compile(
    r"(?P<source>[^\0]+\.py|\w+(\.\w+)*)(?P<name>:\w+(\.workloads\[[\w-]+])?|)"
)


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


def resolve_in_project(
    run: RunDirectory, overrides: Mapping[str, object] | None = None, *, for_rerun: bool = False
) -> RunDirectory:
    """Return ``run`` with a record that names code of the project; this imports none of it.

    Args:
        overrides: Replacements for the options that name code, and for the digests of images.
        for_rerun: True if the run is to be made again.

    Raises:
        BadInput: ``run.json`` is broken, or names code that is missing or must not be loaded.
    """
    if run.is_trusted:
        return run
    record = run.read_record()
    relocation = find_relocation(run, for_rerun=for_rerun)
    code = _import_paths(record)
    if not for_rerun:
        code.pop("system", None)
    changes = dict(overrides or {})
    for field in code:
        if field not in changes:
            changes[field] = _locate(run, field, code[field], relocation, for_rerun=for_rerun)
    settings = {name: relocation.apply(text) for name, text in record.options.settings.items()}
    options = structs.replace(record.options, settings=settings, **changes)
    return replace(run, is_trusted=True, local_options=options)


def find_relocation(run: RunDirectory, *, for_rerun: bool) -> Relocation:
    """Return where the checkout that made ``run`` is here: in the first folder with its files.

    Raises:
        BadInput: ``run.json`` is broken.
    """
    record = RunDirectory(run.path).read_record()
    cwd = Path.cwd()
    folder = Path(record.folder or cwd)
    beside_store = _store_of(run).parent
    candidates = [Relocation(folder, cwd)]
    if record.repository and (top := repository_root()):
        candidates.insert(0, Relocation(Path(record.repository), top))
    is_unmoved = run.path.is_relative_to(record.repository or folder)
    if for_rerun and not is_unmoved and cwd.is_relative_to(beside_store):
        candidates.append(Relocation(folder, beside_store))
    files = list(_referenced_files(record, folder))
    for relocation in candidates:
        if any(
            _is_file(relocation.apply(str(it))) for it in files if it.is_relative_to(relocation.old)
        ):
            return relocation
    return Relocation(folder, folder) if is_unmoved else candidates[0]


def _import_paths(record: RunRecord) -> dict[str, str]:
    """Return the options that name code."""
    options = record.options
    system = record.system_place or options.system
    code = {
        "system": "" if system in SYSTEMS else system,
        "workload_place": options.workload_place,
        "inspector": options.inspector,
    }
    return {field: text for field, text in code.items() if text}


def _referenced_files(record: RunRecord, folder: Path) -> Iterator[Path]:
    """Yield the files that a run in ``folder`` may mean by its code and its settings."""
    for text in _import_paths(record).values():
        yield folder / source_file(text)
    yield from (folder / text for text in record.options.settings.values())


def source_file(import_path: str) -> str:
    """Return the file of "FILE.py:NAME", or the likely one of "package.module:NAME"."""
    source = import_path.rpartition(":")[0] or import_path
    return source if source.endswith(".py") else f"{source.replace('.', '/')}.py"


def _locate(
    run: RunDirectory, field: str, text: str, relocation: Relocation, *, for_rerun: bool
) -> str:
    """Return the import path that ``text`` stands for here, if it may be loaded."""
    if (parts := _IMPORT_PATH.fullmatch(text)) is None:
        raise BadInput(f"{run.record}: {field}: {text!r} is neither FILE.py:NAME nor MODULE:NAME")
    if (source := relocation.apply(parts["source"])) == "__main__":
        return text  # This notebook or script runs already.
    if source.endswith(".py"):
        source = os.path.realpath(source)
        files = [Path(source)] if source.endswith(".py") and _is_file(source) else []
    else:
        files = files_of_module(source)
    foreign = [file for file in files if not is_hearsay_file(file)]
    if not files:
        problem = "was not found"
    elif any(_is_in_store(file, run) for file in foreign):
        problem = "is in a store of runs, so it is not loaded"
    elif not for_rerun and not all(map(_is_in_project, foreign)):
        problem = "is not in the current project, so it is not loaded"
    elif not for_rerun and any(_may_be_downloaded_with(file, run) for file in foreign):
        problem = "may have come with the run, and git does not track it, so it is not loaded"
    elif not for_rerun and foreign and _is_in_store(Path.cwd(), run):  # Imports look there, too.
        problem = "is not loaded while the current directory is in a store of runs"
    else:
        return source + parts["name"]
    is_workload = field == "workload_place" and not text.endswith("]") and not for_rerun
    option = "--workload FILE.py:NAME" if is_workload else "--system FILE.py"
    advice = option if for_rerun else f"{run.command('check')} {option}"
    raise BadInput(
        f"{run.record}: {field}: {source} {problem}; go to your checkout of the project, or name"
        f" your code: {advice}"
    )


def _store_of(run: RunDirectory) -> Path:
    """Return the folder that came with ``run``: its store, unless it was taken out of that."""
    folder = run.path.resolve()
    store = folder.parent.parent
    if folder.parent.name == run.read_record().options.workload or (store / LATEST).is_symlink():
        return store
    return next((it for it in (store, folder.parent) if not Path.cwd().is_relative_to(it)), folder)


def _is_in_store(path: Path, run: RunDirectory) -> bool:
    """Return whether ``path`` is in the store of ``run``, or in a run of another store."""
    runs = (RunDirectory(folder) for folder in (path, *path.parents))
    return path.is_relative_to(_store_of(run)) or any(map(RunDirectory.is_hearsay_run, runs))


def _may_be_downloaded_with(file: Path, run: RunDirectory) -> bool:
    """Return whether ``file`` may be part of a download, which can hold ``run`` at any depth."""
    if Path.cwd().is_relative_to(os.path.commonpath((file, run.path.resolve()))):
        return False
    command = ("git", "--literal-pathspecs", "ls-files", "--error-unmatch", "--", file)
    try:
        return subprocess.run(command, capture_output=True, check=False).returncode != 0  # noqa: S603  The file is only an argument.
    except FileNotFoundError:
        return True


def _is_in_project(file: Path) -> bool:
    """Return whether ``file`` is in the project, and not in a Python that is installed there."""
    return (
        file.is_relative_to(repository_root() or Path.cwd())
        and not file.is_relative_to(Path(sysconfig.get_path("stdlib")).resolve())
        and {"site-packages", "dist-packages"}.isdisjoint(file.parts)
    )


def _is_file(text: str) -> bool:
    return os.path.isfile(text)  # noqa: PTH113  It never raises, whatever the text is.
