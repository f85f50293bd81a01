"""What each sentence about a register, list or set claims; see ``tests.checker.statements``."""

from __future__ import annotations

import re
from collections.abc import Iterator
from itertools import product
from typing import Final

from hearsay.histories.calls.call import CompareAndSet, Failed, Ok
from hearsay.histories.op import Op
from hearsay.histories.text.notation import describe_key, describe_op, describe_value
from tests.checker.linearizability.oracle import precedes
from tests.checker.statements import Facts, claim, elements, is_at, is_shown_as, problems, steps
from tests.checker.transactions.claims import MISSED_WRITE_CLAIMS


def false_statements(facts: Facts) -> Iterator[str]:
    """Yield what is wrong with the headline and the explanation of an anomaly."""
    for text in (facts.anomaly.headline, facts.anomaly.explanation):
        yield from problems(text, CLAIMS, facts)


def _culprit(facts: Facts) -> Op:
    assert facts.anomaly.culprit is not None
    return facts.history.op(facts.anomaly.culprit)


def _key(facts: Facts) -> str:
    return describe_key(_culprit(facts).call.key)


def _seen(op: Op) -> str | tuple[str, ...] | None:
    return next((access.value for access in steps(op) if not access.is_write), None)


def _written(op: Op) -> object:
    return next((access.value for access in steps(op) if access.is_write), None)


def _on_key(facts: Facts, who: str = "") -> list[Op]:
    """Return the operations on the culprit's key, of one process or of all."""
    key = _culprit(facts).call.key
    return [
        op
        for op in facts.history.ops
        if op.call.key == key and who in ("", f"process {op.process}")
    ]


def _named(facts: Facts, noun: str) -> list[Op]:
    """Return the operations that a phrase such as "process 2's write of 9" can stand for."""
    who, _, what = noun.partition("'s ")
    last = what.split()[-1]

    def fits(op: Op) -> bool:
        if found := re.match(r"change from (\S+)|cas \S+ (\S+)", what):
            expected = (
                describe_value(op.call.expected) if isinstance(op.call, CompareAndSet) else ""
            )
            return expected in found.groups() and last == (_written if found[1] else _seen)(op)
        return last == (_seen if what.startswith("read") else _written)(op)

    return list(filter(fits, _on_key(facts, who)))


def _readers(facts: Facts, who: str, text: str, time: str | None = None) -> list[Op]:
    return [
        op
        for op in _on_key(facts, who)
        if (seen := _seen(op)) is not None and is_shown_as(seen, text)
        if time is None or is_at(op.completed, time)
    ]


def _has_failed(op: Op) -> bool:
    if isinstance(op.call, CompareAndSet) and isinstance(op.outcome, Ok):
        return op.outcome.values[0] != op.call.expected
    return isinstance(op.outcome, Failed)


def _sources(facts: Facts) -> list[Op]:
    """Return the other operations that may have written the value that the culprit saw."""
    culprit = _culprit(facts)
    return [op for op in facts.writers(_key(facts), str(_seen(culprit))) if op is not culprit]


def _finished_before(facts: Facts, noun: str, time: str, rest: str) -> bool:
    culprit = _culprit(facts)
    others = [op for op in _named(facts, noun) if is_at(op.completed, time)]
    others = [op for op in others if isinstance(op.outcome, Ok) and precedes(op, culprit)]
    if "nothing ever wrote" in rest:
        return bool(others) and not _sources(facts)
    if "nothing wrote" in rest:
        sources = [op for op in _sources(facts) if "later" not in rest or not precedes(culprit, op)]
        return any(all(source.invoked <= op.invoked for source in sources) for op in others)
    return bool(others)


def _stale(facts: Facts, *groups: str) -> bool:
    who, old, written, other, seen = groups
    return any(
        precedes(earlier, reader)
        and isinstance(earlier.outcome, Ok)
        and (_written(earlier) == written if written else _seen(earlier) == seen)
        for earlier, reader in product(_on_key(facts, other or ""), _readers(facts, who, old))
    )


