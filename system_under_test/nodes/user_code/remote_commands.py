"""Recognize a command that only asks a container engine, a service or a machine to run a node.

Such a node is no descendant of the command, so faults would miss it, and it would outlive the run.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from pathlib import PurePath
from typing import Final

_ENGINES: Final = (
    *("docker", "docker-compose", "podman", "podman-compose", "podman-remote", "nerdctl", "finch"),
    *("ctr", "crictl", "lxc", "incus", "kubectl", "oc", "helm", "vagrant", "multipass", "gcloud"),
    *("systemctl", "supervisorctl"),
)
_STARTING_VERBS: Final = (
    *("run", "start", "restart", "up", "exec", "launch", "play"),
    *("apply", "install", "port-forward", "ssh"),
)
_REMOTE_SHELLS: Final = ("ssh", "autossh", "sshpass", "rsh")
_SHELLS: Final = ("sh", "ash", "bash", "dash", "ksh", "zsh", "su", "sg")
_WRAPPERS: Final[Mapping[str, Sequence[str]]] = {
    **dict.fromkeys(("if", "then", "elif", "else", "while", "until", "do", "!", "{"), ()),
    **dict.fromkeys(("exec", "command", "time", "nohup", "setsid", "tini", "dumb-init"), ()),
    **dict.fromkeys(("nice", "ionice", "chrt", "taskset"), ()),
    **dict.fromkeys(("sudo", "doas", "runuser"), ("-u", "--user", "-g", "--group", "-D")),
    "env": ("-u", "--unset", "-C", "--chdir"),
    "stdbuf": ("-i", "-o", "-e"),
    "timeout": ("-s", "--signal"),
}
"""The words that a command may follow, each with its options whose values need not be numbers."""

_NO_PROGRAM: Final = re.compile(r"[-\d]|\w+=")
"""The beginning of an option, a number or an assignment."""
_SIMPLE_COMMAND: Final = re.compile(r"""(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|(?<!\S)#.*|[^;&|()\n])+""")
"""Shell code up to the next operator that is not quoted, escaped or in a comment."""


def remote_commands(argv: Sequence[str]) -> Iterator[str]:
    """Yield the name of each such program in ``argv``, also behind wrappers and ``sh -c``."""
    program, arguments = _unwrap(argv)
    if (
        (program in _ENGINES and any(verb in arguments for verb in _STARTING_VERBS))
        or (program in _REMOTE_SHELLS and arguments)
        or (program == "systemd-run" and "--scope" not in arguments)
    ):
        yield program
    elif program in _SHELLS:
        for command in _shell_commands(arguments):
            yield from remote_commands(command)


def _unwrap(argv: Sequence[str]) -> tuple[str, Sequence[str]]:
    """Return the name of the first program that is no wrapper, and its arguments."""
    words = iter(argv)
    options_with_value: Sequence[str] = ()
    for word in words:
        if word in options_with_value:
            next(words, None)
        elif not _NO_PROGRAM.match(word):
            if (program := PurePath(word).name) not in _WRAPPERS:
                return program, list(words)
            options_with_value = _WRAPPERS[program]
    return "", ()


def _shell_commands(arguments: Sequence[str]) -> Iterator[list[str]]:
    """Yield the commands in the code after ``-c``, up to its first here-document."""
    for index, option in enumerate(arguments[:-1]):
        if re.fullmatch(r"-[a-z]*c[a-z]*", option):
            code, *parameters = arguments[index + 1 :]
            code = code.partition("<<")[0].replace("\\\n", "")
            code = code.replace('"$@"', shlex.join(parameters[1:]))  # The first parameter is $0.
            for command in _SIMPLE_COMMAND.findall(code):
                with suppress(ValueError):  # Unbalanced quotes are for the shell to report.
                    yield shlex.split(command, comments=True)
            return
