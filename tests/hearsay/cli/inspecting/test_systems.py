"""``hearsay list systems`` lists and copies files, and never overwrites one."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.base.errors import BadInput
from hearsay.cli.inspecting.systems import (
    copy_system,
    file_of,
    read_system_info,
    show_systems,
)
from hearsay.options.system_table import SYSTEMS
from hearsay.planning.system_file import load_system


def test_each_system_has_one_line_with_its_options(capsys: pytest.CaptureFixture[str]) -> None:
    show_systems(None, as_json=False)
    lines = capsys.readouterr().out.splitlines()
    assert [line.partition(" ")[0] for line in lines] == list(SYSTEMS)
    assert "reads=linearizable|serializable" in lines[0]
    assert "gossip-raft" in lines[-1]
    assert all(
        read_system_info(name).summary in line for name, line in zip(SYSTEMS, lines, strict=True)
    )


def test_a_copy_is_the_whole_file_and_never_replaces_another(tmp_path: Path) -> None:
    copy = tmp_path / "my_etcd.py"
    copy_system("etcd", copy)
    assert copy.read_text() == file_of("etcd").read_text()
    assert type(load_system(str(copy))).__name__ == "Etcd"
    copy.write_text("mine")
    with pytest.raises(BadInput, match="already exists"):
        copy_system("etcd", copy)
    assert copy.read_text() == "mine"


@pytest.mark.parametrize(
    ("name", "file", "message"),
    [
        ("redis", "redis.py", "would shadow a package"),
        ("pysyncobj", "pysyncobj.py", "would shadow a package"),
        ("etcd", "etcd", "must end with .py"),
        ("etcd", "nowhere/etcd.py", "cannot write it"),
        ("mongo", "mongo.py", "'mongo' is unknown; did you mean mongodb"),
        (None, "etcd.py", "name the system to copy: "),
    ],
)
def test_a_copy_that_cannot_be_made_says_why(
    tmp_path: Path, name: str | None, file: str, message: str
) -> None:
    with pytest.raises(BadInput, match=message):
        copy_system(name, tmp_path / file)
    assert list(tmp_path.iterdir()) == []


def test_a_mistyped_name_is_answered_with_the_one_that_was_meant() -> None:
    with pytest.raises(BadInput, match=r"'etdc' is unknown; did you mean etcd\? If not, "):
        load_system("etdc")
