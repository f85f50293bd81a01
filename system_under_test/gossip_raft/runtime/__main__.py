"""Start one node: ``python -m hearsay.system_under_test.gossip_raft.runtime --help``."""

from __future__ import annotations

import argparse
import asyncio
import logging
import os
import random
import sys
from pathlib import Path

from hearsay.base.errors import BadInput
from hearsay.base.names import NodeId
from hearsay.system_under_test.gossip_raft.runtime.configuration import load_configuration
from hearsay.system_under_test.gossip_raft.runtime.disk.storage import DataDirectory
from hearsay.system_under_test.gossip_raft.runtime.errors import ConfigurationError
from hearsay.system_under_test.gossip_raft.runtime.planted_bugs import BUGS, CORRECT
from hearsay.system_under_test.gossip_raft.runtime.server import NodeServer
from hearsay.system_under_test.gossip_raft.runtime.server_log import log_to, print_role_changes
from hearsay.system_under_test.programs.processes.errors import ChildExitCode, LiveError
from hearsay.system_under_test.programs.processes.parent import (
    PARENT_HELP,
    die_with_parent,
    fail,
    notify_ready,
)
from hearsay.system_under_test.programs.processes.signals import on_termination

log = logging.getLogger("hearsay.system_under_test.gossip_raft.runtime")


def main() -> ChildExitCode:
    arguments = _parser().parse_args()
    try:
        if arguments.parent is not None:
            die_with_parent(arguments.parent)
        return asyncio.run(_serve(arguments))
    except (BadInput, ConfigurationError) as error:
        return fail(error, ChildExitCode.CONFIGURATION)
    except LiveError as error:
        return fail(error, ChildExitCode.ENVIRONMENT)


async def _serve(arguments: argparse.Namespace) -> ChildExitCode:
    configuration = load_configuration(arguments.configuration)
    node = NodeId(arguments.node)
    config = configuration.node_config(node)  # Raise configuration errors before creating any file.
    directory = DataDirectory(arguments.data)
    log_to(directory.server_log)
    seed = int.from_bytes(os.urandom(8)) if arguments.seed is None else arguments.seed
    fields = {"node": node, "pid": os.getpid(), "seed": seed, "bug": arguments.bug}
    log.info("starting", extra={"fields": fields})
    rng = random.Random(f"{seed}/{node}")
    server = NodeServer(
        configuration,
        config,
        directory,
        rng,
        parts=BUGS.get(arguments.bug, CORRECT).parts,
        rebuild_incarnation=arguments.rebuild,
    )

    def stop() -> None:
        log.info("received a signal to stop")
        server.shut_down()

    on_termination(stop)
    try:
        port, incarnation = await server.start()
        if not arguments.quiet:
            notify_ready(node=node, port=port, pid=os.getpid(), incarnation=incarnation)
            print_role_changes(node)
        code = await server.wait()
    except LiveError as error:
        # The error is also printed on stderr, but operators' tools read this log.
        kind = type(error).__name__
        log.critical("cannot run: %s", error, extra={"fields": {"node": node, "kind": kind}})
        raise
    finally:
        await server.close()
        directory.close()
    log.info("stopped", extra={"fields": {"exit_code": code}})
    return code


def _parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(
        prog="python -m hearsay.system_under_test.gossip_raft.runtime",
        description="Run one gossip-Raft node until SIGTERM.",
    )
    parser.add_argument("--configuration", type=Path, required=True, metavar="FILE")
    parser.add_argument("--node", required=True, metavar="NAME")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR")
    parser.add_argument("--bug", choices=BUGS, help="run a node with this planted bug")
    parser.add_argument("--seed", type=int, help="seed of the election timeouts; default: random")
    # A node without its disk has forgotten its incarnation, but needs a higher one than before. The
    # time serves as that. It is the caller's, because the node's own clock may have been set back.
    parser.add_argument(
        "--rebuild",
        type=int,
        metavar="UNIX_TIME",
        help="restore this node's lost or damaged data from the other nodes",
    )
    parser.add_argument(
        "--quiet", action="store_true", help="print neither readiness nor elections"
    )
    parser.add_argument("--parent", type=int, metavar="PID", help=PARENT_HELP)
    return parser


if __name__ == "__main__":
    sys.exit(main())
