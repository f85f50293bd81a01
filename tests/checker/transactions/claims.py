"""What each sentence in a proof about transactions claims; see ``tests.checker.statements``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from itertools import combinations, product
from typing import Final

from hearsay.histories.calls.call import Failed, Ok
from hearsay.histories.final_reads import steps_of
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_value
from tests.checker.statements import (
    Facts,
    Step,
    claim,
    elements,
    is_at,
    is_shown_as,
    problems,
    steps,
)


def false_statements(facts: Facts) -> Iterator[str]:
    """Yield what is wrong with the headline, the explanation and the proof of an anomaly."""
    anomaly = facts.anomaly
    proof = [line for line in anomaly.details if not line.startswith("This violates")]
    for text in (anomaly.headline, anomaly.explanation, *proof):
        yield from problems(text, CLAIMS, facts)
    edges = re.findall(r"(T\d+) must precede (T\d+): ", "\n".join(proof))
    if [later for _, later in edges] != [earlier for earlier, _ in edges[1:] + edges[:1]]:
        yield f"no cycle: {edges}"


def _legend(facts: Facts, who: str, process: str, text: str) -> bool:
    (op,) = facts.ops(who)
    remaining = iter(steps(op))
    shown = re.findall(r"(read|write|append) (\S+) (?:-> )?(\[[^\]]*\]|\"[^\"]*\"|nil|-?\d+)", text)
    return (
        str(op.process) == process
        and isinstance(op.outcome, Failed) == text.endswith("(failed)")
        and isinstance(op.outcome, Ok) != text.endswith(("(failed)", "(unknown)"))
        and all(
            any(
                (access.is_write, access.key) == (verb != "read", key)
                and is_shown_as(access.value, value)
                for access in remaining
            )
            for verb, key, value in shown
        )
    )


def _has_in_order(facts: Facts, who: str, *wanted: Step) -> bool:
    """Return whether one transaction has these steps in this order, perhaps among others."""
    return any(
        all(
            access[:2] == step[:2] and is_shown_as(access.value, str(step.value))
            for access, step in zip(chosen, wanted, strict=True)
        )
        for op in facts.ops(who)
        for chosen in combinations(steps(op), len(wanted))
    )


def _op_read(facts: Facts, index: str, key: str, text: str) -> tuple[str, ...]:
    """Return the elements of the list that an operation read, if ``text`` shows it."""
    reads = facts.reads([facts.history.op(int(index))], key)
    return max((elements(read) for read in reads if is_shown_as(read, text)), key=len, default=())


def _append_order(facts: Facts, *groups: str) -> bool:
    other, second, key, one, first, _, text, index = groups
    seen = _op_read(facts, index, key, text)
    return (
        first in facts.writes(one, key)
        and second in facts.writes(other, key)
        and {first, second} <= set(seen)
        and seen.index(first) < seen.index(second)
    )


def _lacks(facts: Facts, reader: str, key: str, text: str | None, value: str) -> bool:
    return any(
        (text is None or is_shown_as(seen, text)) and value not in elements(seen)
        for seen in facts.reads(reader, key)
    )


def _missed(facts: Facts, *groups: str) -> bool:
    """Check "T1 read x -> 1, not the 2 that T2 wrote", and the reason that follows it."""
    reader, key, text, value, writer, reason = groups
    writer = reader if writer == "it" else writer
    if not _lacks(facts, reader, key, text, value) or value not in facts.writes(writer, key):
        return False
    pairs = list(product(facts.ops(writer), facts.ops(reader)))
    if found := re.fullmatch(r", as the read of .* -> (.*) in op (\d+) shows", reason):
        return value in _op_read(facts, found[2], key, found[1])
    if found := re.fullmatch(r" later, as the final read in op (\d+) shows", reason):
        return bool(_op_read(facts, found[1], key, value))
    if found := re.fullmatch(r", although it saw what (.*) wrote to (?:key )?(\S+)", reason):
        return _reads_from(facts, reader, found[2], found[1])
    if found := re.fullmatch(r", although the reader's own write to (?:key )?(\S+) .*", reason):
        return facts.writes(reader, found[1]) != [] != facts.writes(writer, found[1])
    reasons = {
        "": True,
        ", although other dependencies put the writer before the reader": True,
        " (no read ever saw it)": not facts.was_seen(key, value),
        f" after also reading {text}": _has_in_order(
            facts, writer, Step(False, key, text), Step(True, key, value)
        ),
        " later (assuming that each key is sequential or linearizable)": facts.has_assumptions,
        ", although the writer had finished before the reader began": any(
            one.completed < other.invoked for one, other in pairs
        ),
        **dict.fromkeys(
            (
                " in an earlier transaction",
                ", although the same process had made that write before",
            ),
            any(one.process == other.session and one.index < other.index for one, other in pairs),
        ),
    }
    return reasons.get(reason, False)


def _reads_from(facts: Facts, reader: str, key: str, writer: str) -> bool:
    seen = {
        element for answer in facts.reads(reader, key) for element in (*elements(answer), answer)
    }
    return not seen.isdisjoint(facts.writes(writer, key))


def _internal(facts: Facts, who: str, key: str, text: str, before: str) -> bool:
    earlier = [
        Step(not seen, key, seen or written)
        for seen, written in re.findall(
            r"read (?:key )?\S+ -> (\[[^\]]*\]|\S+)|(?:appended|written) (\S+)", before
        )
    ]
    return bool(earlier) and _has_in_order(facts, who, *earlier, Step(False, key, text))


def _differ(facts: Facts, *groups: str) -> bool:
    one, key, first, other, second, position, this, that = groups
    at = int(position) - 1
    return this != that and any(
        is_shown_as(a, first)
        and is_shown_as(b, second)
        and a[:at] == b[:at]
        and (a[at : at + 1], b[at : at + 1]) == ((this,), (that,))
        for a, b in product(facts.reads(one, key), facts.reads(other, key))
    )


def _misordered(facts: Facts, *groups: str) -> bool:
    one, first, key, second, other, text, _, relation, _ = groups
    lists = [elements(answer) for answer in facts.reads(other, key) if is_shown_as(answer, text)]
    return _has_in_order(facts, one, Step(True, key, first), Step(True, key, second)) and any(
        second in seen and first in seen[seen.index(second) :] for seen in lists
    ) == (relation == "before")


def _in_session(facts: Facts, process: str, key: str, text: str) -> bool:
    """Check that T1 and then T2 of one process did to ``key`` what ``text`` says."""
    (one,), (other,) = facts.ops("T1"), facts.ops("T2")
    first, second = ([*map(elements, facts.reads([op], key))] for op in (one, other))
    longest = max(map(elements, facts.reads(facts.history.ops, key)), key=len, default=())

    def positions(who: str) -> list[int]:
        written = facts.writes(who, key)
        return [
            longest.index(element) if element in longest else len(longest) for element in written
        ]

    if "shorter list" in text:
        is_true = min(map(len, second)) < max(map(len, first))
    elif "did not see" in text:
        is_true = any(value not in seen for value in facts.writes("T1", key) for seen in second)
    elif "comes before" in text:
        is_true = min(positions("T2")) < max(positions("T1"))
    elif "did not land" in text:
        is_true = min(positions("T2")) < max(map(len, first))
    else:
        known = (
            [(element,) for element in facts.writes("T1", key)] if "had written" in text else first
        )
        is_true = any(a != b for a, b in product(known, second))
    return is_true and str(other.session) == process == str(one.process) and one.index < other.index


def _witnesses(facts: Facts, writes: Sequence[Op]) -> Iterator[Op]:
    """Yield the operations of the proof that read a value which only one of ``writes`` wrote."""
    for write, op in product(writes, facts.evidence):
        for key in {step.key for step in steps_of(write.call)}:
            seen = {element for answer in facts.reads([op], key) for element in elements(answer)}
            if any(list(facts.writers(key, value)) == [write] for value in seen):
                yield op


def _missed_write(facts: Facts, *groups: str) -> bool:
    """Check a lost write by its operations: the write, the read, and the older value's write."""
    key, writer, value, reader, absent, older = groups
    read = facts.history.op(facts.anomaly.culprit or 0)
    writes = [op for op in facts.ops(writer) if value in facts.writes([op], key)]
    seen = facts.reads([read], key)
    if absent:
        is_missed = absent == value and any(value not in elements(answer) for answer in seen)
    else:
        sources = facts.writers(key, older)
        initial = describe_value(facts.history.initial.contents.get(key))
        is_older = older in ("nil", initial) and not sources
        is_older |= bool(facts.anomaly.given) or any(
            len(sources) == 1
            and sources[0] in facts.evidence
            and (sources[0].completed < op.invoked or older in facts.reads([op], key))
            for op in writes
        )
        is_missed = older in seen and is_older
    return (
        is_missed
        and f"process {read.process}" == (writer if reader == "the same process" else reader)
        and any(
            isinstance(op.outcome, Ok) and op.completed <= read.invoked
            for op in (*writes, *_witnesses(facts, writes))
        )
    )


