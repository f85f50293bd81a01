"""The entry point of ``hearsay``: it registers the subcommands, and sets the exit code.

The ``commands`` modules declare options and help; the modules beside them do the work. Commands
import what they need when they run, so that ``--help`` answers immediately.
"""

from __future__ import annotations

import io
import os
import shlex
import sys
import threading
from collections.abc import Mapping, Sequence
from pkgutil import resolve_name
from typing import Annotated, Any, Final, NoReturn

import typer
from typer.core import TyperCommand, TyperGroup

from hearsay.base.errors import ExitCode
from hearsay.base.garbage_collection import collect_seldom
from hearsay.base.kernel_cache import before_compiling, use_kernel_cache
from hearsay.base.spelling import did_you_mean
from hearsay.cli.help import help_of, usage_of
from hearsay.cli.init_ci import commands as beginning
from hearsay.cli.inspecting import commands as looking
from hearsay.cli.running import commands as running
from hearsay.cli.streams import discard, outlive_readers
from hearsay.runs.limits import check_number
from hearsay.runs.system_table import SYSTEMS

# What all commands have in common: their help, their limits on numbers, and mistyped names.


def use_our_commands(part: typer.Typer) -> None:
    """Make every command and group below ``part`` a ``CheckedCommand`` or a ``CommandGroup``."""
    for command in part.registered_commands:
        command.cls = CheckedCommand
    for group in part.registered_groups:
        if group.typer_instance is not None:
            group.cls = CommandGroup
            use_our_commands(group.typer_instance)


class _Helpful:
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
                refusal: Any = error
                flags = [it for one in ctx.command.get_params(ctx) for it in one.opts if "--" in it]
                ctx.fail(_no_such("option", refusal.option_name, flags))
            raise


class CheckedCommand(_Helpful, TyperCommand):
    """A command that refuses numbers outside the limits of ``hearsay.runs.limits``."""

    def invoke(self, ctx: Any) -> Any:
        """Run the command; raise ``BadInput`` if a numeric option is out of range."""
        for option in self.params:
            value = ctx.params.get(option.name)
            if isinstance(value, int | float) and not isinstance(value, bool):
                check_number(option.opts[0].lstrip("-"), value)
        return super().invoke(ctx)


class CommandGroup(_Helpful, TyperGroup):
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
            ctx.fail(_no_such("command", args[0], [*self.commands, "--help"]))
        return super().resolve_command(ctx, args)


def _no_such(what: str, name: str, known: list[str]) -> str:
    question = did_you_mean(name, known)
    return f"No such {what} {name!r}{f'; {question}' if question else '.'}"


# --------------------------------------------------------------------------------------

USAGE: Final = 2
INTERRUPTED: Final = 130
"""The exit code after Ctrl-C, as in shells."""

COMPLETING: Final = "_HEARSAY_COMPLETE"
"""The environment variable that the shell sets when it asks for tab completions."""

COMPILING: Final = (
    "Compiling the checker's inner loops. This happens once, takes up to half a minute, and does"
    " not count towards time limits."
)

ENDING_MAX_S: Final = 3.0
"""Seconds to wait at exit for threads and exit handlers that a user's code left behind."""

app = typer.Typer(
    name="hearsay",
    cls=CommandGroup,
    context_settings={"help_option_names": ["--help", "-h"]},
    epilog="Begin with 'hearsay docs tutorial'. 'hearsay COMMAND -h' explains a command.",
    rich_markup_mode=None,
    pretty_exceptions_enable=False,
)
app.add_typer(beginning.app)
app.add_typer(running.app)
app.add_typer(looking.app)
for entry in SYSTEMS.values():
    if entry.commands:
        app.add_typer(resolve_name(entry.commands))
use_our_commands(app)


def _say_version(wanted: bool) -> None:
    if wanted:
        from importlib.metadata import version

        typer.echo(f"hearsay {version('hearsay')}")
        raise typer.Exit


@app.callback()
def _options(
    *,
    _version: Annotated[
        bool,
        typer.Option(
            "--version", callback=_say_version, is_eager=True, help="Print the version and exit."
        ),
    ] = False,
) -> None:
    """Find consistency bugs in replicated systems.

    Run a cluster, inject faults, record what clients saw, and check it.
    """


