"""``hearsay.run`` takes a system as an object, from anywhere, and returns the run."""

from __future__ import annotations

import shlex
import signal
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import pytest

import hearsay
from hearsay import BadInput
from hearsay.analysis.progress import CheckProgress
from hearsay.api.run import live_options_of, user_objects
from hearsay.base.units import SECOND, Nanos
from hearsay.nemesis.faults.process import Kill
from hearsay.nemesis.faults.target import All
from hearsay.nemesis.schedules.schedule import Schedule, TimedFault, heal_at
from hearsay.planning.system_file import load_system
from hearsay.store.store import RunDirectory
from hearsay.worlds.live import world
from hearsay.worlds.live.plan import LivePlan
from hearsay.worlds.live.world import LIVE
from hearsay.worlds.world import RunWatcher
from tests.commands import hearsay_here
from tests.hearsay.cli.inspecting.test_check import journal
from tests.processes import ROOT, python

NOTEBOOK = """
import asyncio, sys
from dataclasses import dataclass
import hearsay
sys.path.append("examples")
from run import Client, Store

@dataclass(frozen=True)
class Swap(hearsay.Call):
    value: int
    read_only = False

class Cell(hearsay.Model):
    initial = None
    def apply(self, held, call):
        return call.value, held

class Swaps(hearsay.Workload):
    model = Cell()
    top: int = 1
    def calls(self, rng):
        while True:
            yield Swap(rng.randrange(self.top))

class Swapper(Client):
    def call(self, call):
        return hearsay.Ok(self.ask("put", "x", call.value))

class Mine(Store):
    colour: str = "red"
    def connect(self, node):
        assert self.colour == "blue"
        return Swapper(node)

async def cell():
    mine, swaps = Mine(), Swaps()
    mine.colour, swaps.top = "blue", 1000
    return hearsay.run(mine, workload=swaps, faults=[], time=1, concurrency=3, store=sys.argv[1])

run = asyncio.run(cell())
assert run and run.verdict, run
assert {type(op.call) for op in run.history} == {Swap}
assert run.report.is_file() and "<iframe" in run._repr_html_()
assert hearsay.check(run.path)
assert not hearsay.check(run.path, checkers=[lambda history: [hearsay.Anomaly("no", "never")]])
print(run.command)
"""


@pytest.mark.deep
@pytest.mark.live
def test_a_notebook_with_a_running_loop_tests_its_own_classes(tmp_path: Path) -> None:
    command = python("-c", NOTEBOOK, tmp_path)
    assert "--system __main__:Mine --set colour=blue" in command
    assert "--option top=1000" in command


SCRIPT = """
from hearsay import System
from hearsay.base.loading import import_path_of

class Mine(System):
    connect = None

outside = Mine()
if __name__ == "__main__":
    inside = Mine()
    print(*(import_path_of(each, System, "system") for each in (outside, inside, Mine(), Mine)))
"""


@pytest.mark.deep
def test_object_of_a_script_is_named_so_that_an_import_finds_it(tmp_path: Path) -> None:
    (script := tmp_path / "script.py").write_text(SCRIPT)
    assert python(script).split() == [f"{script}:outside", *[f"{script}:Mine"] * 3]


@pytest.fixture
def stale_with_seed_2(monkeypatch: pytest.MonkeyPatch) -> None:
    """Replace live runs by journals; only that of seed 2 has a stale read."""

    async def run_live(spec: LivePlan, run: RunDirectory, *_: object, **__: object) -> None:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
        writes = [(0, hearsay.Write("x", value), hearsay.Ok()) for value in (1, 2)]
        seen = hearsay.Ok(1 if spec.options.seed == 2 else 2)
        journal(run.journal, *writes, (1, hearsay.Read("x"), seen))

    monkeypatch.setattr(world, "run_live", run_live)


def run(store: Path, **options: Any) -> hearsay.RunResult:
    return hearsay.run(ROOT / "docs/store/system.py", faults="none", store=store, **options)


@pytest.mark.usefixtures("stale_with_seed_2")
def test_repeat_returns_the_worst_run(tmp_path: Path) -> None:
    worst = run(tmp_path, seed=1, repeat=3)
    assert len(list(tmp_path.glob("register/*/run.json"))) == 3
    assert (worst.options.seed, worst.word, bool(worst.verdict)) == (2, "invalid", False)
    assert str(worst).endswith(f"repeat  {worst.command}")


