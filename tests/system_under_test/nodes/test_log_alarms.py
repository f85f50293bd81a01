"""A log line that matches ``Logs.alarms`` is reported once, when the line is complete."""

from __future__ import annotations

import json
from pathlib import Path

from hearsay.system_under_test.nodes.logs import Alarm, AlarmScanner, LogFollower


def read(follower: LogFollower, watch: AlarmScanner) -> list[Alarm]:
    follower.catch_up()
    return list(watch.new_alarms())


def test_each_line_is_reported_once_for_each_node(tmp_path: Path) -> None:
    logs = {"n0": tmp_path / "n0.log", "n1": tmp_path / "n1.log"}
    watch = AlarmScanner(follower := LogFollower(logs), ("panic:", "corrupt(ed|ion)"))
    assert read(follower, watch) == [], "there is no log yet"
    logs["n0"].write_text("started\nall is well\npan")
    assert read(follower, watch) == []
    with logs["n0"].open("a") as log:
        log.write("ic: 7 is out of range\npanic: 81 is out of range\npanic: other\n")
    logs["n1"].write_text("found corruption at 12\npanic: too\n")
    assert read(follower, watch) == [
        Alarm(node="n0", line="panic: 7 is out of range", pattern="panic:"),
        Alarm(node="n0", line="panic: other", pattern="panic:"),
        Alarm(node="n1", line="found corruption at 12", pattern="corrupt(ed|ion)"),
        Alarm(node="n1", line="panic: too", pattern="panic:"),
    ]
    assert read(follower, watch) == []


def test_json_lines_differ_by_their_messages_however_long_they_are(tmp_path: Path) -> None:
    log = tmp_path / "n0.log"
    watch = AlarmScanner(follower := LogFollower({"n0": log}), ("panic",))
    lines = (
        {"level": "panic", "caller": "x" * 600, "msg": text} for text in ("hole", "lost", "hole")
    )
    log.write_text("".join(f"{json.dumps(line)}\n" for line in lines))
    assert [alarm.line for alarm in read(follower, watch)] == ["hole", "lost"]


def test_skipped_output_is_never_reported(tmp_path: Path) -> None:
    logs = {"n0": tmp_path / "n0.log"}
    watch = AlarmScanner(follower := LogFollower(logs), ("panic:",))
    logs["n0"].write_text("panic: my files are damaged\n")
    watch.skip("n0", unless=lambda line: "SIGSEGV" in line)
    assert read(follower, watch) == []
    with logs["n0"].open("a") as log:
        log.write("panic: out of range\n")
    assert [alarm.line for alarm in read(follower, watch)] == ["panic: out of range"]


def test_a_line_that_comes_just_after_a_skip_can_still_be_skipped(tmp_path: Path) -> None:
    log = tmp_path / "n0.log"
    watch = AlarmScanner(follower := LogFollower({"n0": log}), ("panic:",))
    watch.skip("n0", unless=lambda _: False)
    log.write_text("panic: the disk is full\n")
    assert list(watch.new_alarms()) == []
    watch.skip("n0", unless=lambda _: False)
    assert read(follower, watch) == []


def test_escape_sequences_hide_no_alarm(tmp_path: Path) -> None:
    log = tmp_path / "n0.log"
    watch = AlarmScanner(follower := LogFollower({"n0": log}), ("^ERROR store:",))
    link = "\x1b]8;;file:///store.rs\x1b\\store\x1b]8;;\x1b\\"
    log.write_text(
        f"\x1b[2K\x1b[38:5:9mERROR\x1b(B\x1b[m {link}: bad\n\x1b[32mINFO\x1b[m store: ok\n"
    )
    assert [alarm.line for alarm in read(follower, watch)] == ["ERROR store: bad"]
