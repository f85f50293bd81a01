"""Deterministic runs, in a real machine: ``nox -s deterministic`` builds its kernel."""

from __future__ import annotations

import compileall
import json
import os
import re
import select
import shlex
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest
from hypothesis import Phase, find, settings

from hearsay import RunResult
from hearsay import run as run_system
from hearsay.histories.cluster.event import FaultBegan, Invoked, main_phase_start_ns
from hearsay.histories.journal.journal import read_journal
from hearsay.nemesis.faults.fault import kind_of
from hearsay.nemesis.schedules.schedule import Schedule
from hearsay.store.store import RunDirectory, RunStore
from hearsay.strategies import schedules
from hearsay.system_under_test.programs.processes import tree
from hearsay.worlds.live.deterministic.kernel import find_kernel
from tests.commands import command, hearsay
from tests.processes import ROOT, TIMEOUT_S, wait_until_dead
from tests.system_under_test.interface.test_program_client import use_program
from tests.system_under_test.programs.images import shell_image

pytestmark = [pytest.mark.deterministic, pytest.mark.live]

STORE = ("--system", "system.py", "--deterministic", "--seed", "1")
FAILING = (*STORE, "--faults", "kill", "--time", "12")


@pytest.fixture
def project(tmp_path: Path) -> Path:
    """Return a folder with the tutorial's store, which loses writes when it is killed."""
    for name in ("server.py", "system.py"):
        shutil.copy(ROOT / "docs" / "store" / name, tmp_path)
    return tmp_path


def say(project: Path, *arguments: str | Path, code: int) -> str:
    done = hearsay(*arguments, cwd=project)
    assert done.returncode == code, done
    return done.stdout + done.stderr


def made(project: Path, *arguments: str | Path, code: int) -> RunDirectory:
    say(project, *arguments, code=code)
    return latest(project)


def latest(project: Path) -> RunDirectory:
    return RunStore(project / "runs").find("latest")


def records(run: RunDirectory) -> dict[Path, bytes]:
    files = (*run.path.rglob("*.jsonl"), *run.path.rglob("*.log"))
    return {path.relative_to(run.path): path.read_bytes() for path in files}


def edit(file: Path, old: str, new: str) -> None:
    assert old in file.read_text()
    file.write_text(file.read_text().replace(old, new))


def at_start(project: Path, code: str) -> None:
    edit(project / "server.py", "asyncio.run(main())", f"{code}\nasyncio.run(main())")


@contextmanager
def under_way(project: Path) -> Iterator[subprocess.Popen[bytes]]:
    """Yield a long run, as soon as its console has shown the first fault."""
    typed = command("run", *STORE, "-v", "--faults", "pause", "--time", "10m")
    with subprocess.Popen(typed, cwd=project, stdout=subprocess.PIPE) as process:
        assert process.stdout is not None
        shown = b""
        while b"pause n0" not in shown:
            assert select.select([process.stdout], [], [], TIMEOUT_S)[0]
            more = os.read(process.stdout.fileno(), 1 << 16)
            assert more, shown
            shown += more
        try:
            yield process
        finally:
            process.kill()


@pytest.mark.parametrize(
    "typed",
    [
        "--faults partition,kill,pause --time 10",
        "--system system.py --network hosts --faults connections,clock,disk --time 14",
        "--system examples/workload.py --faults power,crash --machine sync-us=10000 --time 12",
        "--system maelstrom --workload broadcast --set bin=examples/maelstrom/broadcast.py"
        " --faults partition --time 8",
    ],
)
def test_the_same_options_give_the_same_records(typed: str, project: Path) -> None:
    edit(project / "server.py", '"127.0.0.1"', '"0.0.0.0"')
    (project / "examples").symlink_to(ROOT / "examples")
    runs = []
    for _ in range(2):
        done = hearsay("run", *typed.split(), "--deterministic", "--seed", "1", cwd=project)
        assert done.returncode in (0, 1), done
        runs.append(latest(project))
    assert runs[0] != runs[1]
    assert records(runs[0]) == records(runs[1])
    assert any(isinstance(event, FaultBegan) for event in read_journal(runs[0].journal).events)


def test_a_failure_that_a_client_program_found_is_replayed_exactly(project: Path) -> None:
    use_program(project, "node", str(ROOT / "examples/clients/store.js"))
    first = made(project, "run", *FAILING, "--concurrency", "2", code=1)
    replayed = made(project, "replay", first.path, code=1)
    assert replayed != first
    assert records(replayed) == records(first)


