"""Run programs as a user without root or a home."""

from __future__ import annotations

import os
import pwd
import shlex
import subprocess
from pathlib import Path
from typing import Any, Final

STEP_MAX_S: Final = 600


class UnprivilegedUser:
    """The user "nobody" if we are root, or else we ourselves; in ``folder``, without a home."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        folder.mkdir()
        self._account: dict[str, Any] = {}
        if os.geteuid() == 0:
            nobody = pwd.getpwnam("nobody")
            os.chown(folder, nobody.pw_uid, nobody.pw_gid)
            self._account = {"user": nobody.pw_uid, "group": nobody.pw_gid, "extra_groups": ()}

    def run(self, *command: str | Path, code: int = 0, cwd: str = "", **variables: str) -> str:
        """Return a program's output; raise ``CalledProcessError`` unless it ends with ``code``."""
        environment = {"PATH": os.defpath, "HOME": "/nonexistent", "TMPDIR": str(self.folder)}
        environment["PIP_CONFIG_FILE"] = os.devnull
        return run(
            *command, code=code, cwd=self.folder / cwd, env=environment | variables, **self._account
        )


def run(*command: str | Path, code: int = 0, **how: Any) -> str:
    """Do what ``UnprivilegedUser.run`` does, but as ourselves."""
    print("+", shlex.join(map(str, command)), flush=True)
    done = subprocess.run(
        command, timeout=STEP_MAX_S, check=False, stdout=subprocess.PIPE, text=True, **how
    )
    print(done.stdout, end="", flush=True)
    if done.returncode != code:
        raise subprocess.CalledProcessError(done.returncode, command)
    return str(done.stdout)
