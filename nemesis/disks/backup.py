"""Keep what damage has destroyed, so that a node that refuses its files can get them back."""

from __future__ import annotations

import subprocess
from collections.abc import Collection
from pathlib import Path

from hearsay.base import mounts
from hearsay.base.errors import EnvironmentFailure


class Backup:
    """What one node's files held before they were damaged.

    This is a copy of the whole directory.  To put back only the damaged bytes would not do: etcd
    takes a zeroed block for the end of its log, erases all that follows, and only then refuses to
    start.  With just that block put back, it would crash, and be blamed for that.

    Suppose that a fault flips a bit in the log of n0. If n0 refuses to start, ``repair`` makes it
    whole again. If n0 runs instead (``accept_damage``), the copy is dropped, because it lacks the
    writes that n0 acknowledges from then on.

    Attributes:
        is_damaged: False if the files hold no damage, and nothing that was made from it.
    """

    def __init__(self, directory: Path, excluded: Collection[str]) -> None:
        """``excluded`` names the entries of ``directory`` that are Hearsay's, and stay in place."""
        self.is_damaged = False
        self._directory = directory
        self._excluded = excluded
        self._copy = directory.with_name(f"{directory.name}.undamaged")
        self._has_lasting_damage = False
        """True if the files will never be as they would have been without damage."""

    def prepare_for_damage(self) -> None:
        """Copy the directory, unless earlier damage has done so; the node must be down."""
        self.is_damaged = True
        if self._copy.exists():
            return
        # Unlike shutil, cp keeps owners, holes, hard links and sockets.
        command = ("cp", "-a", str(self._directory), str(self._copy))
        result = subprocess.run(command, capture_output=True, text=True, check=False)  # noqa: S603
        if result.returncode:
            raise EnvironmentFailure(f"cannot copy {self._directory}: {result.stderr.strip()}")

    def wipe(self) -> None:
        """Delete the node's files, and with them all their damage."""
        self._empty_directory()
        mounts.remove_tree(self._copy)
        self.is_damaged = self._has_lasting_damage = False

    def _empty_directory(self) -> None:
        """Delete all that the node has in its directory, but nothing behind a link or a mount."""
        mounts.clear_directory(
            self._directory, keep=[self._directory / name for name in self._excluded]
        )

    def accept_damage(self) -> None:
        """Note that the node may serve with the damage, which can then no longer be undone."""
        self._has_lasting_damage = True
        mounts.remove_tree(self._copy)

    def repair(self) -> bool:
        """Put the copy back while the node is down; return whether there was one."""
        if not self._copy.exists():
            return False

        self._empty_directory()
        mounts.move_into(self._directory, self._copy)
        mounts.remove_tree(self._copy)
        self.is_damaged = self._has_lasting_damage
        return True
