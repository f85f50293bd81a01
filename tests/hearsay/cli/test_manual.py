"""``hearsay docs`` shows the pages, and Hearsay points to nothing that a user of pip lacks."""

from __future__ import annotations

import re
import tomllib
from collections.abc import Iterator

import pytest
from rich.console import Console

from hearsay.cli.manual import examples, find_page, pages
from hearsay.cli.output.markdown import MarkdownPage
from tests.commands import hearsay_here
from tests.tidy.source_tree import ROOT, python_files, relative

_TEMPLATES = (".html", ".jinja", ".toml", ".txt", ".yml")
_POINTER = re.compile(r"hearsay\s+docs\s+([a-z][\w/.-]*\w)")
_FILE_IN_A_FOLDER = re.compile(
    r"(?:--schedule|--system|hearsay campaign) (\w+/[\w/-]+\.(?:toml|py))"
)
_OF_THE_CHECKOUT = re.compile(
    r"(?<![\w/.])(?<!hearsay docs )(docs|examples|campaigns)/[\w/-]+\.(md|py|toml)"
    r"|\b(ARCHITECTURE|CONTRIBUTING|README)\.md"
)


def shipped_texts() -> Iterator[tuple[str, str]]:
    """Yield the name and text of all code and templates that a wheel has."""
    files = (path for path in (ROOT / "hearsay").rglob("*.*") if "node_modules" not in path.parts)
    templates = (file for file in files if file.is_file() and file.suffix in _TEMPLATES)
    for path in (*python_files(), *templates):
        if not relative(path).startswith(("tests/", "benchmarks/", "examples/", "noxfile")):
            yield relative(path), path.read_text(encoding="utf-8", errors="replace")


def test_pages_are_listed_with_their_titles() -> None:
    message = hearsay_here("docs").stdout
    assert re.search(r"^databases/etcd +etcd$", message, re.MULTILINE)
    assert all(re.search(rf"^{name}  +\S", message, re.MULTILINE) for name in pages())


@pytest.mark.parametrize(
    ("name", "file"),
    [
        ("faults", "docs/faults.md"),
        ("docs/faults.md#schedules", "docs/faults.md"),
        ("databases", "docs/databases/index.md"),
        ("etcd", "docs/databases/etcd.md"),
        ("store/system.py", "docs/store/system.py"),
        ("../examples/model.py", "examples/model.py"),
    ],
)
def test_a_pipe_gets_the_file_as_it_is(name: str, file: str) -> None:
    assert hearsay_here("docs", name).stdout == (ROOT / file).read_text(encoding="utf-8")


@pytest.mark.parametrize("name", ["", "nothing", "../pyproject.toml", "/etc/passwd", "hooks"])
def test_other_files_are_no_pages(name: str) -> None:
    done = hearsay_here("docs", name)
    assert (done.returncode, done.stdout) == (2, "")


def test_the_reference_shows_what_each_name_is() -> None:
    message = hearsay_here("docs", "reference").stdout
    assert re.search(r"^- `hearsay.Write\(key, value\)`", message, re.MULTILINE)
    assert re.search(r"^- `hearsay.check\(\w+, .*\)` \w+", message, re.MULTILINE)
    assert ":::" not in message
    assert "show_if_no_docstring" not in message


def test_a_terminal_gets_whole_tables_and_links_to_type() -> None:
    console = Console(width=30)
    with console.capture() as shown:
        console.print(MarkdownPage(f"| a | b |\n|---|---|\n| {'x' * 60} | y |"))
        console.print(MarkdownPage("[a](faults.md#b) [c](#d)"))
    assert shown.get().count("x") == 60
    assert "a (hearsay docs faults) c " in shown.get()


def test_the_package_has_every_schedule_and_system_file_that_its_pages_and_campaigns_name() -> None:
    named = {
        path
        for page in pages().values()
        for path in _FILE_IN_A_FOLDER.findall(page.read_text(encoding="utf-8"))
    }
    for campaign in ROOT.glob("campaigns/*.toml"):
        matrices = tomllib.loads(campaign.read_text(encoding="utf-8"))["matrix"]
        named |= {f"campaigns/{matrix['schedule']}" for matrix in matrices if "schedule" in matrix}

    assert {
        "examples/schedules/depose_leaders.toml",
        "campaigns/schedules/long-outages.toml",
    } <= named
    assert named <= {relative(path) for path in examples()}


@pytest.mark.deep
def test_hearsay_points_only_to_what_a_user_of_pip_can_open() -> None:
    texts = dict(shipped_texts())
    pointers = {page for text in texts.values() for page in _POINTER.findall(text)}
    assert len(pointers) > 5
    for page in pointers:
        find_page(page)
    paths = {
        (name, found[0])
        for name, text in texts.items()
        for found in _OF_THE_CHECKOUT.finditer(text)
    }
    assert paths == set()
