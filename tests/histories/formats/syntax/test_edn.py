"""EDN and JSON are read as the same plain data."""

from __future__ import annotations

import json
import random
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from hearsay.base.saved_text import Location
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.formats.codecs.base import to_edn
from hearsay.histories.formats.entry import Data
from hearsay.histories.formats.syntax import json_text, text_file
from hearsay.histories.formats.syntax.edn import parse_values, without_comments
from hearsay.histories.formats.syntax.record_file import RecordFile
from hearsay.histories.formats.syntax.text_file import TextFile
from hearsay.histories.formats.syntax.tokens import DEPTH_MAX, BadSyntax, scan_spans

SCALARS = (
    st.none()
    | st.booleans()
    | st.integers()
    | st.floats(allow_nan=False, allow_infinity=False)
    | st.text()
)
DATA: st.SearchStrategy[Data] = st.recursive(
    SCALARS,
    lambda inner: st.lists(inner, max_size=4) | st.dictionaries(st.text(), inner, max_size=4),
    max_leaves=20,
)


def same(left: Data, right: Data) -> bool:
    """Compare values and their types, as 1, 1.0 and True are equal but not the same."""
    return repr(left) == repr(right)


@pytest.mark.deep
@given(st.lists(DATA))
def test_value_written_as_edn_is_read_back(data: list[Data]) -> None:
    text = " ".join(map(to_edn, data))
    assert same(sorted_maps(parse_values(text)), sorted_maps(data))


@pytest.mark.cpu_allowance(10)  # At its first text, Hypothesis makes a table of Unicode.
@given(st.lists(DATA))
def test_value_written_as_json_is_read_back(data: list[Data]) -> None:
    for indent in (None, 2):
        text = "\n".join(json.dumps(item, indent=indent) for item in data)
        assert same(json_text.parse_values(text, has_commas=False), data)


@pytest.mark.deep
@given(st.lists(DATA), st.randoms(use_true_random=False))
def test_the_exact_reader_finds_each_value_where_the_fast_one_does(
    data: list[Data], chance: random.Random
) -> None:
    blanks = (" ", ", ", "\n", "  ")
    text = "".join(to_edn(item) + chance.choice(blanks) for item in data)
    found = [parse_values(text[span.begin : span.end]) for span in scan_spans(text)]
    assert same([item for (item,) in found], parse_values(text))


def sorted_maps(value: Data) -> Data:
    match value:
        case list():
            return [sorted_maps(item) for item in value]
        case dict():
            return {key: sorted_maps(value[key]) for key in sorted(value, key=str)}
        case _:
            return value


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (r'{:a 1, "b\n" [nil true -2.5e1 +7N]}', [{"a": 1, "b\n": [None, True, -25.0, 7]}]),
        ("#{x b} (1 2) [] {} [{}]", [["x", "b"], [1, 2], [], {}, [{}]]),
        ('#inst "2020" #jepsen.history.Op{:index 0}', ["2020", {"index": 0}]),
        (r"\c \newline :k/w \" 5", ["c", "newline", "k/w", '"', 5]),
        ("-7 1/2 5M 1.50 1e400 ##Inf", [-7, "1/2", 5.0, 1.5, "1e400", "##Inf"]),
        ("[{[1 2] 3, {:a 1} 4, 5 6}]", [[{"[1 2]": 3, '{"a" 1}': 4, 5: 6}]]),
        (r"""{:a #"db-\d+\"" :b #'c/d}""", [{"a": 'db-\\d+\\"', "b": "#'c/d"}]),
        ("#_{:a 1} 1 #_ #_ 2 [3 #_4] 5 a#_b", [1, 5, "a#_b"]),
        ('{:a #_:b 1 #_"}" #_ #tag [2] :c "#_ ;"} ; #_', [{"a": 1, "c": "#_ ;"}]),
        ("{:n1 :k2 :v [1 2 3x 4\t5 -6]}", [{"n1": "k2", "v": [1, 2, "3x", 4, 5, -6]}]),
        (
            "123456789012345678901234567890 18446744073709551616",
            [123456789012345678901234567890, 18446744073709551616],
        ),
        (r'"\"\\\t\u00e9\ud83d\ude00" "a' + "\n\t" + 'b"', ['"\\\té\N{GRINNING FACE}', "a\n\tb"]),
        (
            "#v2.Op{:a1 [1 2 3 4 5]:nil (1 2 3 4) :b [1 2 3 4 5x]}",
            [{"a1": [1, 2, 3, 4, 5], "nil": [1, 2, 3, 4], "b": [1, 2, 3, 4, "5x"]}],
        ),
        (
            r'[#object[a.B 0x1f "a.B@1f"] \1 \u00e9 1.5E-3 a#1]',
            [[["a.B", "0x1f", "a.B@1f"], "1", "u00e9", 0.0015, "a#1"]],
        ),
        ('"a 1 [2" "x"', ["a 1 [2", "x"]),
        ("{:process 22  :value [1 2  3]}", [{"process": 22, "value": [1, 2, 3]}]),
    ],
)
def test_values(text: str, expected: list[Data]) -> None:
    assert same(parse_values(without_comments(text)), expected)


