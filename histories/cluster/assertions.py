"""The assertions in a system's own code, as the Antithesis SDKs write them: JSON lines.

An SDK writes a line when an assertion is evaluated (*hit*). It may also list the assertions that
exist, whether or not they are ever reached; that is its *catalog*. Its *banner* is the line on
standard output in which it names the file that it writes to.
"""

from __future__ import annotations

import json
import re
from typing import Any, Final, Literal

import msgspec
from msgspec import Struct

from hearsay.base.printable import printable_json
from hearsay.base.units import Nanos
from hearsay.histories.cluster.event import AssertionFailed, Program

ASSERTIONS_SUFFIX: Final = ".assertions"
"""The second start of n0 writes to ``n0.2.assertions``, beside the node's directory.

Its second client writes to ``n0.client.2.assertions``, ``Node.run`` to ``n0.run.2.assertions``, and
a test program to ``n0.test.2.assertions``.
"""

DETAILS_MAX_CHARS: Final = 2_000
"""The journal keeps this much of the details of a failed assertion; a guess."""

_BANNER: Final = re.compile(rf'[^{{\n]*/n\d+(\.\w+)?\.\d+{re.escape(ASSERTIONS_SUFFIX)}"')
"""Matches a line that ends like ``/nodes/n0.2.assertions"``, unless it has a brace, as JSON has."""


class Location(Struct, frozen=True, kw_only=True):
    """Where an assertion is in the source code, as far as the SDK knows."""

    file: Any = None
    begin_line: Any = None
    function: Any = None

    def __str__(self) -> str:
        line = f":{self.begin_line}" if self.begin_line else ""
        function = f", in {self.function}" if self.function else ""
        return f"{self.file}{line}{function}" if self.file else str(self.function or "")


class Assertion(Struct, frozen=True, kw_only=True):
    """One evaluation of an assertion; or, unless it was ``hit``, its entry in the catalog.

    Attributes:
        display_type: "Always", "AlwaysOrUnreachable", "Sometimes", "Reachable" or "Unreachable".
        message: Identifies the assertion.
        must_hit: True if some run should reach it.  This tells Reachable from Unreachable.
        program: The program whose file has it; Hearsay sets this.
        context: Lines that say more about that program; Hearsay sets this, too.
    """

    assert_type: Literal["always", "sometimes", "reachability"]
    display_type: str
    message: str
    hit: bool
    must_hit: bool
    condition: bool
    location: Location | None = None
    details: Any = None
    program: Program = "node"
    context: tuple[str, ...] = ()

    @property
    def is_true(self) -> bool:
        # To be hit satisfies a Reachable (``must_hit``), and violates an Unreachable.
        holds = self.must_hit if self.assert_type == "reachability" else self.condition
        return self.hit and holds

    @property
    def is_violated(self) -> bool:
        return self.hit and not self.is_true and self.assert_type != "sometimes"

    def as_event(self, node: str, time: Nanos) -> AssertionFailed:
        """Return the journal's record of this violation."""
        details = "" if self.details in (None, {}) else printable_json(self.details)
        if len(details) > DETAILS_MAX_CHARS:
            details = f"{details[:DETAILS_MAX_CHARS]}…"
        return AssertionFailed(
            time=time,
            node=node,
            kind=self.display_type,
            message=self.message,
            program=self.program,
            location=str(self.location or ""),
            details=details,
            context=self.context,
        )


def parse_assertion(line: bytes) -> Assertion | None:
    """Return the assertion in ``line``; ``None`` for other records, such as guidance or events.

    Raises:
        ValueError: The line is malformed.
    """
    # Zeros fill the gap if another process has truncated the file.
    text = line.lstrip(b"\0").decode(errors="replace").strip()
    try:
        record = json.loads(text or "{}")  # Unlike msgspec, this accepts NaN among the details.
        assertion = msgspec.convert(_without_lone_surrogates(record), _Record).antithesis_assert
    except (msgspec.ValidationError, RecursionError) as error:
        raise ValueError(str(error)) from error
    if assertion is None and '"assert_type"' in text:
        raise ValueError('an assertion must have the form {"antithesis_assert": {...}}')
    return assertion


def _without_lone_surrogates(record: object) -> object:
    """Replace the characters that UTF-8 cannot encode, and so the journal cannot hold."""
    return json.loads(json.dumps(record, ensure_ascii=False).encode(errors="replace"))


def is_sdk_banner(line: str) -> bool:
    """Return whether an SDK has printed ``line`` to say which file it writes to."""
    return _BANNER.fullmatch(line) is not None


def without_sdk_banner(output: str) -> str:
    """Return a program's standard output without an SDK's banner, and the empty line after it."""
    return re.sub(rf"(?m)^{_BANNER.pattern}\n\n?", "", output)


class _Record(Struct, frozen=True):
    antithesis_assert: Assertion | None = None
