"""Each kind of file that people save is read alike, however it was saved, or is clearly refused."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import NamedTuple

import pytest

from hearsay.base.errors import BadInput
from hearsay.base.files import SAVED_FILE_BYTES_MAX
from hearsay.base.names import NodeId
from hearsay.base.toml_lines import DEPTH_MAX, MalformedToml, line_of, parse
from hearsay.campaign.failures.known_failures import read_known_failures
from hearsay.campaign.spec import read_spec
from hearsay.nemesis.kinds.simulator_catalogue import SIMULATOR_CATALOGUE
from hearsay.nemesis.planning import toml_schedule
from hearsay.nemesis.schedules import schedule
from hearsay.planning.schedule_file import load_schedule
from hearsay.system_under_test.gossip_raft.runtime.configuration import load_configuration
from hearsay.system_under_test.gossip_raft.runtime.errors import ConfigurationError

NODES = tuple(map(NodeId, ("n0", "n1", "n2")))
FAULT = '[[fault]]\nat = "1 s"\nlasts = "1 s"\nkind = "kill"\ntarget = "leader"\n'
MATRIX = '[[matrix]]\nworld = "simulated"\nseeds = "1..2"\n'


class Kind(NamedTuple):
    name: str
    text: str
    reader: Callable[[Path], object]

    def read(self, folder: Path, content: bytes) -> object:
        file = folder / self.name
        file.write_bytes(content)
        return self.reader(file)

    def refusal(self, folder: Path, content: bytes) -> str:
        with pytest.raises((BadInput, ConfigurationError), match=self.name) as raised:
            self.read(folder, content)
        return str(raised.value)


def read_schedule(file: Path) -> object:
    return load_schedule(str(file), NODES, SIMULATOR_CATALOGUE)


SCHEDULE = Kind("schedule.toml", FAULT, read_schedule)
CONFIGURATION = Kind(
    "cluster.json",
    '{\n"cluster": "demo",\n"nodes": {"n0": {"address": "127.0.0.1:7001"}}\n}\n',
    load_configuration,
)
TYPED_KINDS = [
    SCHEDULE,
    Kind("campaign.toml", MATRIX, read_spec),
    Kind(
        "known.toml",
        '[[known]]\nsignature = "raft: two leaders"\nreason = "für später"\n',
        lambda file: read_known_failures(file, ()),
    ),
    CONFIGURATION,
]
STORED_SCHEDULE = Kind(
    "schedule.json", schedule.encode(toml_schedule.read(FAULT, NODES)).decode(), read_schedule
)
typed_kinds = pytest.mark.parametrize("kind", TYPED_KINDS, ids=lambda kind: kind.name)
all_kinds = pytest.mark.parametrize(
    "kind", [*TYPED_KINDS, STORED_SCHEDULE], ids=lambda kind: kind.name
)


@all_kinds
@pytest.mark.parametrize("line_end", ["\n", "\r\n", "\r"])
def test_a_byte_order_mark_and_line_ends_change_nothing(
    kind: Kind, line_end: str, tmp_path: Path
) -> None:
    saved = kind.text.replace("\n", line_end).encode("utf-8-sig")
    assert kind.read(tmp_path, saved) == kind.read(tmp_path, kind.text.encode())


@all_kinds
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "cp1252"])
def test_another_encoding_is_refused_with_the_right_one(
    kind: Kind, encoding: str, tmp_path: Path
) -> None:
    assert "save it as UTF-8" in kind.refusal(tmp_path, f"{kind.text}é".encode(encoding))


@typed_kinds
@pytest.mark.parametrize(
    ("plain", "typed", "named"),
    [
        (' "', " \u201c", "U+201C (left double quotation mark)"),
        (' "', '\xa0"', "U+00A0 (no-break space)"),
        (' "', ' \u200b"', "U+200B (zero width space)"),
    ],
)
def test_a_character_that_only_looks_like_ascii_is_named(
    kind: Kind, plain: str, typed: str, named: str, tmp_path: Path
) -> None:
    assert named in kind.refusal(tmp_path, kind.text.replace(plain, typed, 1).encode())


def test_only_the_line_of_an_error_is_searched_for_such_characters() -> None:
    with pytest.raises(MalformedToml, match=r"2: .* U\+201D"):
        parse('a = 1\nkind = "kill\u201d\n')
    with pytest.raises(MalformedToml, match=r"^2: Invalid value; found 'kill"):
        parse("# \u201cfine\u201d\nkind = kill  # \u201cfine\u201d\n")


@typed_kinds
def test_a_syntax_error_quotes_what_it_has_found(kind: Kind, tmp_path: Path) -> None:
    assert "found '```'" in kind.refusal(tmp_path, f"```\n{kind.text}```".encode())


@pytest.mark.parametrize("kind", [SCHEDULE, CONFIGURATION], ids=lambda kind: kind.name)
def test_an_empty_file_is_refused(kind: Kind, tmp_path: Path) -> None:
    assert "is empty" in kind.refusal(tmp_path, b"\n")


@all_kinds
def test_a_huge_file_is_refused_unread(kind: Kind, tmp_path: Path) -> None:
    content = kind.text.encode().ljust(SAVED_FILE_BYTES_MAX + 1)
    assert "larger than 4 MiB" in kind.refusal(tmp_path, content)


@typed_kinds
@pytest.mark.parametrize(
    ("value", "problem"), [("[" * 200_000, "nested"), ("9" * 5000, "64 bits")], ids=["deep", "long"]
)
def test_a_huge_value_is_refused(kind: Kind, value: str, problem: str, tmp_path: Path) -> None:
    text = kind.text.replace(' "', f' {value} "', 1)
    assert problem in kind.refusal(tmp_path, text.encode())


@pytest.mark.parametrize(
    "nested",
    [
        lambda depth: "a = " + "[" * depth + "]" * depth,
        lambda depth: ".".join("a" * depth) + " = 1",
        lambda depth: "[" + ".".join("a" * depth) + "]",
    ],
    ids=["lists", "key", "header"],
)
def test_toml_may_be_nested_up_to_the_limit(nested: Callable[[int], str]) -> None:
    assert parse(nested(DEPTH_MAX))
    with pytest.raises(MalformedToml, match="2: values are nested deeper than 64 levels"):
        parse("\n" + nested(DEPTH_MAX + 1))


def test_a_long_line_does_not_delay_the_search_for_a_field() -> None:
    # A pattern that backtracks would take hours for the second line.
    assert line_of(f'a = """\n[{" " * 100_000}\n"""\nb = 1', ("b",)) == 4


def test_a_matrix_with_too_many_combinations_is_refused(tmp_path: Path) -> None:
    values = list(range(1, 102))
    text = f"{MATRIX}rate = {values}\ntime = {values}"
    problem = Kind("campaign.toml", text, read_spec).refusal(tmp_path, text.encode())
    assert "has 10,201 combinations of options, more than 10,000" in problem
