"""Find out which kinds of faults a stored run had, without decoding its operations."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

import msgspec

from hearsay.base.errors import BadInput
from hearsay.histories.errors import HistoryError
from hearsay.histories.journal.lines import blocks
from hearsay.store.store import RunDirectory

_EVENT: Final = "fault_began"


class _Line(msgspec.Struct):
    """The two fields of ``FaultBegan`` that matter here; all versions of the journal have them."""

    event: str
    kind: str = ""


def injected_faults(run: RunDirectory) -> tuple[str, ...]:
    """Return the distinct kinds of the faults in the readable part of a run's journal, sorted."""
    kinds = set[str]()
    needle = _EVENT.encode()
    with suppress(BadInput, HistoryError):
        for block in (block for block in blocks(run.journal) if needle in block):
            for text in (text for text in block.splitlines() if needle in text):
                # The last line may be torn, and a value that a client wrote may have the word.
                with suppress(msgspec.DecodeError, UnicodeDecodeError, RecursionError):
                    line = msgspec.json.decode(text, type=_Line)
                    if line.event == _EVENT:
                        kinds.add(line.kind)
    return tuple(sorted(kinds))
