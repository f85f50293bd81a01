"""Range-check every numeric command-line option before the command runs."""

from __future__ import annotations

from typing import Any

from typer.core import TyperCommand

from hearsay.limits import check_number


class CheckedCommand(TyperCommand):
    """A command that refuses numbers outside the limits of ``hearsay.limits``."""

    def invoke(self, ctx: Any) -> Any:
        """Run the command; raise ``BadInput`` if a numeric option is out of range."""
        for option in self.params:
            value = ctx.params.get(option.name)
            if isinstance(value, int | float) and not isinstance(value, bool):
                check_number(option.opts[0].lstrip("-"), value)
        return super().invoke(ctx)
