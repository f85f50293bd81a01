"""Typer's commands and groups, with our help pages and our hints for misspelt names."""

from __future__ import annotations

from typing import Any

import typer
from typer.core import TyperCommand, TyperGroup

from hearsay.base.exit_codes import ExitCode
from hearsay.base.spelling import did_you_mean
from hearsay.cli.arguments.help import help_of, usage_of
from hearsay.options.limits import check_number


def install_command_classes(parent: typer.Typer) -> None:
    """Make every command and group below ``parent`` a ``CheckedCommand`` or a ``CommandGroup``."""
    for command in parent.registered_commands:
        command.cls = CheckedCommand
    for group in parent.registered_groups:
        if group.typer_instance is not None:
            group.cls = CommandGroup
            install_command_classes(group.typer_instance)


class _HelpMixin:
    """The methods that commands and groups share; they override Typer's."""

    def get_usage(self, ctx: Any) -> str:
        return usage_of(ctx)

    def get_help(self, ctx: Any) -> str:
        return help_of(ctx)

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        try:
            return super().parse_args(ctx, args)  # type: ignore[misc, no-any-return]
        except Exception as error:  # Typer does not export the class NoSuchOption.
            if hasattr(error, "possibilities"):
                usage_error: Any = error
                names = (name for option in ctx.command.get_params(ctx) for name in option.opts)
                flags = [name for name in names if "--" in name]
                ctx.fail(_unknown_name_message("option", usage_error.option_name, flags))
            raise


class CheckedCommand(_HelpMixin, TyperCommand):
    """A command that refuses numbers outside the limits of ``hearsay.options.limits``."""

    def invoke(self, ctx: Any) -> Any:
        """Run the command; raise ``BadInput`` if a numeric option is out of range."""
        for option in self.params:
            value = ctx.params.get(option.name)
            if isinstance(value, int | float) and not isinstance(value, bool):
                check_number(option.opts[0].lstrip("-"), value)
        return super().invoke(ctx)


class CommandGroup(_HelpMixin, TyperGroup):
    """A command that has subcommands."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        """Without arguments, print the help where a pager gets it; the usage is still wrong."""
        if not args and not ctx.resilient_parsing:
            typer.echo(help_of(ctx))
            ctx.exit(ExitCode.BAD_INPUT)
        return super().parse_args(ctx, args)

    def resolve_command(self, ctx: Any, args: list[str]) -> Any:
        """Return the subcommand that ``args`` begin with; suggest one if there is none."""
        if args[0] not in self.commands and not ctx.resilient_parsing:
            ctx.fail(_unknown_name_message("command", args[0], [*self.commands, "--help"]))
        return super().resolve_command(ctx, args)


def _unknown_name_message(what: str, name: str, known: list[str]) -> str:
    suggestion = did_you_mean(name, known)
    ending = f"; {suggestion}" if suggestion else "."
    return f"No such {what} {name!r}{ending}"