def test_nodes_and_clients_in_an_image_are_replayed_exactly(
    project: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (cache := project / "cache/hearsay").mkdir(parents=True)
    (cache / find_kernel().parent.name).symlink_to(find_kernel().parent)
    monkeypatch.setenv("XDG_CACHE_HOME", str(cache.parent))
    system = ("--system", shell_image.__file__, f"--set=archive={shell_image.build_image(project)}")
    first = made(
        project, "run", *system, "--deterministic", "--faults=kill", "--time=4", "--seed=1", code=0
    )
    assert records(made(project, "replay", first.path, code=0)) == records(first)
    assert hearsay("replay", "--until", "2s", cwd=project).returncode == 0


def test_a_replay_is_identical_whatever_else_has_changed_but_another_seed_is_not(
    project: Path,
) -> None:
    (project / "helper.py").write_text("import json\n")
    at_start(project, "import helper")
    first = made(project, "run", *FAILING, code=1)
    assert (first.nodes / "n0" / "store.log").stat().st_size  # A failed run keeps its data.
    compileall.compile_dir(project, quiet=1, maxlevels=0)
    for number in range(2_000):
        (project / f"unrelated-{number}.txt").touch()
    message = say(ROOT, "replay", first.path, "--store", project / "runs", code=1)
    assert "The replay is identical" in message
    assert records(latest(project)) == records(first)
    hearsay("run", *FAILING, "--machine", "seed=3", cwd=project)
    assert latest(project).journal.read_bytes() != first.journal.read_bytes()


def test_a_replay_in_another_checkout_uses_its_files(
    project: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    first = made(project, "run", *FAILING, code=1).path.relative_to(project)
    home = shutil.copytree(project, tmp_path_factory.mktemp("other") / "home", symlinks=True)
    assert "The replay is identical" in say(home, "replay", first, code=1)
    edit(home / "server.py", 'file.open("a")', 'file.open("a", buffering=1)')
    assert f"changed   {home / 'server.py'}" in say(home, "replay", first, code=0)


def test_a_replay_that_has_done_nothing_until_then_differs(project: Path) -> None:
    made(project, "run", *FAILING, code=1)
    at_start(project, "import time; time.sleep(9)")
    assert "replay    (its end)" in say(project, "replay", "--until", "5s", code=3)


def test_a_replay_that_differs_names_the_line_and_the_file(project: Path) -> None:
    made(project, "run", *FAILING, code=1)
    edit(project / "server.py", 'file.open("a")', 'file.open("a", buffering=1)')
    message = say(project, "replay", code=0)
    assert "The replay differs" in message
    assert "first in line " in message
    changed = [line.split()[1] for line in message.splitlines() if line.startswith("  changed")]
    assert changed == [str(project / "server.py")]


def test_a_replay_is_not_called_identical_if_only_a_log_differs(project: Path) -> None:
    at_start(project, "print('one', flush=True)")
    made(project, "run", *STORE, "--faults", "none", "--time", "1", code=0)
    edit(project / "server.py", "'one'", "'two'")
    assert "of nodes/n0/server.log" in say(project, "replay", code=0)


@pytest.mark.parametrize(
    ("change", "given", "message"),
    [
        ("mine.table = (1,)", "mine", "Mine.table is [1] here, but [] inside the deterministic"),
        ("Mine.table = (1,)", "Mine", "Mine.table is [1] here"),
        ("pass", "Mine(table=(1,))", "Mine.table is [1] here"),
        ("mine.command = print", "mine", "Mine.command is"),
        ("mine.size = 2", "mine", "Valid"),  # An option is passed on.
    ],
)
def test_the_machine_never_tests_another_object_than_the_one_given(
    project: Path, change: str, given: str, message: str
) -> None:
    (project / "script.py").write_text(
        "import hearsay, system\n"
        "class Mine(system.Store):\n"
        "    size: int = 1\n"
        "    table = ()\n"
        "    def __init__(self, **given): vars(self).update(given)\n"
        "mine = Mine()\n"
        "if __name__ == '__main__':\n"
        f"    {change}\n"
        f"    print(hearsay.run({given}, faults='none', time=1, deterministic=True))\n"
    )
    script = (sys.executable, "script.py")
    done = subprocess.run(script, cwd=project, capture_output=True, timeout=TIMEOUT_S, check=False)
    assert message in (done.stdout + done.stderr).decode()


def test_the_seed_of_the_machine_shifts_the_faults_against_the_nodes_timers(project: Path) -> None:
    times = []
    for seed in range(3):
        hearsay(
            "run", *STORE, "--faults", "kill", "--time", "8", f"--machine=seed={seed}", cwd=project
        )
        events = read_journal(latest(project).journal).events
        times.append(next(event.time for event in events if isinstance(event, FaultBegan)))
    assert max(times) - min(times) > 100_000_000


@pytest.mark.parametrize("seed", ["1", "2"])
def test_runs_that_differ_in_one_fault_agree_until_it(project: Path, seed: str) -> None:
    fault = '[[fault]]\nat = "{} s"\nlasts = "1 s"\nkind = "{}"\ntarget = "any"\n'
    journals = []
    for last in ("", fault.format(3, "kill"), fault.format(3, "pause")):
        (project / "faults.toml").write_text(fault.format(1, "pause") + last)
        typed = ("--schedule", "faults.toml", "--time", "5", "--seed", seed)
        hearsay("run", *STORE, *typed, cwd=project)
        journals.append(read_journal(latest(project).journal).events[1:])
    due = main_phase_start_ns(journals[0]) + 3 * 10**9
    before = [[event for event in events if getattr(event, "time", 0) < due] for events in journals]
    assert before[0] == before[1] == before[2]
    assert any(isinstance(event, FaultBegan) for event in before[0])
    assert journals[0] != journals[1] != journals[2]


def test_a_replay_stops_at_any_moment_and_runs_a_command_there(project: Path) -> None:
    edit(project / "server.py", "FLUSH_INTERVAL_S = 1.0", "FLUSH_INTERVAL_S = 0.5")
    first = made(project, "run", *FAILING, code=1)
    assert "identical to the original" in say(project, "replay", "--until", "1.3s", code=0)
    early = (first.path / "until-1.300000s/nodes/n0/store.log").read_bytes()
    whole = (first.nodes / "n0" / "store.log").read_bytes()
    assert 0 < len(early) < len(whole)
    assert whole.startswith(early)
    (project / "ask.py").write_text(
        "import socket, sys\n"
        "file = socket.create_connection(sys.argv[1].split(':')).makefile('rw')\n"
        """print('{"f": "get", "key": "k0"}', file=file, flush=True)\n"""
        "print('answer', file.readline())\n"
    )
    requesting = f"{sys.executable} ask.py $N0 && ls $N0_DIRECTORY"
    message = say(project, "replay", "--until", "failure", "--exec", requesting, code=0)
    assert all(text in message for text in ("identical", 'answer {"value"', "store.log"))
    assert "exit code 7" in say(project, "replay", "--until", "2", "--exec", "exit 7", code=4)
    assert "within 60 s" in say(project, "replay", "--until", "2", "--exec", "sleep 99", code=4)
    assert "--then" in say(project, "replay", "--until=2", "--then=1", "--exec=ls", code=2)
    assert "the run ended at" in say(project, "replay", "--until", "1h", code=2)
    assert latest(project) == first


RANDOM_LINES = """
import os, threading, time
def log():
    while True:
        print("random", os.urandom(8).hex(), flush=True)
        time.sleep(0.5)
threading.Thread(target=log, daemon=True).start()
"""


def test_a_continuation_has_the_same_past_and_other_chance_and_replays(project: Path) -> None:
    at_start(project, RANDOM_LINES)
    first = made(project, "run", *STORE, "--faults", "kill", "--time", "6", code=1)
    continuation = made(project, "replay", "--until", "1.25", "--then", "7", code=1)
    ours, theirs = (
        [event for event in read_journal(run.journal).events if isinstance(event, Invoked)]
        for run in (first, continuation)
    )
    past = sum(event.time < 1.25e9 for event in ours)
    assert ours[:past] == theirs[:past] != []
    assert [event.call for event in ours[: past + 9]] != [
        event.call for event in theirs[: past + 9]
    ]
    drawn = (
        re.findall("random .*", run.logs()["n0"].read_text())[:4] for run in (first, continuation)
    )
    assert [one == other for one, other in zip(*drawn, strict=True)] == [True, True, True, False]
    assert "The replay is identical" in say(project, "replay", code=1)
    repeat = shlex.split(latest(project).read_record().command)[1:]
    assert records(made(project, *repeat, code=1)) == records(continuation)
    at_start(project, "time.sleep(0.1)")
    assert "differs from the original" in say(project, *repeat, code=4)


def test_a_shrunk_run_always_fails_and_so_do_its_command_and_its_test(project: Path) -> None:
    first = made(project, "run", *FAILING, code=1)
    assert "It fails in every replay" in say(project, "shrink", "--runs", "8", code=1)
    shrunk = latest(project)
    assert shrunk.read_record().options.time_s < first.read_record().options.time_s
    assert "The replay is identical" in say(project, "replay", code=1)
    again = made(project, *shrunk.read_record().command.split()[1:], code=1)
    assert again.journal.read_bytes() == shrunk.journal.read_bytes()
    test = (
        sys.executable,
        "-m",
        "pytest",
        shrunk.regression_test,
        "--hearsay-store",
        project / "t",
    )
    done = subprocess.run(test, cwd=project, capture_output=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 1, done
    [journal] = (project / "t").glob("*/*/journal.jsonl")
    assert journal.read_bytes() == shrunk.journal.read_bytes()


def test_a_campaign_varies_the_machine_and_its_failure_replays(project: Path) -> None:
    typed = ("--faults", "kill", "--time", "8", "--budget", "40", "--seed", "1")
    say(project, "campaign", "system.py", "--deterministic", *typed, code=1)
    assert "The replay is identical" in say(project, "replay", "latest-failed", code=1)


def test_the_plugin_takes_a_class_from_the_file_of_a_test(project: Path) -> None:
    (project / "test_store.py").write_text(
        "import pytest, system\n"
        "class Mine(system.Store): ...\n"
        "@pytest.mark.hearsay(system=Mine(), faults='none', time=2, deterministic=True)\n"
        "def test_it(hearsay_live): assert hearsay_live().directory.machine.exists()\n"
    )
    test = (sys.executable, "-P", "-m", "pytest")
    done = subprocess.run(test, cwd=project, capture_output=True, timeout=TIMEOUT_S, check=False)
    assert done.returncode == 0, done


def test_a_run_that_was_stopped_at_a_violation_replays(project: Path) -> None:
    message = say(project, "run", *FAILING, "--stop-on-violation", code=1)
    assert "stopped at a violation" in message
    assert "The replay is identical" in say(project, "replay", code=1)


def test_a_run_that_was_interrupted_replays(project: Path) -> None:
    with under_way(project) as process:
        process.send_signal(signal.SIGINT)
        assert process.wait(TIMEOUT_S) == 3
    assert json.loads(latest(project).machine.read_text())["interrupt_ns"]
    assert "The replay is identical" in say(project, "replay", code=3)


def test_the_machine_dies_with_hearsay(project: Path) -> None:
    with under_way(project) as process:
        family = tree.list_tree(process.pid)
    assert len(family) > 3
    wait_until_dead(*(member.pid for member in family))


def test_nodes_can_write_to_tmp_but_change_nothing_outside(project: Path) -> None:
    mark = Path("/tmp", f"{project.name}-{os.getpid()}")  # noqa: S108  It is never made.
    at_start(project, f"Path({str(mark)!r}).write_text('x'); print('written', flush=True)")
    run = made(project, "run", *STORE, "--faults", "none", "--time", "1", code=0)
    assert "written" in run.logs()["n0"].read_text()
    assert not mark.exists()


READINGS = """
import ctypes, time
def by_call(parts=(ctypes.c_long * 2)(), call=ctypes.CDLL(None).syscall):
    call(228, time.CLOCK_MONOTONIC, parts, 0)
    return parts[0] * 10**9 + parts[1]
for clocks in ([time.time_ns], [time.process_time_ns], [time.monotonic_ns] * 9 + [by_call] * 2):
    micros = [read() // 1000 for read in clocks * 200]
    assert micros == sorted(set(micros)), clocks
"""


def test_each_reading_of_a_clock_is_at_least_a_microsecond_after_the_last(project: Path) -> None:
    at_start(project, READINGS)
    say(project, "run", *STORE, "--faults=none", "--time=1", "--machine=call-ns=500", code=0)


def test_a_program_that_spins_is_named_and_the_logs_survive(project: Path) -> None:
    at_start(project, "print('here', flush=True)\nwhile True: pass")
    message = say(project, "run", *FAILING, code=4)
    assert all(text in message for text in ("of n0 spins without any system call", "server.py"))
    assert "here" in latest(project).logs()["n0"].read_text()


def test_a_lack_of_memory_is_not_the_systems_fault(project: Path) -> None:
    at_start(project, "ballast = b'x' * (300 << 20)")
    message = say(project, "run", *FAILING, "--machine", "memory-mb=256", code=4)
    assert "raise --machine memory-mb" in message


def test_a_node_that_cannot_start_is_reported_as_in_a_live_run(project: Path) -> None:
    at_start(project, "raise SystemExit('no licence')")
    message = say(project, "run", *FAILING, code=4)
    assert "no licence" in message
    assert "/run/hearsay" not in message
    assert "run it again with: hearsay run" in say(project, "replay", code=2)


def test_hypothesis_finds_and_shrinks_a_schedule_that_always_fails(project: Path) -> None:
    system = project / "system.py"
    options: dict[str, Any] = {"faults": "pause,kill", "time": 4, "rate": 30}

    def run_with(schedule: Schedule) -> RunResult:
        store = project / "runs"
        return run_system(
            system, schedule=schedule, deterministic=True, seed=1, store=store, **options
        )

    smallest = find(
        schedules(system, faults_max=3, **options),
        lambda schedule: run_with(schedule).word == "invalid",
        settings=settings(derandomize=True, max_examples=30, phases=[Phase.generate, Phase.shrink]),
    )
    assert [kind_of(step.fault) for step in smallest.steps[:-1]] == ["kill"]
    say(project, *shlex.split(run_with(smallest).command)[1:], code=1)
