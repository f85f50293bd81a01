"""No text of ours tells anyone to install ``hearsay``, which on PyPI is an unrelated program."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path

import pytest

from hearsay.base.installation import DISTRIBUTION
from tests.tidy.committed import unwanted
from tests.tidy.source_tree import PACKAGES, ROOT, relative

INSTALLS_BARE_NAME = re.compile(
    r"""
    (?: pip[3x]?\ (?:install|download|inject|upgrade) | pipx\ run | uvx
      | (?:uv|poetry|pdm)\ add | uv\ tool\ (?:install|run|upgrade) | --with | --from )
    (?: \ +[^\s`#&;|]+ )*?              # Options and other packages may come first.
    (?<!harness) \ +["']?hearsay        # After our distribution, the word is our command.
    (?![\w/-] | \.\w)                   # Otherwise it begins a longer name, or a path.
    """,
    re.VERBOSE,
)


def _files() -> Iterator[Path]:
    """Yield the project's files, except this one with its examples."""
    folders = (*PACKAGES, "campaigns", "docs", ".ci", ".github")
    below = (path for folder in folders for path in (ROOT / folder).rglob("*"))
    for path in (*ROOT.iterdir(), *below):
        if path.is_file() and path != Path(__file__) and not unwanted([relative(path)]):
            yield path


def test_the_code_and_the_package_agree_on_the_name() -> None:
    assert tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["name"] == DISTRIBUTION


@pytest.mark.deep
def test_no_file_has_a_command_that_installs_the_unrelated_package() -> None:
    texts = {relative(path): path.read_text("utf-8", "replace") for path in _files()}
    assert {"README.md", "docs/install.md", "hearsay/cli/scaffolding/wheel.py"} <= texts.keys()
    assert [name for name, text in texts.items() if INSTALLS_BARE_NAME.search(text)] == []


@pytest.mark.parametrize(
    "text",
    [
        "Run pip install hearsay.",
        "python -m pip install -U nox 'hearsay[redis]'",
        "uv pip install hearsay==0.2",
        'pip install "hearsay @ git+https://example.org/h"',
        "uv add --dev hearsay",
        "uv tool install --with redis hearsay",
        "uv run --with hearsay pytest",
        "`uvx hearsay run`",
        "pipx run hearsay",
    ],
)
def test_a_command_with_the_bare_name_would_be_seen(text: str) -> None:
    assert INSTALLS_BARE_NAME.search(text)


@pytest.mark.parametrize(
    "text",
    [
        "pip install hearsay-harness",
        "pip install './hearsay[redis]'",
        "pip install nox && hearsay init",
        "uvx --from hearsay-harness hearsay run",
    ],
)
def test_a_path_or_our_own_name_is_allowed(text: str) -> None:
    assert not INSTALLS_BARE_NAME.search(text)
