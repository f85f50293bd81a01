"""Data that a node writes is found, and its output and other programs' files are not."""

from __future__ import annotations

import os
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from hearsay import Node
from hearsay.nemesis.disks.outside_files import OutsideFiles


@pytest.fixture
def node(tmp_path: Path) -> Node:
    (directory := tmp_path / "nodes" / "n0").mkdir(parents=True)
    return Node(name="n0", ports={}, directory=directory)


@contextmanager
def running(script: str, node: Node, argument: str = "") -> Iterator[dict[str, int]]:
    """Run ``script`` as the node, keep its shell alive, and yield the root process."""
    # During "echo >&9", the shell would keep its output open under another descriptor.
    command = ["/bin/sh", "-c", f"exec 9>&1; {script}; (exec >&9; echo); read _", "node", argument]
    with subprocess.Popen(
        command, cwd=node.directory, stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as process:
        assert process.stdout is not None
        process.stdout.readline()
        yield {node.name: process.pid}


@pytest.mark.parametrize(
    ("script", "is_found"),
    [
        ("exec 3>../data; echo x >&3", True),
        ("exec 3>../data", False),
        ("echo x >../data; exec 3<../data", False),
        ("exec 3>../data; echo x >&3; rm ../data", False),
        ("exec 3>../data; echo x >&3; touch -d 1970-01-02 ../data", False),
        ("exec 1>../output; echo x", False),
        ("exec 3>../n0.jsonl 4>../n0.1.assertions; echo x >&3; echo x >&4", False),
    ],
)
def test_an_open_file_counts_if_it_has_new_data(node: Node, script: str, is_found: bool) -> None:
    with running(script, node) as root_pids:
        found = OutsideFiles().find(root_pids, {"n0": node}, since_s=1e6)
    assert found == (f"n0 wrote {node.directory.parent / 'data'}" if is_found else "")


@pytest.mark.parametrize(
    ("script", "argument", "is_found"),
    [
        ("cd ../data", "", True),
        ("true", "--dir={}/data", True),
        ("true", "{}/data/state", True),
        ("cd ..", "", False),
    ],
)
def test_a_closed_file_counts_if_it_changes_where_the_node_was_told_to_write(
    node: Node, script: str, argument: str, is_found: bool
) -> None:
    parent = node.directory.parent
    (parent / "data").mkdir()
    files = [parent / "data" / "state", parent / "drivers.log"]
    for file in files:
        file.write_text("x")

    finder, nodes = OutsideFiles(), {"n0": node}
    with running(script, node, argument.format(parent)) as root_pids:
        assert not finder.find(root_pids, nodes, since_s=0)
        assert not finder.find(root_pids, nodes, since_s=0)
        for file in files:
            os.utime(file, (0, file.stat().st_mtime + 1))
        assert bool(finder.find(root_pids, nodes, since_s=0)) == is_found


def test_a_file_that_is_written_for_a_restart_does_not_count(node: Node) -> None:
    configuration = node.directory.parent / "n0.conf"
    finder = OutsideFiles()
    for start in range(2):
        configuration.write_text("x")
        os.utime(configuration, (0, start))
        with running("true", node, str(configuration)) as root_pids:
            assert not finder.find(root_pids, {"n0": node}, since_s=0)
