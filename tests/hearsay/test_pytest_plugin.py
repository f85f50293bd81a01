"""Tests of the pytest plugin. A separate pytest loads it by its entry point, like a user's."""

from __future__ import annotations

import os
import re
from pathlib import Path

import pytest

from tests.hearsay.store.searching import search_runs
from tests.processes import ROOT

pytest_plugins = ["pytester"]

SIMULATED = """
import pytest

@pytest.mark.hearsay(workload="register", faults="partition,kill", time=6)
def test_correct_nodes_are_linearizable(hearsay_simulated):
    run = hearsay_simulated(seed=0)
    assert len(run.history.ops) > 50

@pytest.mark.hearsay(workload="register", bug="forgets-vote", faults="kill", time=10, seed=1)
def test_wrong_nodes_are_not(hearsay_simulated):
    hearsay_simulated()
"""

LIVE = """
import pytest
from system import Relay

relay = Relay()

@pytest.mark.hearsay(system=relay, faults="partition", time=3, seed=1)
def test_under_partitions_this_client_is_linearizable(hearsay_live):
    hearsay_live()
"""

SYSTEM = r"""
import asyncio, json, sys
from pathlib import Path
from hearsay import CompareAndSet, Ok, Read, System, Write

class Client:
    def __init__(self, reader, writer):
        self.reader, self.writer = reader, writer

    async def call(self, call):
        match call:
            case Read(key=key):
                return Ok(await self.ask(key))
            case Write(key=key, value=value):
                await self.ask(key, new=value)
                return Ok()
            case CompareAndSet(key=key, expected=old, replacement=new):
                return Ok(await self.ask(key, old=old, new=new))

    async def ask(self, key, **change):
        self.writer.write(json.dumps({"key": key, **change}).encode() + b"\n")
        return json.loads(await self.reader.readline())

    async def close(self):
        self.writer.close()

class Relay(System):
    def command(self, node):
        first = node.peers.get("n0", "")
        return [sys.executable, str(Path(__file__).with_name("server.py")), str(node.port()), first]

    async def connect(self, node):
        return Client(*await asyncio.open_connection(node.host, node.port()))
"""

SERVER = r"""
# n0 holds everything; the others ask it.
import asyncio, json, sys

held = {}

async def answer(line):
    if sys.argv[2]:
        reader, writer = await asyncio.open_connection(*sys.argv[2].split(":"))
        writer.write(line)
        said = await reader.readline()
        writer.close()
        return said
    asked = json.loads(line)
    before = held.get(asked["key"])
    if "new" in asked and asked.get("old", before) == before:
        held[asked["key"]] = asked["new"]
    return json.dumps(before).encode() + b"\n"

async def serve(reader, writer):
    while line := await reader.readline():
        writer.write(await answer(line))
    writer.close()

async def main():
    server = await asyncio.start_server(serve, "127.0.0.1", int(sys.argv[1]))
    await server.serve_forever()

asyncio.run(main())
"""


@pytest.fixture
def suite(pytester: pytest.Pytester, monkeypatch: pytest.MonkeyPatch) -> pytest.Pytester:
    """Make a directory in which Hearsay looks installed: its packages and its plugin are found."""
    installed = pytester.mkdir("installed")
    information = installed / "hearsay_harness-0.dist-info"
    information.mkdir()
    (information / "METADATA").write_text(
        "Metadata-Version: 2.1\nName: hearsay-harness\nVersion: 0\n"
    )
    (information / "entry_points.txt").write_text("[pytest11]\nhearsay = hearsay.pytest_plugin\n")
    path = os.pathsep.join((str(ROOT), str(installed)))
    monkeypatch.setenv("PYTHONPATH", path)
    pytester.makeini("[pytest]\naddopts = -p no:cacheprovider --strict-markers --hearsay-seed=0\n")
    return pytester


def kept(suite: pytest.Pytester) -> list[str]:
    return [f"{run.workload} {run.verdict}" for run in search_runs(suite.path / "runs")]