_LATER_READ: Final = (
    r"(process \d+|the same process) (?:later )?read"
    r" (?:a (?:list|set) without <value>|the older value <value>)"
)

MISSED_WRITE_CLAIMS: Final = (
    claim(
        rf"^(?:Lost|Missed) write on <key>: <who> \w+ <value>, but {_LATER_READ}$", _missed_write
    ),
    claim(
        r"^<who> \w+ <value> to <key>, which was acknowledged at <time>,"
        rf" but {_LATER_READ} at <time>, in a call that began afterwards$",
        lambda f, who, value, key, acknowledged, reader, absent, older, answered: (
            _missed_write(f, key, who, value, reader, absent, older)
            and any(is_at(op.completed, acknowledged) for op in f.ops(who))
            and is_at(f.history.op(f.anomaly.culprit).completed, answered)
        ),
    ),
    claim(
        r"^<who> \w+ <value> to <key>, in a call whose effect <who> saw at <time>,"
        rf" but {_LATER_READ} at <time>, in a call that began afterwards$",
        lambda f, who, value, key, witness, seen, reader, absent, older, answered: (
            _missed_write(f, key, who, value, reader, absent, older)
            and any(
                op in f.ops(witness) and is_at(op.completed, seen)
                for op in _witnesses(f, f.ops(who))
            )
            and is_at(f.history.op(f.anomaly.culprit).completed, answered)
        ),
    ),
)

