"""``hearsay list systems``: show and copy the files that describe systems."""

from __future__ import annotations

import ast
import re
from collections.abc import Mapping
from dataclasses import asdict, dataclass
from importlib.util import find_spec
from pathlib import Path

from hearsay.base.errors import BadInput, BadOption
from hearsay.base.exit_codes import ExitCode
from hearsay.base.shell_words import quote_word
from hearsay.base.spelling import not_one_of
from hearsay.cli.output.printing import print_docstring, print_json, print_text
from hearsay.cli.output.terminal import print_columns
from hearsay.options.system_table import SYSTEMS
from hearsay.system_under_test.interface.system import System


@dataclass(frozen=True, slots=True)
class SystemInfo:
    """The description of a bundled system, as read from its Python file.

    Attributes:
        name: The name for ``--system``.
        text: The file's docstring.
        options: The values that each option can have, the default first.
    """

    name: str
    text: str
    options: Mapping[str, tuple[str, ...]]

    @property
    def summary(self) -> str:
        return self.text.partition("\n")[0]

    @property
    def settings(self) -> str:
        pairs = " ".join(f"{name}={'|'.join(values)}" for name, values in self.options.items())
        return pairs and f"Options: {pairs}"


def read_system_info(name: str) -> SystemInfo:
    """Read the description of a system that comes with Hearsay.

    The system's Python file is parsed, not imported, because the database's client library may not
    be installed.

    Raises:
        BadInput: No system has that name.
    """
    tree = ast.parse(file_of(name).read_text(encoding="utf-8"))
    classes = (node for node in tree.body if isinstance(node, ast.ClassDef))
    options = {}
    for line in (line for definition in classes for line in definition.body):
        # An option is an annotated attribute with a default, unless ``System`` itself has it.
        match line:
            case ast.AnnAssign(target=ast.Name(id=attribute), value=ast.expr() as default):
                if not hasattr(System, attribute):
                    options[attribute] = _values(line.annotation, default)
            case _:
                pass
    return SystemInfo(name, (ast.get_docstring(tree) or "").strip(), options)


def file_of(name: str) -> Path:
    """Return the file that describes a system; raise ``BadInput`` if none has that name."""
    if name not in SYSTEMS:
        raise BadInput(not_one_of(name, SYSTEMS))
    spec = find_spec(SYSTEMS[name].module)
    assert spec is not None
    return Path(str(spec.origin))


def _values(kind: ast.expr, default: ast.expr) -> tuple[str, ...]:
    """Return an option's default, followed by the other values if its type is a ``Literal``."""
    if isinstance(default, ast.Call):  # option(default, "its meaning")
        default = default.args[0]
    first = str(ast.literal_eval(default))
    if not isinstance(kind, ast.Subscript):
        return (first,)
    values = map(str, ast.literal_eval(kind.slice))
    return first, *(value for value in values if value != first)


def show_systems(name: str | None, *, as_json: bool) -> ExitCode:
    """Print a line for each system that comes with Hearsay, or everything about one.

    Raises:
        BadInput: No system has that name.
    """
    infos = [read_system_info(system) for system in ([name] if name else SYSTEMS)]
    if as_json:
        print_json([asdict(info) for info in infos])
    elif name is None:
        print_columns([(info.name, f"{info.summary} {info.settings}".rstrip()) for info in infos])
    else:
        print_docstring(infos[0].text)
        if options := infos[0].options:
            print_text("\nOptions (--set NAME=VALUE) with their values, the default first:\n")
            print_columns([(option, ", ".join(values)) for option, values in options.items()])
        print_text()
        if "hearsay run" not in infos[0].text:
            print_text(f"To test it:    hearsay run --system {name}")
        print_text(
            f"To change it:  hearsay list systems {name} --copy my_{name.replace('-', '_')}.py"
        )
    return ExitCode.VALID


def copy_system(name: str | None, destination: Path) -> ExitCode:
    """Copy the source file of the bundled system ``name`` to the path ``destination``.

    Raises:
        BadInput: No system has that name, or there is such a file already.
    """
    if name is None:
        raise BadOption("--copy", f"name the system to copy: {', '.join(SYSTEMS)}")
    write_new_file(destination, read_system_file(file_of(name), destination))
    print_text(f"Wrote {destination}. To test it: hearsay run {quote_word(str(destination))}")
    return ExitCode.VALID


def read_system_file(source: Path, destination: Path) -> bytes:
    """Return the text of ``source``; raise ``BadInput`` if ``destination`` cannot be its name."""
    text = source.read_text(encoding="utf-8")
    if destination.suffix != ".py":
        raise BadInput(f"{destination}: the name of the file must end with .py")
    if re.search(rf"^(import|from) {re.escape(destination.stem)}[ .\n]", text, re.MULTILINE):
        raise BadInput(
            f"{destination}: this name would shadow a package that the file imports; choose another"
        )
    return text.encode()


def write_new_file(destination: Path, text: bytes) -> None:
    """Create a file; raise ``BadInput`` if it exists already, or cannot be written."""
    try:
        with destination.open("xb") as file:
            file.write(text)
    except FileExistsError:
        raise BadInput(
            f"{destination} already exists, so it was not written; move it away, or pass another"
            " file name to this command"
        ) from None
    except OSError as error:
        raise BadInput(f"{destination}: cannot write it: {error.strerror}") from error
