"""Keep track of the locks that nobody can hold, which a healed system must therefore grant.

A lock should be free once the system has acknowledged a release for each acquisition that it has
not refused.  So a lock is left alone if an acquisition timed out and its release then failed: the
acquisition may still take effect.

If locks end with their holders, a lock should also become free once its holder's node was killed.
"""

from __future__ import annotations

from dataclasses import dataclass

from hearsay.histories.calls.call import Acquire, Call, Failed, Ok, Outcome, Release, Scalar
from hearsay.histories.cluster.event import FaultBegan
from hearsay.histories.cluster.fault_effects import Effect, effects_of


@dataclass(slots=True)
class _Holder:
    """An ``owner`` that has acquired a lock through ``node``, or may have.

    ``is_known`` is false if the outcome is unknown, or if the node may have restarted meanwhile.
    """

    owner: Scalar
    node: int
    is_known: bool
    is_killed: bool = False


class FreeLocks:
    """The possible holders of each lock.  Nodes go by their numbers."""

    def __init__(self, *, end_with_holder: bool) -> None:
        self._end_with_holder = end_with_holder
        self._holders: dict[str, list[_Holder]] = {}
        self._granted: set[str] = set()

    def record_call(self, call: Call, outcome: Outcome, node: int, *, is_injecting: bool) -> None:
        is_ok = type(outcome) is Ok
        if type(call) is Acquire and type(outcome) is not Failed:
            holder = _Holder(call.owner, node, is_known=is_ok and not is_injecting)
            self._holders.setdefault(call.key, []).append(holder)
            if is_ok:
                self._granted.add(call.key)
        elif type(call) is Release and is_ok:
            holders = self._holders.get(call.key, [])
            if own := [holder for holder in holders if holder.owner == call.owner]:
                holders.remove(own[0])

    def record_fault(self, fault: FaultBegan) -> None:
        """Note which holders the fault has killed, if their locks end with them."""
        if not self._end_with_holder or Effect.ENDS_PROCESS not in effects_of(fault.kind):
            return
        for holders in self._holders.values():
            for holder in holders:
                if holder.is_known and f"n{holder.node}" in fault.nodes:
                    holder.is_killed = True

    def free_keys(self) -> list[str]:
        """Return the locks that were once granted, and should be free now, or become so."""
        return [key for key in self._holders if self.should_be_free(key)]

    def should_be_free(self, key: str) -> bool:
        return key in self._granted and all(holder.is_killed for holder in self._holders[key])

    def may_be_held(self, key: str) -> bool:
        return bool(self._holders.get(key))

    def killed_holders(self, key: str) -> list[tuple[int, Release]]:
        """Return the node and the release of each holder of this lock whose node was killed."""
        return [(holder.node, Release(key, holder.owner)) for holder in self._holders[key]]
