"""The notation as people type it: another spelling means the same, and damage is never misread."""

from __future__ import annotations

import random
import re

import pytest

from hearsay import check
from hearsay.histories.calls.call import Failed, Ok, Write
from hearsay.histories.errors import MalformedHistory
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation import describe_op
from hearsay.histories.text.notation_parser import is_notation, parse_history, parse_lines
from tests.ops import print_history

SEEDS = range(10)
WORD = re.compile(r"[a-z]{2,}")
"""Matches the notation's own words in ``random_lines``, whose keys have one letter."""
TIME = re.compile(r"(\d+) ms")


def random_lines(rng: random.Random) -> list[str]:
    """Return the calls of three processes on a register, of which some reads are wrong."""
    lines = []
    held = "nil"
    for number in range(1, 9):
        process = number % 3
        invoked = 10 * number + rng.randrange(5)
        completed = f"{invoked + rng.randrange(1, 20)} ms"
        seen = held if rng.random() < 0.8 else str(number - 3)
        match rng.randrange(6):
            case 0:
                what = f"write x {number}: failed (1 < 2)"
            case 1:
                what, process, completed = f"write x {number}: unknown", 10 + number, "?"
            case 2:
                what, held = f"cas x {held} -> {number}: swapped", str(number)
            case 3:
                what, held = f"write x {number}: ok", str(number)
            case _:
                what = f"read x -> {seen}"
        lines.append(f"process {process}: {what} [{invoked} ms, {completed}]")
    return lines


def respell(line: str, rng: random.Random) -> str:
    def time(found: re.Match[str]) -> str:
        ms = int(found[1])
        spellings = (f"{ms}ms", f"{ms / 1000} s", f"{ms}000 µs", f"{ms}000us", f"{ms}000000 NS")
        return rng.choice(spellings)

    line = TIME.sub(time, line)
    line = WORD.sub(lambda word: rng.choice((str.upper, str.title, str))(word[0]), line)
    line = line.replace(" -> ", rng.choice((" -> ", "->", " → ")))
    line = re.sub(r" (?!<|2\))", lambda _: rng.choice((" ", "  ", "\t", "\xa0", "\u202f")), line)
    return rng.choice(("", "  ", "# a remark\n\n")) + line + rng.choice(("", " \t", " # [1, 2]"))


def calls_of(history: History) -> set[object]:
    return {replace_fields(op, index=0) for op in history.ops}


def verdict(text: str) -> str:
    return check(parse_history(text), model="cas-register").word


@pytest.mark.parametrize("seed", SEEDS)
def test_another_spelling_gives_the_same_history_and_verdict(seed: int) -> None:
    rng = random.Random(seed)
    lines = random_lines(rng)
    clean = "\n".join(lines)
    expected = verdict(clean)
    for _ in range(5):
        rng.shuffle(lines)
        text = rng.choice(("\n", "\r\n", "\r")).join(respell(line, rng) for line in lines)
        assert calls_of(parse_history(text)) == calls_of(parse_history(clean)), text
        assert verdict(text) == expected


def test_the_random_histories_have_both_verdicts() -> None:
    verdicts = {verdict("\n".join(random_lines(random.Random(seed)))) for seed in SEEDS}
    assert verdicts >= {"valid", "invalid"}


@pytest.mark.parametrize("seed", SEEDS)
def test_a_dropped_unit_or_a_misspelled_word_is_refused(seed: int) -> None:
    rng = random.Random(seed)
    text = "\n".join(random_lines(rng))
    for time in TIME.finditer(text):
        with pytest.raises(MalformedHistory, match=f"the time {time[1]} has no unit"):
            parse_history(text[: time.end(1)] + text[time.end() :])
    for word in WORD.finditer(text):
        at = rng.randrange(*word.span())
        with pytest.raises(MalformedHistory):
            parse_history(text[:at] + "q" + text[at + 1 :])


@pytest.mark.parametrize("seed", SEEDS)
def test_a_lost_sign_or_a_line_that_is_cut_off_never_changes_the_history(seed: int) -> None:
    rng = random.Random(seed)
    lines = random_lines(rng)
    text = "\n".join(lines)
    for sign in re.finditer(r"[]:[,>?()\n]", text):
        with pytest.raises(MalformedHistory):
            parse_history(text[: sign.start()] + text[sign.end() :])
    for end in range(1, len(lines[0])):
        with pytest.raises(MalformedHistory):
            parse_history(lines[0][:end])


@pytest.mark.parametrize(
    ("time", "nanos"),
    [
        ("1s", 10**9),
        ("1.5ms", 1_500_000),
        (".5 s", 500_000_000),
        ("2 \N{MICRO SIGN}s", 2_000),
        ("2\N{GREEK SMALL LETTER MU}s", 2_000),
        ("1m30s", 90 * 10**9),
        ("1766700000.123456789 s", 1_766_700_000_123_456_789),
    ],
)
def test_a_time_is_written_like_a_duration_and_zero_needs_no_unit(time: str, nanos: int) -> None:
    (op,) = parse_history(f"0: write x 1 [0, {time}]").ops
    assert (op.invoked, op.completed) == (0, nanos)