@pytest.mark.parametrize(
    ("text", "at", "problem"),
    [
        ("{:a 1 ]}", 6, "']' is not allowed here"),
        ("[1 2} 3", 4, "'}' is not allowed here"),
        ("1 }", 2, "'}' is not allowed here"),
        ("{:a 1 :b}", 8, "a map has a key without a value"),
        ("{:a 1, :b 2, :a 3}", 13, ":a occurs twice in one map"),
        ('{"a" 1, :a 3}', 8, ":a occurs twice in one map"),
        ("[{:a 1, :a 3}]", 8, ":a occurs twice in one map"),
        ("{:a 1 2 :b}", 6, "cannot begin the name of a field"),
        ("[1 010]", 3, "must not begin with 0"),
        ("[" * 100, DEPTH_MAX, f"nested deeper than {DEPTH_MAX} levels"),
        (r'[1 "\ud800"]', 3, "unpaired surrogate"),
        (r'[1 "\q"]', 3, "an unknown escape"),
        ("[1 " + "7" * 10**6 + "]", 3, "an integer has 1,000,000 digits"),
    ],
)
def test_the_first_character_that_is_wrong_is_found(text: str, at: int, problem: str) -> None:
    with pytest.raises(ValueError, match=r"."):
        parse_values(text)
    with pytest.raises(BadSyntax) as caught:
        list(scan_spans(text))
    assert caught.value.offset == at
    assert problem in caught.value.problem


ENTRIES = """\
; A comment, [ and {all}
[{:f :read, :value {:a 1}}  ; {another}
 {:f "}
 {", :value
  [{:b 2}
   {:c 3}]}
 {:f :write, :value 5}]
; the end ]
"""


@pytest.mark.parametrize("piece", [1, 2, 7, 30, 1000])
def test_a_file_is_read_piece_by_piece_with_the_same_locations(
    piece: int, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(text_file, "BLOCK_BYTES", piece)
    path = tmp_path / "history.edn"
    path.write_text(ENTRIES, encoding="utf-8-sig")
    documents = RecordFile(TextFile(path), is_json=False)
    assert list(documents.values()) == [
        {"f": "read", "value": {"a": 1}},
        {"f": "}\n {", "value": [{"b": 2}, {"c": 3}]},
        {"f": "write", "value": 5},
    ]
    locations = [documents.locate(number)[1]["value"] for number in range(3)]
    assert locations == [Location(2, 20), Location(5, 3), Location(7, 21)]
    assert documents.locate(2)[0] == Location(7, 2)


def test_a_value_without_end_is_refused_before_it_fills_the_memory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("hearsay.histories.formats.syntax.record_file.VALUE_CHARS_MAX", 1000)
    monkeypatch.setattr(text_file, "BLOCK_BYTES", 100)
    path = tmp_path / "history.edn"
    path.write_text('{:f :read}\n{:f "' + "x" * 5000)
    with pytest.raises(MalformedHistory, match=r"line 2, column 1: a value is longer than 1,000"):
        list(RecordFile(TextFile(path), is_json=False).values())
