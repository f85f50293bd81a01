"""``hearsay serve``: serve the pages of ``hearsay.cli.web`` until Ctrl-C."""

from __future__ import annotations

import socket
from contextlib import suppress
from pathlib import Path
from typing import Final

import uvicorn

from hearsay.base.errors import BadOption, EnvironmentFailure
from hearsay.base.exit_codes import ExitCode
from hearsay.cli.output.terminal import Terminal
from hearsay.cli.web.app import create_app

LOOPBACK: Final = "127.0.0.1"


def serve_store(store: Path, port: int) -> ExitCode:
    """Serve the pages of the store at ``port``, to this machine only, until Ctrl-C.

    Raises:
        BadInput: The store does not exist.
        EnvironmentFailure: The port is taken.
    """
    if not store.is_dir():
        raise BadOption("--store", f"{store}: there is no such directory")
    try:
        listener = socket.create_server((LOOPBACK, port))
    except OSError as error:
        raise EnvironmentFailure(
            f"cannot listen on {LOOPBACK}:{port}: {error.strerror}; choose another --port"
        ) from error
    with listener:
        address = f"http://{LOOPBACK}:{listener.getsockname()[1]}/"
        Terminal().print(f"serving {store.resolve()} at {address} (Ctrl-C stops it)")
        server = uvicorn.Server(
            uvicorn.Config(create_app(store.resolve()), log_level="warning", access_log=False)
        )
        with suppress(KeyboardInterrupt):
            server.run(sockets=[listener])
    return ExitCode.VALID
