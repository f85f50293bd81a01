"""Find the system that the job is to test, without running the user's code."""

from __future__ import annotations

import symtable
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from hearsay.base.errors import BadInput
from hearsay.base.spelling import not_one_of
from hearsay.cli.scaffolding.starters import SYSTEM_FILE
from hearsay.options.system_table import SYSTEMS


@dataclass(frozen=True, slots=True)
class NamedSystem:
    """A system as a campaign file in ``folder`` names it: FILE.py, FILE.py:NAME or a name."""

    folder: Path
    system: str

    @property
    def file(self) -> Path | None:
        """Return the system's file, which may not exist yet; a bundled system has none."""
        return None if self.system in SYSTEMS else self.folder / _split(self.system)[0]


def find_system(given: str | None) -> NamedSystem:
    """Return the system that ``given`` names, or else the only one in the current directory.

    Raises:
        BadInput: ``given`` names no system, or the directory has several.
    """
    given = given or _only_system_file()
    if given in SYSTEMS:
        return NamedSystem(Path.cwd(), given)

    path, name = _split(given)
    file = Path(path)
    if file.is_dir():
        raise BadInput(
            f"{given} is a folder; name the file of your system, such as {file / SYSTEM_FILE}"
        )
    if file.suffix != ".py":
        raise BadInput(f"name a FILE.py or a bundled system: {not_one_of(given, SYSTEMS)}")
    will_write_starter = not name and not (file.is_symlink() or file.exists())
    if not will_write_starter:
        name = name or "system"
        if name not in _symbols(file).get_identifiers():
            raise BadInput(
                f"{file} has no {name!r}; assign your System to that variable, or name another one"
                f" as {file}:NAME"
            )
    return NamedSystem(file.parent.resolve(), Path(given).name)


def _split(given: str) -> tuple[str, str]:
    """Return the file and the NAME, or "", of FILE.py or FILE.py:NAME."""
    file, colon, name = given.rpartition(".py:")
    return (f"{file}.py", name) if colon else (given, "")


def _only_system_file() -> str:
    found = [path.name for path in sorted(Path().glob("*.py")) if _is_system_file(path)]
    if len(found) > 1:
        raise BadInput(
            f"several files here describe a system ({', '.join(found)}); name one, as in"
            f" 'hearsay init --ci {found[0]}'"
        )
    return found[0] if found else SYSTEM_FILE


def _is_system_file(path: Path) -> bool:
    """Return whether the file assigns ``system`` and mentions Hearsay."""
    with suppress(BadInput, KeyError):  # ``lookup`` raises the latter if there is no such name.
        return _symbols(path).lookup("system").is_assigned() and b"hearsay" in path.read_bytes()
    return False


def _symbols(file: Path) -> symtable.SymbolTable:
    try:
        return symtable.symtable(file.read_text("utf-8-sig", "replace"), str(file), "exec")
    except OSError as error:
        raise BadInput(f"{file}: cannot read it: {error.strerror}") from error
    except (SyntaxError, ValueError) as error:
        raise BadInput(f"{file} is not valid Python: {error}") from error
