"""Lines of any log are dated by the sizes that the log had, and made printable."""

from __future__ import annotations

from pathlib import Path

import pytest

from hearsay.analysis.node_logs import LINE_BYTES_MAX, NEAR_LINES_MAX, NodeLogs
from hearsay.base.units import Nanos
from hearsay.histories.cluster.observation import HostAddress, LogSize
from hearsay.histories.op import FOREVER


def logs_of(tmp_path: Path, content: bytes, sizes: dict[int, int]) -> NodeLogs:
    (log := tmp_path / "server.log").write_bytes(content)
    seen = [LogSize(Nanos(at), "n0", size) for at, size in sizes.items()]
    return NodeLogs({"n0": log, "n1": tmp_path / "none"}, seen, origin_ns=0)


@pytest.mark.parametrize(
    ("sizes", "times"),
    [
        ({1: 4, 2: 8, 3: 13}, [1, 2, 3]),
        ({1: 1, 2: 2, 3: 5, 4: 13}, [1, 3, 4]),
        ({1: 4}, [1, FOREVER, FOREVER]),
        ({1: 99, 2: 4, 3: 13}, [2, 3, 3]),
    ],
    ids=["whole lines", "parts of lines", "unobserved", "begun anew"],
)
def test_a_line_has_the_time_of_its_first_byte(
    tmp_path: Path, sizes: dict[int, int], times: list[int]
) -> None:
    lines = logs_of(tmp_path, b"one\ntwo\nthree", sizes).lines()
    assert [line.text for line in lines] == ["one", "two", "three"]
    assert [line.at for line in lines] == times


@pytest.mark.parametrize(
    ("content", "texts"),
    [
        (b"", []),
        (b"\x1b[1;31mred\x1b[0m \x1b]0;title\aplain\r\n\n", ["red plain"]),
        (b"caf\xe9 caf\xc3\xa9 \x08\n", ["caf\\xe9 café \\x08"]),
        ("wide\n".encode("utf-16-le"), ["wide"]),
        (b'{"time": "noon", "at": 1}\n', ['{"time": "noon", "at": 1}']),
        (b"x" * 9_000 + b"\nnext\n", ["x" * LINE_BYTES_MAX + "… (9,000 bytes)", "next"]),
    ],
    ids=["empty", "colours", "not UTF-8", "UTF-16", "JSON", "huge"],
)
def test_any_bytes_become_printable(tmp_path: Path, content: bytes, texts: list[str]) -> None:
    lines = logs_of(tmp_path, content, {7: len(content)}).lines()
    assert [(line.at, line.text) for line in lines] == [(7, text) for text in texts]


def test_an_excerpt_of_a_chatty_log_has_the_lines_near_each_kind_of_moment(tmp_path: Path) -> None:
    logs = logs_of(tmp_path, b"x\n" * 3_000, {at: 2 * at for at in range(1, 3_001)})
    excerpt = logs.around([2_000], [0])
    half = NEAR_LINES_MAX // 2
    near = [*range(1, NEAR_LINES_MAX + 1), *range(2_000 - half, 2_000 + half)]
    assert ([line.at for line in excerpt.lines], excerpt.is_whole) == (near, False)
    assert logs_of(tmp_path, b"x\ny\n", {1: 4}).around([], [0]).is_whole


@pytest.mark.parametrize(
    "shown",
    [
        "tcp:10.77.0.11:7000[n1]: connection dropped",
        "/10.77.0.11[n1] has lost 10.77.0.11[n1].",
        "10.77.0.110:7000, 110.77.0.11 and 10.77.0.1 are no nodes",
    ],
)
def test_the_address_of_a_host_gets_the_name_of_its_node(tmp_path: Path, shown: str) -> None:
    (log := tmp_path / "server.log").write_text(shown.replace("[n1]", ""))
    (line,) = NodeLogs({"n0": log}, [HostAddress(Nanos(0), "n1", "10.77.0.11")], 0).lines()
    assert line.text == shown
