"""The few keys that a workload uses at one time, as in ``jepsen.independent``.

A key is replaced by a new one after some uses.  This bounds its history and its number of
indeterminate calls, however long the run.  Failed calls do not count, since they leave no trace.
"""

from __future__ import annotations

from msgspec import UNSET, Struct, UnsetType, structs

from hearsay.histories.calls.call import Scalar
from hearsay.workloads.generators.base import Context


class KeyState(Struct, frozen=True):
    """The generator's state for one key.

    ``calls`` is the number of its uses so far; ``in_flight`` of them have not completed, and
    ``failed`` of them have failed.  ``observed`` is the latest value that a client saw there, or
    the latest version of a versioned register, or the latest offset of a log.
    """

    name: str
    calls: int = 0
    in_flight: int = 0
    observed: Scalar = None
    failed: int = 0

    @property
    def unique_value(self) -> int:
        """Return a number that no other call on this key gets."""
        return self.calls + 1


class KeyPool(Struct, frozen=True):
    """The keys in use, out of k0, k1 ...

    After a fault, the driver reads back the keys that were written shortly before, and a new write
    to one of them could hide a loss.  So the pool sets such a key aside, and uses a new one.

    Attributes:
        next_number: The number of the next new key.
        uses_max: A key is replaced after this many uses.
        can_set_aside: False if the keys must stay in use even then.
        set_aside: The keys that were set aside lately.
    """

    keys: tuple[KeyState, ...]
    next_number: int
    uses_max: int
    can_set_aside: bool
    set_aside: tuple[KeyState, ...] = ()

    @classmethod
    def of(cls, count: int, uses_max: int, *, can_set_aside: bool) -> KeyPool:
        """Return a pool of ``count`` keys, each of which is replaced after ``uses_max`` uses."""
        keys = tuple(KeyState(f"k{number}") for number in range(count))
        return cls(keys, next_number=count, uses_max=uses_max, can_set_aside=can_set_aside)

    def adapted_to(self, context: Context) -> KeyPool:
        """Set the protected keys aside; or take them back, once the run tests the recovery."""
        if context.is_testing_recovery:
            return structs.replace(self, keys=self.keys + self.set_aside, set_aside=())
        if not self.can_set_aside:
            return self

        pool = self
        protected = context.protected_keys
        for at, key in enumerate(self.keys):
            if key.name in protected:
                still_protected = (other for other in pool.set_aside if other.name in protected)
                # Completions do not reach a key that is set aside, so its count must start over.
                set_aside = (*still_protected, structs.replace(key, in_flight=0))
                pool = structs.replace(pool.with_new_key(at), set_aside=set_aside)
        return pool

    def after_use(self, at: int, *, keeps_key: bool) -> KeyPool:
        """Record a new call on key no. ``at``; replace a used-up key unless ``keeps_key``."""
        key = self.keys[at]
        if key.calls + 1 - key.failed >= self.uses_max and not keeps_key:
            return self.with_new_key(at)
        used = structs.replace(key, calls=key.calls + 1, in_flight=key.in_flight + 1)
        return structs.replace(self, keys=self._keys_with(at, used))

    def after_completion(
        self, name: str, observed: Scalar | UnsetType = UNSET, *, has_failed: bool
    ) -> KeyPool:
        """Record the end of a use of the key ``name``, and the value that it showed, if any."""
        for at, key in enumerate(self.keys):
            if key.name == name:
                seen = key.observed if observed is UNSET else observed
                failed = key.failed + 1 if has_failed else key.failed
                after = KeyState(name, key.calls, key.in_flight - 1, seen, failed)
                return structs.replace(self, keys=self._keys_with(at, after))
        return self  # The key was replaced while the call was in flight.

    def with_new_key(self, at: int) -> KeyPool:
        keys = self._keys_with(at, KeyState(f"k{self.next_number}"))
        return structs.replace(self, keys=keys, next_number=self.next_number + 1)

    def _keys_with(self, at: int, key: KeyState) -> tuple[KeyState, ...]:
        return (*self.keys[:at], key, *self.keys[at + 1 :])


def allows_early_keys(count: int, uses_max: int, *, usual_uses_max: int) -> bool:
    """Return whether a pool with these options may bring in new keys ahead of time.

    A user who asks for a single key, or for keys that last longer than usual, may have a system
    that supports no other keys.
    """
    return count > 1 and uses_max <= usual_uses_max