@pytest.mark.parametrize(
    ("text", "location", "problem"),
    [
        ("0: read x -> 1 [5, 6 s]", (1, 17), "5 has no unit, but 6 s in line 1 has one; give"),
        ("0: write x 1 [1 s, 2 s]\n0: write x 2 [3, 4]", (2, 15), "3 has no unit"),
        ("0: write x 1 [events 1, 2]\n0: write x 2 [3 s, 4 s]", (1, 22), "1 has no unit"),
        ("0: write x 1 [events 1 s, 2 s]", (1, 22), "events are counted"),
        ("0: write x 1 [1.5, 2.5]", (1, 15), "write a number with its unit"),
        ("0: write x 1 [1,5 s, 2,5 s]", (1, 14), "such as [1.5 s, 2 s]"),
        ("0: write x 1 [0.1 ns, 0.2 ns]", (1, 15), "not a whole number of nanoseconds"),
        ("0: write x 1 [-1 s, 2 s]", (1, 15), "is negative"),
        ("0: write “x” 1 [1, 2]", (1, 10), 'is not a straight double quote; write "'),
        ("0: write 'x' 1 [1, 2]", (1, 10), "is not a straight double quote"),
        ('0: write x "a” [1, 2]', (1, 12), "is not closed with a straight"),
        ("0: read x \N{EN DASH}> 1 [1, 2]", (1, 11), "is a typographic dash"),
        ("0: write x\u200b 1 [1, 2]", (1, 11), "the invisible character U+200B"),
        ("process\u200e 0: write x 1 [1, 2]", (1, 8), "U+200E"),
        ("# first\u20280: write x 1 [1, 2]", (1, 8), "U+2028"),
        ("0: write x 1 [1, 2] 1: read x -> 2 [3, 4]", (1, 20), "only a # comment may follow"),
        ("0: read x -> None [1, 2]", (1, 14), "is not a value; an absent value is nil"),
        ("0: read x -> null [1, 2]", (1, 14), "is not a value; an absent value is nil"),
        ("0: read x -> unknown [1, ?]", (1, 14), "an outcome follows a colon"),
        ('0: write x "C:\\x" [1, 2]', (1, 12), "a backslash begins an escape"),
        ("0: read x -> [1, 2 [3, 4]", (1, 20), "is a ] missing?"),
        ("0: dequeue q: ok [1, 2]", (1, 15), "': nothing' if the queue was empty"),
        ("0: write x 1: failed (why [1, 2]", (1, 22), "the reason must end with )"),
    ],
)
def test_a_refusal_names_its_place_and_cause(
    text: str, location: tuple[int, int], problem: str
) -> None:
    with pytest.raises(MalformedHistory) as caught:
        parse_lines(text.split("\n"))
    assert problem in caught.value.problem
    assert (caught.value.line, caught.value.column) == location


@pytest.mark.parametrize("value", ["a\u2028b", "a\x85b", "a\tb", "a\xa0b", "“a” → # [1, 2]", "NIL"])
def test_a_quoted_text_is_taken_as_it_is(value: str) -> None:
    history = parse_history(f'0: write "{value}" "{value}" [1, 2]')
    assert history.ops[0].call == Write(value, value)
    assert parse_history(print_history(history)) == history


def test_other_scripts_are_printed_as_they_are_and_keys_keep_their_case() -> None:
    line = 'process 0: write "Мой ключ" "می\u200cروم\u3000値\\u001b\\u202e": ok  [events 1, 2]'
    assert describe_op(parse_history(line).ops[0]) == line


def test_a_list_may_mix_all_kinds_of_elements() -> None:
    (op,) = parse_history('0: read x -> [1,"a, ", nil, -2, 1.5, "\\"", 3 4,] [1, 2]').ops
    assert op.outcome == Ok((1, "a, ", None, -2, 1.5, '"', 3, 4))


def test_a_reason_may_hold_any_text() -> None:
    (op,) = parse_history("0: write x 1: FAILED (can't (“a”) [1, 2] \" # b) [1, 2] # (c)").ops
    assert op.outcome == Failed("can't (“a”) [1, 2] \" # b")


def test_the_times_order_calls_of_one_process_that_begin_together() -> None:
    history = parse_history("0: write x 2 [5, 6]\n0: write x 1 [5, 5]")
    assert [op.call for op in history.ops] == [Write("x", 1), Write("x", 2)]


def test_lines_order_calls_with_the_same_times_only_if_they_follow_the_times() -> None:
    lines = ["0: write x 1 [1, 2]", "0: write x 2 [5, 5]", "0: write x 3 [5, 5]"]
    assert parse_lines(lines).ops[-1].call == Write("x", 3)
    with pytest.raises(MalformedHistory, match="nothing tells which came first"):
        parse_lines(reversed(lines))


@pytest.mark.parametrize(
    ("start", "repeated"),
    [
        ("0: read x", " "),
        ("0:", " "),
        ("", "1"),
        ("0: ", "a"),
        ("0: write x ", "1"),
        ("0: write x ", "1 "),
        ('0: write x "', "\\n"),
        ("0: read x -> ", "["),
        ("0: read x -> [", "1, "),
        ("0: read x: failed (", ")["),
        ("0: read x -> 1 [1", " "),
    ],
)
def test_a_long_wrong_line_gets_a_short_message(start: str, repeated: str) -> None:
    # A parser that needs quadratic time would run into the time limit of the test.
    line = start + repeated * 300_000 + "!"
    is_notation(line)
    with pytest.raises(MalformedHistory) as caught:
        parse_history(line)
    assert len(str(caught.value)) < 500


@pytest.mark.parametrize(
    "line",
    ["process 0: oops", " Process\t1", "0: read x", "4 at n1: read", "op 7: process 0", "#", "#x"],
)
def test_the_first_line_shows_the_notation(line: str) -> None:
    assert is_notation(line)


@pytest.mark.parametrize(
    "line",
    [
        "0\t:invoke\t:read\tnil",
        "12:30:01 INFO",
        "1,2,3",
        "#_{}",
        "#jepsen.history.Op{",
        "{",
        "w(1,",
    ],
)
def test_other_formats_are_no_notation(line: str) -> None:
    assert not is_notation(line)
