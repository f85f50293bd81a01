"""``hearsay docs``: list and show the pages of the documentation, and the files that they name."""

from __future__ import annotations

import inspect
import re
import sys
from dataclasses import is_dataclass
from pathlib import Path
from pkgutil import resolve_name
from typing import Final

from hearsay.base.errors import BadInput
from hearsay.base.exit_codes import ExitCode
from hearsay.base.spelling import did_you_mean
from hearsay.cli.output.markdown import MarkdownPage
from hearsay.cli.output.printing import print_text
from hearsay.cli.output.terminal import Terminal, print_columns

_PACKAGE: Final = Path(__file__).parents[1]
_EXAMPLE_GLOBS: Final = (
    "docs/store/*.py",
    "docs/findings/*.py",
    "examples/**/*",
    "campaigns/**/*.toml",
)
_DIRECTIVE: Final = re.compile(r"^::: (\S+)(\n +.*)*", re.MULTILINE)
"""A line with its options, in place of which the web site shows a name's documentation."""


def manual_root() -> Path:
    """Return the folder with docs/ and examples/: in a wheel (see setup.py), or a checkout."""
    shipped = _PACKAGE / "manual"
    return shipped if shipped.is_dir() else _PACKAGE.parent


def pages() -> dict[str, Path]:
    """Return the pages by their names, such as "faults" and "databases/etcd"; the index first."""
    folder = manual_root() / "docs"
    found = sorted(
        folder.rglob("*.md"), key=lambda path: (path.parent, path.stem != "index", path.stem)
    )
    return {path.relative_to(folder).with_suffix("").as_posix(): path for path in found}


def examples() -> list[Path]:
    """Return the files that come with the pages."""
    found = sorted(path for pattern in _EXAMPLE_GLOBS for path in manual_root().glob(pattern))
    return [path for path in found if path.is_file() and "__pycache__" not in path.parts]


def find_page(name: str) -> Path:
    """Return the page or example that ``name`` means, also if it is spelled as a link spells it.

    Raises:
        BadInput: There is none.
    """
    known = pages() | {
        path.relative_to(manual_root()).as_posix().removeprefix("docs/"): path
        for path in examples()
    }
    # For example, "../docs/faults.md#kill" becomes "faults".
    normalized = re.sub(r"^(\.\.?/)*(docs/)?|/?(\.md)?(#.*)?$", "", name)
    suffix_matches = [page for page in known if page.endswith(f"/{normalized}")]
    for page in (normalized, f"{normalized}/index", *suffix_matches):
        if page in known:
            return known[page]
    hint = f"{did_you_mean(normalized, known)} 'hearsay docs' lists all"
    raise BadInput(f"there is no page {name!r}; {hint.lstrip()}")


def list_pages() -> ExitCode:
    """Print the name and title of each page."""
    print_columns((name, _title(path)) for name, path in pages().items())
    print_text("\n'hearsay docs PAGE' shows a page; 'hearsay docs examples/run.py' an example.")
    print_text(
        f"The folders docs/, examples/ and campaigns/ that pages name are in {manual_root()}"
    )
    return ExitCode.VALID


def show_page(name: str) -> ExitCode:
    """Print a page: laid out in a terminal, and as it is in a pipe."""
    path = find_page(name)
    console = Terminal()
    text = _DIRECTIVE.sub(lambda found: _api_entry(found[1]), path.read_text(encoding="utf-8"))
    if path.suffix == ".md" and console.is_terminal:
        console.print(MarkdownPage(text), soft_wrap=False)
    else:
        sys.stdout.write(text)
    return ExitCode.VALID


def _api_entry(name: str) -> str:
    """Return a list item for a public name: its parameters, and how its docstring begins."""
    obj = resolve_name(name)
    if not (callable(obj) or inspect.ismodule(obj)):  # A constant has its type's docstring.
        return f"- `{name} = {obj}`"

    call = ""
    if inspect.isfunction(obj) or is_dataclass(obj) or hasattr(obj, "__struct_fields__"):
        public = (
            param for param in inspect.signature(obj).parameters.values() if param.name[0] != "_"
        )
        bare = inspect.Signature([param.replace(annotation=param.empty) for param in public])
        call = re.sub("<.*?>", "...", str(bare))
    summary = " ".join((obj.__doc__ or "").partition("\n\n")[0].split())
    return f"- `{name}{call}` {summary}".rstrip()


def _title(page: Path) -> str:
    heading = re.search(r"^# (.*)", page.read_text(encoding="utf-8"), re.MULTILINE)
    return heading[1].replace("`", "'") if heading else ""
