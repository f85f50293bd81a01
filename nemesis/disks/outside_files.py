"""Find the files that nodes write outside their directories, where no fault reaches them.

There are two clues: a file that a process has open for writing, and a file at a path that the
process *names*, as its working directory or in its arguments. The latter counts if it has changed
between two scans.
"""

from __future__ import annotations

import os
import stat
from collections.abc import Iterator, Mapping
from contextlib import suppress
from pathlib import Path
from typing import Final

from hearsay.histories.cluster.assertions import ASSERTIONS_SUFFIX
from hearsay.system_under_test.interface.node_handle import HARNESS_FILES, Node
from hearsay.system_under_test.programs.processes import tree
from hearsay.system_under_test.programs.processes.users import read_as_owner

_OUTPUT_DESCRIPTORS: Final = ("1", "2")
_KERNEL_FILES: Final = ("/proc/", "/sys/", "/dev/shm/")  # noqa: S108  These paths are only compared.


class OutsideFiles:
    """Looks for data that the processes of the nodes write.  It blocks: call it in a thread.

    Use it only while the nodes' directories have no new data.  Then whatever it finds lies outside,
    even if a container shows the directories under other paths.
    """

    def __init__(self) -> None:
        self._root_pids: Mapping[str, int] = {}
        self._named: dict[Path, float] = {}
        """The files that the previous scan found at named paths, with their times of change."""

    def find(self, root_pids: Mapping[str, int], nodes: Mapping[str, Node], since_s: float) -> str:
        """Describe a file that has got data after the time ``since_s``; return "" if none has."""
        trees = tree.list_trees(root_pids.values())
        # The system file may write a configuration for each start, which is no data of the node. So
        # two scans are compared only if all nodes run, and none has restarted in between.
        is_undisturbed = root_pids == self._root_pids and len(root_pids) == len(nodes)
        earlier = self._named if is_undisturbed else {}
        self._root_pids, self._named = root_pids, {}

        for name, root in root_pids.items():
            node = nodes[name]
            for member in trees[root]:
                process = tree.PROC / str(member.pid)
                with suppress(OSError):  # The process has ended.
                    for path, status in read_as_owner(process, _open_for_writing):
                        if _is_data(path, status, node) and status.st_mtime > since_s:
                            return f"{name} wrote {path}"

                    # A store that opens its file anew for each write is rarely caught with it open.
                    for path, status in _files_at(read_as_owner(process, _named_paths), node):
                        self._named[path] = status.st_mtime
                        if status.st_mtime > earlier.get(path, status.st_mtime):
                            return f"{name} wrote {path}"
        return ""


def _open_for_writing(process: Path) -> list[tuple[Path, os.stat_result]]:
    files = []
    for link in (process / "fd").iterdir():
        with suppress(FileNotFoundError):  # It has been closed.
            # The mode of a link in /proc/PID/fd shows whether it was opened for writing.
            if link.name not in _OUTPUT_DESCRIPTORS and link.lstat().st_mode & stat.S_IWUSR:
                files.append((link.readlink(), link.stat()))
    return files


def _named_paths(process: Path) -> list[Path]:
    """Return the working directory of a process, and the absolute paths among its arguments."""
    arguments = os.fsdecode((process / "cmdline").read_bytes()).split("\0")[1:]
    values = (argument.rpartition("=")[2] for argument in arguments)
    return [(process / "cwd").readlink(), *(Path(value) for value in values if value[:1] == "/")]


def _files_at(paths: list[Path], node: Node) -> Iterator[tuple[Path, os.stat_result]]:
    """Yield the data files that are among ``paths``, or directly in one of them."""
    # Others write in the directories around the project and the run, such as /tmp.
    shared = (node.system_directory.resolve(), node.directory.resolve(), node.directory)
    for path in paths:
        if any(directory.is_relative_to(path) for directory in shared):
            continue
        with suppress(OSError):
            for file in path.iterdir() if path.is_dir() else [path]:
                if _is_data(file, status := file.stat(), node):
                    yield file, status


def _is_data(path: Path, status: os.stat_result, node: Node) -> bool:
    """Return whether a file may hold data that outlives its process."""
    if not (stat.S_ISREG(status.st_mode) and status.st_size and status.st_nlink):
        return False
    if str(path).startswith(_KERNEL_FILES):
        return False
    return path.name not in (*HARNESS_FILES, node.trace.name) and path.suffix != ASSERTIONS_SUFFIX