@pytest.mark.full
def test_only_the_wrong_run_fails_is_explained_and_is_kept(suite: pytest.Pytester) -> None:
    suite.makepyfile(SIMULATED)
    # Only this test runs the plugin under xdist.
    done = suite.runpytest_subprocess("-n", "2")
    done.assert_outcomes(passed=1, failed=1)
    message = done.stdout.str()
    assert "Invalid: " in message
    assert "terms never go back" in message
    assert "repeat  hearsay simulate --seeds 1..1 --workload register" in message
    assert kept(suite) == ["register invalid"]
    (run,) = search_runs(suite.path / "runs")
    assert (suite.path / "runs" / run.name / "report.html").is_file()


@pytest.mark.deep
@pytest.mark.live
@pytest.mark.parametrize("wrong", [True, False], ids=["with a copy on each node", "right"])
def test_a_users_own_client_is_tested_in_ten_lines(suite: pytest.Pytester, wrong: bool) -> None:
    server = SERVER.replace("if sys.argv[2]:", "if False:") if wrong else SERVER
    suite.makepyfile(test_it=LIVE, system=SYSTEM, server=server)
    done = suite.runpytest_subprocess()
    done.assert_outcomes(passed=not wrong, failed=wrong)
    assert kept(suite) == (["register invalid"] if wrong else [])
    if wrong:
        done.stdout.fnmatch_lines(
            ["* repeat  hearsay run * --system */test_it.py:relay * --faults partition --time 3*"]
        )


@pytest.mark.full
@pytest.mark.live
def test_a_live_run_that_is_not_valid_fails_and_is_kept_where_it_is_wanted(
    suite: pytest.Pytester,
) -> None:
    # Without a fault, a follower lags only by chance.
    cut = '[[fault]]\nat = 0.5\nlasts = 2\nkind = "partition:isolate"\ntarget = "follower"'
    suite.makefile(".toml", cut=cut)
    suite.makepyfile("""
        def test_it(hearsay_live):
            hearsay_live(bug="stale-read", schedule="cut.toml", rate=200, time=3)

        def test_run_may_be_invalid(hearsay_live):
            judged = hearsay_live.judge(time=0.1, faults="none", rate=1)
            assert "linearizable" in judged.verdicts
    """)
    done = suite.runpytest_subprocess("--hearsay-store", "kept")
    done.assert_outcomes(passed=1, failed=1)
    done.stdout.fnmatch_lines(["*NotValid: Planted bug: *stale-read*", "*Invalid: *"])
    done.stdout.fnmatch_lines(["* repeat  hearsay run *--bug stale-read*"])
    verdicts = {run.verdict for run in search_runs(suite.path / "kept")}
    assert {"invalid", "inconclusive"} <= verdicts
    assert (suite.path / "kept" / "latest-failed" / "run.json").is_file()


@pytest.mark.cpu_allowance(6)
def test_histories_are_checked_and_wrong_options_are_named(suite: pytest.Pytester) -> None:
    suite.makepyfile("""
        import pytest
        from hearsay.histories.calls.call import Ok, Read, Write
        from hearsay.histories.op import Op

        def op(index, call, values=()):
            return Op(index=index, process=0, call=call, outcome=Ok(*values), invoked=index * 2,
                completed=index * 2 + 1)

        def test_good(hearsay_check):
            hearsay_check([op(0, Write("x", 1)), op(1, Read("x"), (1,))], model="register")

        def test_bad(hearsay_check, tmp_path):
            (tmp_path / "bad.edn").write_text(
                '{:process 0 :type :invoke :f :write :value 1 :time 1}'
                '{:process 0 :type :ok :f :write :value 1 :time 2}'
                '{:process 0 :type :invoke :f :read :value nil :time 3}'
                '{:process 0 :type :ok :f :read :value 2 :time 4}'
            )
            hearsay_check(tmp_path / "bad.edn")

        def test_empty(hearsay_check):
            hearsay_check([])

        @pytest.mark.hearsay(colour="red")
        def test_option(hearsay_simulated):
            hearsay_simulated()

        def test_fault(hearsay_simulated):
            hearsay_simulated(faults="plague")

        def test_system(hearsay_live):
            hearsay_live(system=object())

        def test_live_only(hearsay_simulated):
            hearsay_simulated(network="hosts")

        @pytest.mark.hearsay("partition")
        def test_position(hearsay_live):
            hearsay_live()
    """)
    done = suite.runpytest_subprocess("--assert=plain")  # Or pytest compiles all of Hearsay again.
    done.assert_outcomes(passed=1, failed=6, errors=1)
    done.stdout.fnmatch_lines(["*NotValid: Invalid: *", "*NotValid: Inconclusive: *"])
    message = done.stdout.str()
    for problem in (
        "op 1: process 0: read register -> 2",
        "option 'colour' is not one of ",
        "--faults",
        "is not a hearsay.System",
        "--network: simulated runs do not have this option",
        "give options by name, not by position: ('partition',)",
    ):
        assert problem in message


