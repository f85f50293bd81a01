"""The ranges and the parsers that the options of a run can declare."""

from __future__ import annotations

import math
from dataclasses import dataclass
from typing import Final

NODES_MAX: Final = 50


@dataclass(frozen=True, slots=True)
class AllowedRange:
    """The allowed range of a number: ``least`` to ``most``, both included.

    ``above`` excludes ``least`` itself.  ``unit`` follows the number in messages.
    """

    least: float
    most: float
    unit: str = ""
    above: bool = False

    def problem(self, value: int | float) -> str | None:
        """Return what is wrong with ``value``, or ``None``."""
        if not isinstance(value, int) and not math.isfinite(value):
            return f"{value} is not a finite number"
        shown = str(value) if isinstance(value, int) else f"{value:g}"
        if self.least <= value <= self.most and not (self.above and value == self.least):
            return None
        if self.most <= NODES_MAX:
            return f"{shown} is not between {self.least:g} and {self.most:g}"
        if value > self.least:
            return f"{shown} is more than {self.most:,}{self.unit}"
        rule = "more than" if self.above else "at least"
        return f"{shown} is too small; it must be {rule} {self.least:g}{self.unit}"
