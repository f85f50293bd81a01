"""Give live nodes and gateways a bug of the zoo, which their own programs do not know."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import contextmanager
from unittest import mock

from hearsay.system_under_test.gossip_raft.runtime import __main__ as node
from hearsay.system_under_test.gossip_raft.runtime.cluster import NODE_MODULE
from hearsay.system_under_test.gossip_raft.runtime.gateway import gateway
from hearsay.system_under_test.programs.processes.child import module_command
from tests.zoo.catalogue import ZOO, zoo_installed


@contextmanager
def planted_live(bug: str) -> Iterator[None]:
    """Plant ``bug`` in the clients of this process, and start the programs through this module."""

    def command(module: str) -> tuple[str, ...]:
        return *module_command(__name__), bug, module

    with (
        ZOO[bug].planted(),
        mock.patch("hearsay.built_in_cluster.system.measured_command", command),
    ):
        yield


def main() -> int:
    bug, module = sys.argv.pop(1), sys.argv.pop(1)
    with zoo_installed(), ZOO[bug].planted():
        return node.main() if module == NODE_MODULE else gateway.main()


if __name__ == "__main__":
    sys.exit(main())