@pytest.mark.deep
def test_a_plain_assert_shows_the_whole_evidence_of_its_own_verdict(suite: pytest.Pytester) -> None:
    suite.makepyfile("""
        import hearsay

        OPS = [
            {"f": f, "value": value, "start": 2.0 * n, "end": 2.0 * n + 1}
            for n, (f, value) in enumerate([("write", 1), ("write", 2), ("read", 1)])
        ]

        def test_call():
            assert hearsay.check(OPS, model="register")

        def test_name():
            verdict = hearsay.check(OPS, model="register")
            assert verdict, verdict

        def test_something_else():
            verdict = hearsay.check(OPS, model="register")
            assert not verdict
            assert len(OPS) == 4
    """)
    done = suite.runpytest_subprocess("-rN")
    done.assert_outcomes(failed=3)
    done.stdout.fnmatch_lines(
        ["E * Invalid: Missed write*", "E * op 0: *", "E * op 1: *", "E * op 2: *"] * 2
    )
    assert done.stdout.str().count("Invalid: Missed write") == 2
    assert "\\n" not in done.stdout.str()
    assert f"{ROOT}/hearsay" not in done.stdout.str().replace("hearsay/__init__.py", "")


@pytest.mark.full
def test_seeds_are_fresh_and_printed_unless_they_are_fixed(suite: pytest.Pytester) -> None:
    suite.makeini("[pytest]")
    suite.makepyfile("""
        import pytest

        @pytest.mark.parametrize("given", [{}, {}, {"seed": 5}])
        def test_it(hearsay_simulated, given):
            run = hearsay_simulated.judge(workload="register", faults="none", time=1, **given)
            pytest.fail(f"made with {run.options.seed}")
    """)

    def seeds(*options: str) -> tuple[list[str], ...]:
        message = suite.runpytest_subprocess(*options).stdout.str()
        patterns = (r"^E .*made with (\d+)", r"with --hearsay-seed=(\d+)")
        return tuple(sorted(re.findall(pattern, message, re.MULTILINE)) for pattern in patterns)

    used, printed = seeds("-n", "2")
    assert (used, len(set(used))) == (sorted([*printed, "5"]), 3)
    assert seeds("--hearsay-seed", "7") == (["5", "7", "7"], ["7", "7"])


@pytest.mark.deep
def test_a_marked_test_that_makes_no_run_fails(suite: pytest.Pytester) -> None:
    suite.makepyfile("""
        import pytest

        pytestmark = pytest.mark.hearsay(workload="register", faults="none", time=2)

        def test_without_the_fixture(): ...

        def test_without_a_call(hearsay_live): ...

        def test_skipped():
            pytest.skip()

        def test_with_a_run(hearsay_simulated):
            hearsay_simulated()
    """)
    done = suite.runpytest_subprocess()
    done.assert_outcomes(passed=1, failed=2, skipped=1)
    assert "this test made no run" in done.stdout.str()


@pytest.mark.deep
def test_whoever_does_not_use_it_pays_next_to_nothing(suite: pytest.Pytester) -> None:
    suite.makepyfile("""
        import sys

        def test_nothing_heavy_was_loaded():
            assert "hearsay.pytest_plugin" in sys.modules
            heavy = {"numpy", "grpc", "numba", "msgspec", "hearsay.api", "hearsay.report"}
            assert not heavy & set(sys.modules)
    """)
    quiet = ("-p", "no:hypothesispytest", "-p", "no:anyio")
    suite.runpytest_subprocess(*quiet).assert_outcomes(passed=1)


def test_the_entry_point_is_declared() -> None:
    declared = Path(ROOT / "pyproject.toml").read_text(encoding="utf-8")
    assert '[project.entry-points.pytest11]\nhearsay = "hearsay.pytest_plugin"' in declared