def _later(facts: Facts) -> list[Op]:
    """Return the answers with a value that did not precede the culprit's."""
    answers = (op for op in _on_key(facts) if _seen(op) is not None)
    return [op for op in answers if not precedes(op, _culprit(facts))]


def _lacks(facts: Facts, who: str, value: str, time: str | None) -> bool:
    culprit = _culprit(facts)
    return (
        who == f"process {culprit.process}"
        and value not in elements(_seen(culprit) or ())
        and (time is None or is_at(culprit.completed, time))
    )


def _adds(facts: Facts, value: str) -> list[Op]:
    return facts.writers(_key(facts), value)


def _trust(*_: object) -> bool:
    return True


def _times(text: str) -> int:
    return {"once": 1, "twice": 2}.get(text) or int(text.removesuffix(" times"))


def _made_call(facts: Facts, who: str, call: str, began: str | None, ended: str | None) -> bool:
    return any(
        f": {call}" in describe_op(op)
        and (not began or is_at(op.invoked, began))
        and (not ended or is_at(op.completed, ended))
        for op in _on_key(facts, who)
    )


CLAIMS: Final = (
    *MISSED_WRITE_CLAIMS,
    claim(r"^(?:key |[A-Za-z ]+ on )(\S+): ", lambda f, key: key == _key(f)),
    claim(
        r"although <noun> had finished at <time>, before the (?:read|cas) began"
        r"(, and nothing (?:ever )?wrote \S+(?: again)?(?: until later)?|)",
        _finished_before,
    ),
    claim(
        r"<who> (?:read|found) (?:the old value )?<value> after"
        r" (?:<value> had been written|<who> had (?:read|found) <value>)",
        _stale,
    ),
    claim(
        r"<who> (?:read|found) <seen>(?: \(in cas [^)]*\))?(?: at <time>)?(?! at position)",
        _readers,
    ),
    claim(
        "between <time> and <time>",
        lambda f, began, ended: (
            is_at(_culprit(f).invoked, began) and is_at(_culprit(f).completed, ended)
        ),
    ),
    claim("nobody (?:ever wrote|had tried to write that value)", lambda f: not _sources(f)),
    claim(
        "the newer value was still there",
        lambda f: any(_seen(later_op) != _seen(_culprit(f)) for later_op in _later(f)),
    ),
    claim(
        "before anyone wrote",
        lambda f: all(op.invoked > _culprit(f).completed for op in _sources(f)),
    ),
    claim(
        r"write of that value was reported as failed(?::|, such as) <noun> at <time>",
        lambda f, noun, time: (
            not f.writers(_key(f), noun.partition(" that found")[0].split()[-1])
            and any(_has_failed(op) and is_at(op.invoked, time) for op in _named(f, noun))
        ),
    ),
    claim(
        "<noun> had failed",
        lambda f, noun: any(_has_failed(op) for op in _named(f, noun)),
    ),
    claim(
        "<noun> began (?:only )?at <time>",
        lambda f, noun, time: any(is_at(op.invoked, time) for op in _named(f, noun)),
    ),
    claim(
        r"<noun> (?:had finished (?:at|by)|\(answered at) <time>",
        lambda f, noun, time: any(is_at(op.completed, time) for op in _named(f, noun)),
    ),
    claim(
        "<time>, when <noun> (had finished|began)",
        lambda f, time, noun, verb: any(
            is_at(op.invoked if verb == "began" else op.completed, time) for op in _named(f, noun)
        ),
    ),
    claim(
        "every other write of that value had finished by <time>",
        lambda f, time: any(is_at(op.completed, time) for op in _sources(f)),
    ),
    claim(
        r"(?:although|replaced) <value>,? (?:which appeared|appeared in the register)"
        r" only (\w+(?: times)?)",
        lambda f, value, times: len(_adds(f, value)) + (value == "nil") == _times(times),
    ),
    claim(
        r"(?:must have held|no time for|began with|register held(?= .* at a time))"
        r" ((?:(?:\d+|nil)(?: and then )?)+)",
        lambda f, values: all(len(_adds(f, text)) <= 1 for text in values.split(" and then ")),
    ),
    claim("<noun>", _named),
    # Lists and sets.
    claim(
        "<who> read a (?:list|set) without <value>(?: at <time>, although <who> had finished adding"
        " it at <time>, before the read began)?",
        lambda f, who, value, time, adder, added: (
            _lacks(f, who, value, time)
            and any(
                precedes(op, _culprit(f))
                and (not adder or (adder == f"process {op.process}" and is_at(op.completed, added)))
                for op in _adds(f, value)
            )
        ),
    ),
    claim(
        "<who>'s read lacks <value>(?: at <time>, although <who> had read that element at <time>)?",
        lambda f, who, value, time, other, earlier: (
            _lacks(f, who, value, time)
            and any(
                precedes(op, _culprit(f))
                and value in elements(_seen(op) or ())
                and (not earlier or is_at(op.completed, earlier))
                for op in _on_key(f, other or "")
            )
        ),
    ),
    claim(
        r"<who>'s read (?:\S+ -> <seen> at <time> )?shows <value>(?: at <time>)?"
        "(, but nobody ever tried to store it|)",
        lambda f, who, _, before, value, after, is_unknown: (
            not _lacks(f, who, value, None)
            and is_at(_culprit(f).completed, before or after or f"event {_culprit(f).completed}")
            and not (is_unknown and value in f.writes(f.history.ops, _key(f)))
        ),
    ),
    claim(
        "<who> began to add it only at <time>",
        lambda f, who, time: any(
            is_at(op.invoked, time) and precedes(_culprit(f), op) for op in _on_key(f, who)
        ),
    ),
    claim(
        "<who> read a list with <value> before <value>(?:, although the append of <value> had"
        " ended at <time>, before that of <value> began at <time>)?",
        lambda f, who, first, second, *_: (
            any(
                second in seen[seen.index(first) :]
                for seen in map(elements, f.reads(who, _key(f)))
                if first in seen
            )
            and all(precedes(*pair) for pair in product(_adds(f, second), _adds(f, first)))
        ),
    ),
    claim(
        "<who> read <value> at position <number>, where <who> had read <value>",
        lambda f, who, this, position, other, that: all(
            any(seen[int(position) - 1 :][:1] == (value,) for seen in f.reads(reader, _key(f)))
            for reader, value in ((who, this), (other, that))
        ),
    ),
    claim(
        r"<who> read a (?:list|set) in which <value> appears (\w+(?: times)?)"
        r"(?:, but it was appended only (\w+(?: times)?))?(?:: the \w+ was <seen>)?",
        lambda f, who, value, times, added, _: (
            any(seen.count(value) == _times(times) for seen in f.reads(who, _key(f)))
            and (not added or len(_adds(f, value)) == _times(added))
        ),
    ),
    claim("<who>'s <call>(?: began only at <time>| at <time>)?", _made_call),
    claim(
        "shows <value>(, but nobody ever tried to store it)?",
        lambda f, value, is_unknown: not (is_unknown and value in f.writes(f.history.ops, _key(f))),
    ),
    # The general explanation.  Its states are the search's, so only its evidence can be checked.
    claim(
        "no order of the <number> operations shown",
        lambda f, count: int(count) == len(f.anomaly.evidence),
    ),
    claim(r": (?:the (?:state could|register held|list was|set was|read)|\d+ was) [^;]*", _trust),
    claim("<who>", _on_key),
    claim(
        r"<value> can only have come from|restored <value>|needed the value <value>|\d+ others",
        _trust,
    ),
)