CLAIMS: Final = (
    claim(r"^<who> = op \d+, process <number>: <text>$", _legend),
    claim(r"^(?:But )?T\d+ must precede T\d+: ", lambda _: True),
    *MISSED_WRITE_CLAIMS,
    # Edges of cycles.
    claim(
        "<who> appended <value> to <key> after <who> appended <value>,"
        " as the read of <key> -> <seen> in op <number> shows",
        _append_order,
    ),
    claim(
        "a read saw the <value> that <who> appended to <key>, but no read saw the <value> that"
        " <who> appended",
        lambda f, first, one, key, second, other: (
            first in f.writes(one, key)
            and second in f.writes(other, key)
            and f.was_seen(key, first)
            and not f.was_seen(key, second)
        ),
    ),
    claim(
        "<who> read <key> -> <value>, which <who> wrote, and overwrote it with <value>",
        lambda f, other, key, old, one, new: (
            old in f.writes(one, key)
            and _has_in_order(f, other, Step(False, key, old), Step(True, key, new))
        ),
    ),
    claim(
        "<who> wrote <value> to <key>, and <who> overwrote it with <value>"
        r"(?:, as the final read in op <number> shows| \(assuming.*)",
        lambda f, one, old, key, other, new, final: (
            old in f.writes(one, key)
            and new in f.writes(other, key)
            and (_op_read(f, final, key, new) if final else f.has_assumptions)
        ),
    ),
    claim(
        "<who> read <key> -> <seen>, (?:which <who> wrote|whose (?:last element|<value>) was"
        " appended by <who>)$",
        lambda f, other, key, text, writer, value, appender: (
            f.has_read(other, key, text)
            and (value or text.strip("[]").split()[-1]) in f.writes(writer or appender, key)
        ),
    ),
    claim(
        r"<who> read <key> -> <seen>, (?:not|without) the <value> that (it|T\d+|process \d+)"
        " (?:wrote|appended)<text>_?$",
        _missed,
    ),
    claim(
        "process <number> executed <who>, then <who>",
        lambda f, process, one, other: any(
            str(a.process) == process == str(b.session) and a.index < b.index
            for a, b in product(f.ops(one), f.ops(other))
        ),
    ),
    claim(
        "<who> ended(?: at <time>,)? before <who> began(?: at <time>)?",
        lambda f, one, ended, other, began: any(
            a.completed < b.invoked
            and (not ended or (is_at(a.completed, ended) and is_at(b.invoked, began)))
            for a, b in product(f.ops(one), f.ops(other))
        ),
    ),
    # Reads that are wrong by themselves.
    claim(
        "<who> read <key> -> <seen>, but (?:it began as <seen>, and )?nobody ever wrote <seen>",
        lambda f, who, key, text, _, value: (
            f.has_read(who, key, text) and value not in f.writes(f.history.ops, key)
        ),
    ),
    claim(
        "<who> read <key> -> <seen>, but <who>, which wrote <value>, had failed",
        lambda f, who, key, text, writer, value: (
            f.has_read(who, key, text)
            and any(
                isinstance(op.outcome, Failed) and value in f.writes([op], key)
                for op in f.ops(writer)
            )
            and not f.writers(key, value)
        ),
    ),
    claim(
        "<who> read <key> -> <seen>, but <who>, which wrote <value>, went on to write <value>",
        lambda f, who, key, text, writer, old, new: (
            f.has_read(who, key, text)
            and text.strip("]").endswith(old)
            and _has_in_order(f, writer, Step(True, key, old), Step(True, key, new))
        ),
    ),
    claim("<who> read <key> -> <seen>, although it had <text> in the same transaction", _internal),
    claim(
        "<who> read <key> -> <seen> before it wrote <value> itself",
        lambda f, who, key, text, value: _has_in_order(
            f, who, Step(False, key, text), Step(True, key, value)
        ),
    ),
    claim(
        "<who> read <key> -> <seen>, but <who> read <seen>: the two lists first differ at position"
        " <number>, with <value> and <value>",
        _differ,
    ),
    claim(
        "<who> appended <value> to <key> and then <value>, but <who> read <seen>:"
        " <value> (before|without) <value>",
        _misordered,
    ),
    claim(
        "<who> read <key> -> <seen>, which has <value> more often than it was written",
        lambda f, who, key, text, value: any(
            is_shown_as(answer, text) and elements(answer).count(value) > len(f.writers(key, value))
            for answer in f.reads(who, key)
        ),
    ),
    claim(
        "<who> read <key> -> <seen>, which has <value> twice",
        lambda f, who, key, text, value: (
            any(
                is_shown_as(answer, text) and answer.count(value) > 1
                for answer in f.reads(who, key)
            )
            and len(f.writers(key, value)) <= 1
        ),
    ),
    claim(
        "T1 failed, but others built on the <value> that it had appended to <key>: T2 read <seen>",
        lambda f, value, key, text: (
            isinstance(f.ops("T1")[0].outcome, Failed)
            and value in f.writes("T1", key)
            and f.has_read("T2", key, text)
        ),
    ),
    claim(
        "others built on the <value> that <who> appended to <key> in a transaction that failed",
        lambda f, value, who, key: any(
            isinstance(op.outcome, Failed) and value in f.writes([op], key) for op in f.ops(who)
        ),
    ),
    # Lost updates, sessions and vanishing transactions.
    claim(
        r"T1 and T2 both read <key> -> <seen>, then T1 \w+ <value> and T2 \w+ <value>: one of .*",
        lambda f, key, text, one, other: all(
            _has_in_order(f, who, Step(False, key, text), Step(True, key, value))
            for who, value in (("T1", one), ("T2", other))
        ),
    ),
    claim(
        r"Lost update on <key>: <who> \w+ <value> and (?:<who>|another [a-z ]+) \w+ <value>,"
        " but both had read <seen>",
        lambda f, key, one, first, other, second, text: all(
            _has_in_order(f, who, Step(False, key, text), Step(True, key, value))
            for who, value in ((one, first), (other or one, second))
        ),
    ),
    claim(
        "Lost update on <key>: <who> read <seen> and wrote <key>, on top of a write of <who> that"
        " it had not seen",
        lambda f, key, one, text, _, other: (
            f.has_read(one, key, text)
            and f.writes(one, key)
            and any(_lacks(f, one, key, text, value) for value in f.writes(other, key))
        ),
    ),
    claim(
        r"process <number> executed T1 and then T2, (?=.*? (?:from|to|of) <key>)(.*)", _in_session
    ),
    claim(
        "<who> (?:saw a transaction when it )?read <key>,"
        " (?:but missed it when it )?then (?:read )?<key>$",
        lambda f, who, one, other: f.reads(who, one) and f.reads(who, other),
    ),
    claim(
        r"\(process(?:es)? [\d, and]+(?: on .*)?\)_?$",
        lambda _: True,
    ),
    # Proofs that no order exists.
    claim(
        "<who> read <key>(?: -> <value>| with the <value>)?(?: from <who>)?,?"
        " (?:not|but without|without) the <value> from <who>",
        lambda f, who, key, text, element, source, value, writer: (
            value in f.writes(writer, key)
            and any(
                value not in elements(seen)
                and (not text or is_shown_as(seen, text))
                and (not element or element in seen)
                for seen in f.reads(who, key)
            )
            and (not source or (text or element) in f.writes(source, key))
        ),
    ),
    claim(
        "<who> read <key>(?: from <who>)? before <who> wrote it",
        lambda f, who, key, source, writer: (
            any(_lacks(f, who, key, None, value) for value in f.writes(writer, key))
            and (not source or _reads_from(f, who, key, source))
        ),
    ),
    claim("<who> read <key> from <who>", _reads_from),
    claim(
        "<who> read what <who> wrote to <key>",
        lambda f, who, writer, key: _reads_from(f, who, key, writer),
    ),
    claim(
        "<who> missed what <who> wrote to <key>",
        lambda f, who, writer, key: any(
            _lacks(f, who, key, None, value) for value in f.writes(writer, key)
        ),
    ),
    claim(
        "<who> (?:came after what|and) <who> wrote (?:to )?<key>",
        lambda f, one, other, key: f.writes(one, key) and f.writes(other, key),
    ),
    claim(
        "<who> read <key> (?:-> <value>|without <value>), although (?:a later write of <value>|that"
        " append) causally",
        lambda f, who, key, text, absent, newer: (
            _lacks(f, who, key, text, absent or newer)
            and (absent or newer) in f.writes(f.evidence, key)
        ),
    ),
    claim(
        "<who> is a final read, so <value> was written last to <key>",
        lambda f, who, value, key: f.has_read(who, key, value),
    ),
    claim("<who> wrote <key> last", lambda f, who, key: f.writes(who, key)),
    claim(
        "<who> precedes <who> in process <number>",
        lambda f, one, other, process: any(
            str(a.process) == process == str(b.session) and a.index < b.index
            for a, b in product(f.ops(one), f.ops(other))
        ),
    ),
    # These are conclusions, or name only a key; the history alone cannot confirm them.
    claim(
        r"T\d+ (?:precedes|wrote before|must see) T\d+|the values of (?:key )?\S+", lambda _: True
    ),
)
