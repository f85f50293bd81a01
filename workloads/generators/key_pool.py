"""The few keys that a workload uses at one time, as in ``jepsen.independent``.

A key is replaced by a new one after some uses.  This bounds its history and its number of
indeterminate calls, however long the run.  Failed calls do not count, since they leave no trace.
"""

from __future__ import annotations

from msgspec import Struct, structs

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
    """The ``keys`` in use, out of k0, k1 ...; ``resting`` has those that were spared lately."""

    keys: tuple[KeyState, ...]
    next_number: int
    uses_max: int
    can_spare: bool
    resting: tuple[KeyState, ...] = ()

    @classmethod
    def of(cls, count: int, uses_max: int, usual_uses_max: int) -> KeyPool:
        # Whoever asks for one key, or for keys that last longer, may have a system without others.
        can_spare = count > 1 and uses_max <= usual_uses_max
        return cls(tuple(KeyState(f"k{it}") for it in range(count)), count, uses_max, can_spare)

    def adapted_to(self, context: Context) -> KeyPool:
        """Replace the keys that are to be spared, or take them back for the test of recovery."""
        if context.keeps_keys:
            return structs.replace(self, keys=self.keys + self.resting, resting=())
        pool = self
        for at, key in enumerate(self.keys if self.can_spare else ()):
            if key.name in context.spared:
                others = (it for it in pool.resting if it.name in context.spared)
                resting = (*others, structs.replace(key, in_flight=0))
                pool = structs.replace(pool.with_new_key(at), resting=resting)
        return pool

    def after_use(self, at: int, *, keeps_key: bool) -> KeyPool:
        key = self.keys[at]
        if key.calls + 1 - key.failed >= self.uses_max and not keeps_key:
            return self.with_new_key(at)
        used = structs.replace(key, calls=key.calls + 1, in_flight=key.in_flight + 1)
        return structs.replace(self, keys=self._keys_with(at, used))

    def after_completion(self, name: str, *observed: Scalar, has_failed: bool) -> KeyPool:
        """Record the end of a use of the key ``name``, and the value that it showed, if any."""
        for at, key in enumerate(self.keys):
            if key.name == name:
                seen = observed[0] if observed else key.observed
                after = KeyState(name, key.calls, key.in_flight - 1, seen, key.failed + has_failed)
                return structs.replace(self, keys=self._keys_with(at, after))
        return self  # The key was replaced while the call was in flight.

    def with_new_key(self, at: int) -> KeyPool:
        keys = self._keys_with(at, KeyState(f"k{self.next_number}"))
        return structs.replace(self, keys=keys, next_number=self.next_number + 1)

    def _keys_with(self, at: int, key: KeyState) -> tuple[KeyState, ...]:
        return (*self.keys[:at], key, *self.keys[at + 1 :])