@pytest.mark.usefixtures("stale_with_seed_2")
@pytest.mark.parametrize(("seed", "is_announced"), [(2, True), (1, False)])
def test_invalid_is_announced_before_the_search_for_evidence(
    tmp_path: Path, seed: int, *, is_announced: bool
) -> None:
    announced: list[bool] = []

    class Watcher(RunWatcher, CheckProgress):
        def checking(self) -> nullcontext[CheckProgress]:
            return nullcontext(self)

        def on_explain(self) -> None:
            announced.append(True)

    run(tmp_path, seed=seed, watcher=Watcher())
    assert bool(announced) is is_announced


@pytest.mark.usefixtures("stale_with_seed_2")
def test_run_leaves_the_programs_signal_handlers_in_place(tmp_path: Path) -> None:
    before = signal.signal(signal.SIGTERM, signal.SIG_IGN)
    run(tmp_path)
    assert signal.signal(signal.SIGTERM, before) is signal.SIG_IGN


@pytest.mark.parametrize(
    ("options", "problem"),
    [
        ({"system": object()}, "is not a hearsay.System"),
        ({"workload": 3}, "is not a hearsay.Workload"),
        ({"tiem": 3}, "did you mean time"),
        ({"time": "long"}, "--time"),
        ({"repeat": 0}, "--repeat"),
        ({"repeat": "2"}, "--repeat"),
        ({"nodes": 0}, "--nodes"),
    ],
)
def test_wrong_option_is_bad_input_and_makes_no_run(
    tmp_path: Path, options: dict[str, Any], problem: str
) -> None:
    with pytest.raises(BadInput, match=problem):
        hearsay.run(store=tmp_path, **options)
    assert not list(tmp_path.iterdir())


@pytest.mark.deep
def test_a_simulated_run_takes_a_schedule_and_its_command_repeats_it(tmp_path: Path) -> None:
    kill = TimedFault(at_ns=Nanos(2 * SECOND), duration_ns=Nanos(0), fault=Kill(All()))
    run = hearsay.run(
        simulated=True,
        schedule=Schedule(steps=(kill, heal_at(3 * SECOND))),
        bug="nothing-on-disk",
        workload="list-append",
        nodes=3,
        time=3,
        seed=3,
        store=tmp_path,
    )
    assert (run.word, run.faults) == ("invalid", ("kill",))
    assert len(run.dependency_graph()) == len(run.history.ops)
    again = hearsay_here(*shlex.split(run.command)[1:], "-v", cwd=tmp_path)
    assert again.returncode == 1
    assert run.signatures[0] in again.stdout


@pytest.mark.usefixtures("stale_with_seed_2")
@pytest.mark.parametrize("how", ["passed", "listed", "simulated"])
def test_objects_that_no_import_finds_are_run_and_checked(tmp_path: Path, how: str) -> None:
    class Reads(hearsay.Workload):
        checkers = (lambda _: [hearsay.Anomaly("local", "always")],)

        def calls(self, _: object) -> Iterator[hearsay.Call]:
            while True:
                yield hearsay.Read("x")

    class Local(hearsay.System):
        workloads = (Reads(),)

        def command(self, _: hearsay.Node) -> list[str]:
            return ["true"]

        def connect(self, node: hearsay.Node) -> Any:
            raise NotImplementedError

    ways: dict[str, dict[str, Any]] = {
        "passed": {"system": Local(), "workload": Reads},
        "listed": {"system": Local},
        "simulated": {"simulated": True, "workload": Reads()},
    }
    result = hearsay.run(**ways[how], faults="none", time=1, seed=1, store=tmp_path)
    assert [anomaly.kind for anomaly in result.anomalies] == ["local"]


def test_a_workload_of_another_system_is_not_looked_up_in_the_object() -> None:
    system = load_system("gossip-raft")
    workload = f"{ROOT}/examples/workload.py:system.workloads[shelves]"
    objects = user_objects(system, workload)
    options = live_options_of(system, {"workload": workload}, objects)
    assert LIVE.plan(1, options, objects).workload.name == "shelves"
