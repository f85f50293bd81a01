"""Make the clocks of a user's nodes wrong with libfaketime, where it is installed.

The library is preloaded into every process of a node. It keeps rereading a file with the clock's
offset and speed. This affects every clock, so even a monotonic clock may go back. A drift is
computed from the start of the process, so imposing one later also makes the clock jump.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from hearsay.system_under_test.control import Evidence
from hearsay.system_under_test.machine import Bumped, ClockCondition, Drifting, Skewed, Strobing
from hearsay.system_under_test.names import PPM
from hearsay.system_under_test.processes import tree
from hearsay.system_under_test.processes.background import in_background
from hearsay.systems import launcher
from hearsay.systems.faults.executable import why_deaf
from hearsay.systems.means import Means
from hearsay.wall_clock import pause, utc_now

LIBRARY: Final = "faketime/libfaketimeMT.so.1"
PLACES: Final = ("/usr/lib", "/usr/lib/*-linux-gnu", "/usr/local/lib", "/usr/lib64")
_PRECISION_S: Final = 0.001
VARIABLE: Final = "HEARSAY_LIBFAKETIME"
"""The environment variable that gives the path of libfaketime, overriding the default locations."""


def find_library() -> Path | None:
    """Return the path of libfaketime; ``None`` if it is not installed."""
    if named := os.environ.get(VARIABLE):
        return Path(named)
    found = (path for place in PLACES for path in sorted(Path("/").glob(f"{place[1:]}/{LIBRARY}")))
    return next(found, None)


_MISSING: Final = (
    f"libfaketime is not installed (apt install libfaketime, or set {VARIABLE} to its path)"
)
LIBFAKETIME: Final = Means("libfaketime", lambda _: None if find_library() else _MISSING)


def who_is_deaf(root: int, library: str) -> str | None:
    """Say which process ignores a preloaded ``library``, and why; return ``None`` if none does.

    The process with the ID ``root`` and all its descendants are examined.
    """
    for member in tree.living(root):
        process = tree.PROC / str(member.pid)
        try:
            if launcher.__name__.encode() in (process / "cmdline").read_bytes():
                continue  # A helper of the harness, which is about to end.
            name = (process / "comm").read_text(encoding="utf-8").strip()
            why = why_deaf(process / "exe")
            if why is None and library.encode() not in (process / "maps").read_bytes():
                why = f"runs without {library}, because its parent process removed LD_PRELOAD"
        except OSError:
            continue  # The process has ended.
        if why is not None:
            return f"{name} {why}"
    return None


@dataclass(slots=True, eq=False)
class _Held:
    """A clock condition that is active.

    Attributes:
        condition: The condition as it was imposed.
        ahead_ns: The time by which it puts the clock ahead now, in nanoseconds.
        strobe: The task that changes ``ahead_ns`` if the condition is a ``Strobing``.
    """

    condition: ClockCondition
    ahead_ns: int = 0
    strobe: asyncio.Task[None] | None = None


class FakeTime:
    """The clocks of one node's processes; they are right until a condition is imposed."""

    def __init__(self, library: Path, file: Path) -> None:
        """Create ``file``, from which ``library`` will read the clock's offset and speed."""
        self._file = file
        self._held: list[_Held] = []
        self._gone_on_ns = 0
        self.environment: Final[Mapping[str, str]] = {
            "LD_PRELOAD": str(library),
            "FAKETIME_TIMESTAMP_FILE": str(file),
            "FAKETIME_NO_CACHE": "1",
        }
        self._write()

    def impose(self, condition: ClockCondition) -> None:
        self._held.append(held := _Held(condition))
        if isinstance(condition, Bumped | Skewed):
            held.ahead_ns = condition.offset_ns
        elif isinstance(condition, Strobing):
            held.strobe = in_background(self._strobe(held, condition))
        self._write()

    def lift(self, condition: ClockCondition) -> None:
        """Undo one ``impose`` of ``condition``; do nothing if the condition is not in force."""
        held = next((held for held in self._held if held.condition == condition), None)
        if held is None:
            return
        self._held.remove(held)
        if isinstance(condition, Bumped):
            self._gone_on_ns += held.ahead_ns  # A bumped clock stays where it was set.
        if held.strobe is not None:
            held.strobe.cancel()
        self._write()

    def heal(self) -> None:
        for held in tuple(self._held):
            self.lift(held.condition)

    async def read_back(self) -> Evidence:
        """Run the program ``date`` under libfaketime, and check that it shows the imposed offset.

        Return empty evidence if ``date`` fails, or while the clock drifts or jumps back and forth,
        since the expected offset is then unknown.
        """
        if any(isinstance(held.condition, Drifting | Strobing) for held in self._held):
            return Evidence()
        wanted = self._offset_ns / 1e9
        began = utc_now().timestamp()
        try:
            date = await asyncio.create_subprocess_exec(
                *("date", "+%s.%N"),
                env={**os.environ, **self.environment},
                stdout=asyncio.subprocess.PIPE,
            )
            shown = float((await date.communicate())[0])
        except (OSError, ValueError):
            return Evidence()
        ended = utc_now().timestamp()
        is_wrong = began - _PRECISION_S <= shown - wanted <= ended + _PRECISION_S
        return Evidence(
            f"a test program saw the clock off by {(shown - ended) * 1e3:+,.0f} ms", is_wrong
        )

    async def _strobe(self, held: _Held, strobing: Strobing) -> None:
        while True:
            held.ahead_ns = strobing.offset_ns - held.ahead_ns
            self._write()
            await pause(strobing.period_ns / 1e9)

    @property
    def _offset_ns(self) -> int:
        return self._gone_on_ns + sum(held.ahead_ns for held in self._held)

    def _write(self) -> None:
        held = [held.condition for held in self._held]
        # Several drifts add up and could stop the clock, so it keeps a tenth of its speed.
        ppm = PPM + sum(one.ppm for one in held if isinstance(one, Drifting))
        text = f"{self._offset_ns / 1e9:+.6f} x{max(PPM // 10, ppm) / PPM:.6f}\n"
        new = self._file.with_suffix(".new")
        new.write_text(text, encoding="ascii")
        new.replace(self._file)  # Atomic, since the library may read the file at any moment.
