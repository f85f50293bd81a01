"""Parse a history without knowing its workload, for commands that only display it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Final

from hearsay.histories.formats.entry import HistoryEntry
from hearsay.histories.formats.form import Form, Reading, Unreadable, Vocabulary
from hearsay.histories.formats.forms.banks import Banks
from hearsay.histories.formats.forms.containers import Queues, Sets
from hearsay.histories.formats.forms.counters import Counters, Identifiers, Locks
from hearsay.histories.formats.forms.logs import Logs
from hearsay.histories.formats.forms.registers import Registers, Texts
from hearsay.histories.formats.forms.transactions import ANY_STORE
from hearsay.histories.formats.forms.versions import Versions

_FORMS: Final[tuple[Form, ...]] = (
    *(ANY_STORE, Registers(), Texts(), Sets(), Counters(), Queues(), Locks(), Identifiers()),
    *(Banks(), Logs(), Versions()),
)


@dataclass(frozen=True, slots=True)
class AnyForm:
    """A form for histories of unknown kind; ``suited_to`` picks the first real form that fits.

    That choice is a guess, so it is used only to display a history, never to judge it.
    """

    @property
    def vocabulary(self) -> Vocabulary:
        """Return every function and transaction step that some form in ``_FORMS`` supports."""
        return Vocabulary(
            frozenset().union(*(form.vocabulary.functions for form in _FORMS)),
            steps=frozenset().union(*(form.vocabulary.steps for form in _FORMS)),
        )

    def suited_to(self, entries: Sequence[HistoryEntry], *, nil_is_absent: bool = False) -> Form:
        calls = [entry for entry in entries if entry.type == "invoke"] or entries
        suited = [form.suited_to(entries, nil_is_absent=nil_is_absent) for form in _FORMS]
        return next((form for form in suited if _can_read(form, calls)), suited[1])

    def read(self, asked: HistoryEntry, answered: HistoryEntry | None) -> Iterable[Reading]:
        raise AssertionError(
            "AnyForm only chooses a form; call read() on the result of suited_to()"
        )


def _can_read(form: Form, calls: Iterable[HistoryEntry]) -> bool:
    try:
        for call in calls:
            if call.f != "drain":
                list(form.read(call, None))
    except Unreadable:
        return False
    return True
