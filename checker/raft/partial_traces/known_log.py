"""Follow a node's log through a partial trace, which need not say what was durable."""

from __future__ import annotations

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
        self._end_at_most: int | None = None
        """The log ends at this index or earlier; ``None`` if nothing is known."""
        self._is_end_exact = False
        """Whether the log is known to reach ``_end_at_most``."""
        self._max_index = 0
        """The highest index that the log has ever had; a restart may bring that back."""
        self._committed = 0
        """The index up to which ``take_newly_committed`` has returned the entries."""

    def get(self, index: int) -> KnownEntry | None:
        """Return the entry at ``index``, if it is certain."""
        is_certain = index not in self._ever_truncated or index in self._written_since_boot
        return self._entries.get(index) if is_certain and self._is_recorded else None

    def upper_bound(self, witness: Witness) -> KnownEntry | None:
        """Return the furthest entry that the log may have; of that we may know only the index."""
        if self._end_at_most is None:
            return None
        return self.get(self._end_at_most) or KnownEntry(self._end_at_most, None, None, witness)

    def certain_last(self) -> KnownEntry | None:
        """Return the last entry, unless a restart or a snapshot has made the end uncertain."""
        if self._end_at_most is None or not self._is_end_exact:
            return None
        return self.get(self._end_at_most)

    def restart(self) -> None:
        self._is_end_exact = False
        self._written_since_boot.clear()
        if self._end_at_most is not None:
            self._end_at_most = self._max_index

    def recover(self, last: KnownEntry) -> None:
        """Record that the node has restarted with a log that ends with ``last``."""
        self._max_index = max(self._max_index, last.index)
        if self.reconcile_with(last) is None:
            self._reset_to(last)
        self._end_at_most, self._is_end_exact = last.index, True

    def append(self, entry: KnownEntry) -> None:
        """Record an entry.  Unless the log has it already, it replaces all from its index on."""
        stored = self.get(entry.index)
        if stored is not None and not stored.contradicts(entry):
            self._allow_end_up_to(entry.index)
            return

        # Suppose that after a restart the log may reach 9, and entry 5 is uncertain.  If the node
        # appends entry 5, it may have had that very entry, and then it keeps 6 to 9.
        may_have_had_it = stored is None or stored.term is None
        may_be_longer = self._end_at_most is not None and self._end_at_most > entry.index
        self._forget_entries_from(entry.index)
        self._put(entry)
        if may_have_had_it and may_be_longer:
            self._is_end_exact = False
        else:
            self._end_at_most, self._is_end_exact = entry.index, True

    def truncate(self, index: int) -> None:
        self._forget_entries_from(index)
        if self._end_at_most is not None:
            self._end_at_most = min(self._end_at_most, index - 1)

    def install(self, last: KnownEntry) -> None:
        """Record a snapshot of another node, which ends with ``last``."""
        stored = self.get(last.index)
        if stored is None or stored.term is None or stored.term != last.term:
            self._reset_to(last)
        if self._end_at_most is not None and self._end_at_most <= last.index:
            self._is_end_exact = True  # The snapshot covers all that the log can have had.
        self._allow_end_up_to(last.index)
        self._max_index = max(self._max_index, last.index)

    def reconcile_with(self, entry: KnownEntry) -> KnownEntry | None:
        """Adjust the log to an entry that the node says it has.

        Return the log's own version of that entry, if it is certain.  If their terms differ, a
        snapshot has replaced the log without an event; we then forget the log, and return ``None``.
        """
        stored = self.get(entry.index)
        if self._end_at_most is not None and entry.index > self._end_at_most:
            self._end_at_most, self._max_index = entry.index, max(self._max_index, entry.index)
        if stored is not None and entry.term is not None and stored.term not in (None, entry.term):
            self._reset_to(entry)
            return None
        return stored

    def take_newly_committed(self, index: int) -> list[KnownEntry]:
        """Return the certain entries up to ``index`` that no earlier call has returned."""
        if index <= self._committed or self.get(index) is None:
            return []
        first = index
        while first - 1 > self._committed and first - 1 in self._entries:
            first -= 1
        self._committed = index
        return list(filter(None, map(self.get, range(first, index + 1))))

    def _allow_end_up_to(self, index: int) -> None:
        if self._end_at_most is None or self._end_at_most < index:
            self._end_at_most = index

    def _forget_entries_from(self, index: int) -> None:
        while self._entries and next(reversed(self._entries)) >= index:
            self._ever_truncated.add(self._entries.popitem()[0])

    def _reset_to(self, last: KnownEntry) -> None:
        """Forget all entries but ``last``."""
        self._forget_entries_from(0)
        if last.index and last.term is not None:
            self._put(last)

    def _put(self, entry: KnownEntry) -> None:
        self._entries[entry.index] = entry
        self._written_since_boot.add(entry.index)
        self._max_index = max(self._max_index, entry.index)
