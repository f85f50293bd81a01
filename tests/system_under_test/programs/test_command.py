"""Programs, scripts and settings are found beside the system file, but data never is."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay import Command, Node


@pytest.fixture
def project(tmp_path: Path) -> Path:
    for folder in ("n0", "data"):
        (tmp_path / folder).mkdir()
    for name in ("server.py", "a.conf", "own.conf", "n0/own.conf", "changes.log"):
        (tmp_path / name).touch()
    (tmp_path / "server").write_text("#!/bin/sh\npwd\n")
    for name in ("server", "changes.log"):
        (tmp_path / name).chmod(0o755)
    return tmp_path


@pytest.mark.parametrize(
    ("word", "expected"),
    [
        ("./server", "{}/server"),
        (Path("./server"), "{}/server"),
        ("server.py", "{}/server.py"),
        ("--config=a.conf", "--config={}/a.conf"),
    ],
)
def test_sources_are_beside_the_system_file(project: Path, word: object, expected: str) -> None:
    command = Command([word, [word]], {"A": word}).with_sources(project, project / "n0")
    found = expected.format(project)
    assert command == Command([found, [found]], {"A": found})


@pytest.mark.parametrize(
    "word",
    ["data", "./data", "changes.log", "./changes.log", "own.conf", "new.conf", "server", 1, ""],
)
def test_all_else_is_left_to_the_node(project: Path, word: object) -> None:
    command = Command([word, "x" * 5_000])
    assert command.with_sources(project, project / "n0") == command


def test_only_the_volumes_of_an_image_are_on_this_machine(project: Path) -> None:
    command = Command(["server.py"], image="a", volumes={"/a.conf": "a.conf", "/data": "data"})
    found = command.with_sources(project, project / "n0")
    assert found.argv == ["server.py"]
    assert found.volumes == {"/a.conf": f"{project}/a.conf", "/data": "data"}


def test_a_node_runs_the_users_program_in_its_own_directory(project: Path) -> None:
    node = Node(name="n0", ports={}, directory=project / "n0", system_directory=project)
    assert node.run("./server") == f"{node.directory}\n"
