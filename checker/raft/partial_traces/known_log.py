"""Follow a node's log through a partial trace, which need not say what was durable."""

from __future__ import annotations

from collections.abc import Iterator

from hearsay.checker.raft.ledger import KnownEntry
from hearsay.checker.raft.violations import Witness


class KnownLog:
    """What is certain of one node's log.

    1. A restart may cut off the end of the log.  That does no harm: the node appends there again
       before it commits or builds on these indexes.
    2. A restart may also undo a truncation.  So wherever the node has ever dropped an entry, the
       entry is known only during the incarnation that appended it.
    3. Unless the node's appends are recorded, any entry may have been replaced, so none is known.

    For example, a node truncates entry 5 of term 1, appends entry 5 of term 2, and restarts. Either
    of the two may be on its disk now, so ``get(5)`` returns ``None`` until it appends there again.
    """

    def __init__(self, *, is_recorded: bool) -> None:
        self._is_recorded = is_recorded
        self._entries: dict[int, KnownEntry] = {}  # By ascending index.
        self._ever_truncated: set[int] = set()
        self._written_since_boot: set[int] = set()
        """The indexes that were written in this incarnation."""
        self._end: int | None = None
        """No entry is beyond this index; ``None`` if nothing is known."""
        self._is_end_exact = False
        """Whether the log is known to reach ``_end``."""
        self._max_index = 0
        """The highest index that the log has ever had; a restart may bring that back."""
        self._committed = 0
        """The index up to which ``commit`` has yielded the entries."""

    def get(self, index: int) -> KnownEntry | None:
        """Return the entry at ``index``, if it is certain."""
        is_certain = index not in self._ever_truncated or index in self._written_since_boot
        return self._entries.get(index) if is_certain and self._is_recorded else None

    def last(self, witness: Witness) -> KnownEntry | None:
        """Return an entry at which the log ends, or before which it does."""
        if self._end is None:
            return None
        return self.get(self._end) or KnownEntry(self._end, None, None, witness)

    def certain_last(self) -> KnownEntry | None:
        """Return the last entry, unless a restart or a snapshot has made the end uncertain."""
        return self.get(self._end or 0) if self._is_end_exact else None

    def restart(self) -> None:
        self._is_end_exact = False
        self._written_since_boot.clear()
        if self._end is not None:
            self._end = self._max_index

    def recover(self, last: KnownEntry) -> None:
        """Record that the node has restarted with a log that ends with ``last``."""
        self._max_index = max(self._max_index, last.index)
        if self.confirm(last) is None:
            self._reset_to(last)
        self._end, self._is_end_exact = last.index, True

    def append(self, entry: KnownEntry) -> None:
        """Record an entry.  Unless the log has it already, it replaces all from its index on."""
        stored = self.get(entry.index)
        if stored is not None and not stored.contradicts(entry):
            self._end = max(self._end or 0, entry.index)
            return

        end = entry.index
        if stored is None or stored.term is None:
            # The log may have had this very entry, and then it keeps the entries after it.
            end = max(self._end or 0, end)
        self.truncate(entry.index)
        self._put(entry)
        self._end, self._is_end_exact = end, end == entry.index

    def truncate(self, index: int) -> None:
        while self._entries and next(reversed(self._entries)) >= index:
            self._ever_truncated.add(self._entries.popitem()[0])
        if self._end is not None:
            self._end = min(self._end, index - 1)

    def install(self, last: KnownEntry) -> None:
        """Record a snapshot of another node, which ends with ``last``."""
        stored = self.get(last.index)
        if stored is None or stored.term is None or stored.term != last.term:
            self._reset_to(last)
        if self._end is not None and self._end <= last.index:
            self._is_end_exact = True  # The snapshot covers all that the log can have had.
        self._end = max(self._end or 0, last.index)
        self._max_index = max(self._max_index, last.index)

    def confirm(self, entry: KnownEntry) -> KnownEntry | None:
        """Return the log's version of an entry that the node says it has, if that is certain.

        If their terms differ, a snapshot has replaced the log without an event, and it is
        forgotten.
        """
        stored = self.get(entry.index)
        if self._end is not None and entry.index > self._end:
            self._end, self._max_index = entry.index, max(self._max_index, entry.index)
        if stored is not None and entry.term is not None and stored.term not in (None, entry.term):
            self._reset_to(entry)
            return None
        return stored

    def commit(self, index: int) -> Iterator[KnownEntry]:
        """Yield the certain entries up to ``index`` that no earlier call has yielded."""
        if self.get(index) is None:
            return
        first = index
        while first - 1 > self._committed and first - 1 in self._entries:
            first -= 1
        if index > self._committed:
            self._committed = index
            yield from filter(None, map(self.get, range(first, index + 1)))

    def _reset_to(self, last: KnownEntry) -> None:
        """Forget all entries but ``last``."""
        end = self._end
        self.truncate(0)
        self._end = end
        if last.index and last.term is not None:
            self._put(last)

    def _put(self, entry: KnownEntry) -> None:
        self._entries[entry.index] = entry
        self._written_since_boot.add(entry.index)
        self._max_index = max(self._max_index, entry.index)