def main(commands: typer.Typer = app) -> None:
    """Run a command and end the process with its exit code.

    Every command ends here. Exit codes 0 and 1 mean "valid" and "invalid", so a crash or an
    interruption must exit with another code.
    """
    # Our faults break connections all the time, so gRPC's messages about them are noise.
    os.environ.setdefault("GRPC_VERBOSITY", "ERROR")
    outlive_readers()
    use_kernel_cache()
    before_compiling.append(lambda: _tell(COMPILING))
    collect_seldom()
    if COMPLETING in os.environ or "".join(sys.argv[1:2]).endswith("-completion"):
        app(prog_name="hearsay")  # Typer answers by itself, and exits.
    try:
        said = commands(standalone_mode=False)
    except KeyboardInterrupt:
        _end(INTERRUPTED)
    except BaseException as error:  # noqa: BLE001  Python's exit code 1 would mean "invalid".
        if (show := getattr(error, "show", None)) is not None:  # Raised by Typer for wrong usage.
            show(usage := io.StringIO())
            _tell(*usage.getvalue().splitlines(), *translate(sys.argv[1:]))
            _end(USAGE)
        from hearsay.cli.failures import explain_failure

        line, code = explain_failure(error)
        _tell(f"hearsay: {line}")
        _end(code)
    _end(said or 0)


def _tell(*lines: str) -> None:
    from hearsay.cli.terminal import print_error

    for line in lines:
        print_error(line)


def _end(code: int) -> NoReturn:
    """End the process, even if a user's code has left threads that would keep it alive."""
    try:
        sys.stdout.flush()
    except OSError as error:
        # The verdict could not be printed, so the exit code must not be one.
        from hearsay.base.errors import ExitCode

        if code != ExitCode.ENVIRONMENT:
            _tell(f"hearsay: cannot write to standard output: {error.strerror}")
        code = ExitCode.ENVIRONMENT
        discard(sys.stdout.fileno())
    last_resort = threading.Timer(ENDING_MAX_S, os._exit, (code,))
    last_resort.daemon = True
    last_resort.start()
    sys.exit(code)


# --------------------------------------------------------------------------------------
# Translate a command line that was written for Maelstrom, to tell its user our spelling.

_SPELLINGS: Final[Mapping[str, tuple[str, str]]] = {
    "-w": ("--workload", ""),
    "--node-count": ("--nodes", ""),
    "--time-limit": ("--time", ""),
    "--nemesis": ("--faults", ""),
    "--test-count": ("--repeat", ""),
    "--consistency-models": ("--consistency-model", ""),
    "--bin": ("--set", "bin="),
    "--latency": ("--set", "latency="),
    "--latency-dist": ("--set", "latency-dist="),
    "--topology": ("--set", "topology="),
    "--availability": ("--option", "availability="),
    "--key-count": ("--option", "keys-active="),
    "--max-txn-length": ("--option", "micro-max="),
    "--max-writes-per-key": ("--option", "writes-per-key="),
}
"""For each flag of Maelstrom, our flag and what stands before the value."""

_LOGS: Final = "a run keeps the nodes' logs and messages anyway"
_LEFT_OUT: Final[Mapping[str, str]] = {
    "--log-stderr": _LOGS,
    "--log-net-send": _LOGS,
    "--log-net-recv": _LOGS,
    "--nemesis-interval": "a fault begins about every 5 s, or when a file for --schedule says",
}


def translate(arguments: Sequence[str]) -> list[str]:
    """Return lines that give our command for the arguments of ``maelstrom``; none for others."""
    if not arguments or arguments[0] not in ("run", "test"):
        return []
    words = list[str]()
    remarks = list[str]()
    rest = list(arguments[1:])
    flags = {word.partition("=")[0] for word in rest}
    if flags.isdisjoint({*_SPELLINGS, *_LEFT_OUT}):
        return []
    while rest:
        word = rest.pop(0)
        flag, equals, value = word.partition("=")
        if flag not in _SPELLINGS and flag not in _LEFT_OUT:
            words.append(word)
            continue
        if not equals:
            value = rest.pop(0) if rest and not rest[0].startswith("-") else "VALUE"
        if flag in _LEFT_OUT:
            remarks.append(f"Leave out {flag}: {_LEFT_OUT[flag]}.")
        else:
            ours, prefix = _SPELLINGS[flag]
            words += ours, prefix + value
    if "--system" not in flags and "--set" in words:
        words[:0] = "--system", "maelstrom"
    command = shlex.join(("hearsay", "run", *words))
    return ["That is Maelstrom's spelling. Here the command is:", f"  {command}", *remarks]
