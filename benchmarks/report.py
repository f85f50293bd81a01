"""Measure how smoothly the report of a large run opens, searches, pans and zooms in Chromium.

    python -m benchmarks.report [OPERATIONS ...]

It prints, for each size, what rendering costs, how large the page is, how long it takes to open,
and how long the slowest of a few searches takes until it is painted. Then comes the time between
frames while the view moves for 120 frames: first over the whole run, where every operation is
visible, then over a tenth of it. Other load on the machine delays frames, so it also prints the
CPU time that all threads of the browser use per frame. That is an upper bound for the time between
frames on an idle machine.
"""

from __future__ import annotations

import shutil
import sys
import tempfile
from pathlib import Path
from typing import Final

from msgspec.structs import replace
from playwright.sync_api import Page, ViewportSize, sync_playwright

from benchmarks.measure import descendants_cpu_ns, now_ns, percentile
from benchmarks.object_histories import Case, object_history
from hearsay.base.units import Nanos
from hearsay.base.wall_clock import cpu_seconds
from hearsay.checker.raft.timeline import Boot, ClusterTimeline, Leadership, Point
from hearsay.checker.verdicts.verdict import Observations, Valid
from hearsay.histories.history import FaultWindow, History
from hearsay.histories.op import FOREVER
from hearsay.report.data import ReportData
from hearsay.report.html.page import render

OPERATIONS: Final = (10_000, 50_000, 100_000)
NODES: Final = ("n0", "n1", "n2")
SECONDS: Final = 300
FAULTS: Final = 20
POINTS: Final = 4_000
FRAMES: Final = 120
SCREEN: Final[ViewportSize] = {"width": 1400, "height": 1000}

MOVED: Final = """
([frames, share]) => new Promise((done) => {
  const { overview } = hearsay, whole = overview.whole.to, span = whole * share;
  const times = [];
  let frame = 0, last = 0;
  const step = (now) => {
    if (frame > 1) times.push(now - last);
    last = now;
    if (frame++ > frames) return done(times);
    const at = (whole - span) * (frame % frames) / frames;
    overview.show(at, at + span);
    requestAnimationFrame(step);
  };
  requestAnimationFrame(step);
})
"""


SEARCHES: Final = ("17", "read", "p3 write", "")
SEARCHED: Final = """
(search) => new Promise((done) => {
  const field = document.getElementById("search"), began = performance.now();
  field.value = search;
  field.dispatchEvent(new Event("input"));
  requestAnimationFrame(() => setTimeout(() => done(performance.now() - began)));
})
"""


def main(arguments: list[str]) -> int:
    sizes = [int(argument) for argument in arguments] or list(OPERATIONS)
    chromium = shutil.which("chromium") or shutil.which("google-chrome")
    if chromium is None:
        sys.stderr.write("report: chromium is not on the PATH; install it first\n")
        return 4
    print(
        f"{'operations':>10} {'render':>8} {'size':>8} {'open':>8} {'search':>8}"
        "   time per frame: p50, p95, p99"
    )
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium, args=["--no-sandbox"])
        for size in sizes:
            began = cpu_seconds()
            document = Path(folder) / f"{size}.html"
            document.write_text(render(report_of(size)), encoding="utf-8")
            rendered = cpu_seconds() - began
            page = browser.new_page(viewport=SCREEN)
            before = now_ns()
            page.goto(document.as_uri())
            page.locator("#timeline").scroll_into_view_if_needed()
            opened = now_ns() - before
            search_ms = max(page.evaluate(SEARCHED, search) for search in SEARCHES)
            print(
                f"{size:>10,} {rendered:>6.1f} s {document.stat().st_size / 1e6:>5.1f} MB"
                f" {opened / 1e6:>5.0f} ms {search_ms:>5.0f} ms",
                f"  whole run {_frames(page, 0.98)}  zoomed 10x {_frames(page, 0.1)}",
            )
            page.close()
        browser.close()
    return 0


def _frames(page: Page, share: float) -> str:
    """Move along the report's timeline; return frame times and CPU time per frame as text.

    ``share`` is the fraction of the run that is visible at once.
    """
    before = descendants_cpu_ns()
    times = sorted(page.evaluate(MOVED, [FRAMES, share]))
    computed = (descendants_cpu_ns() - before) / FRAMES
    ranks = [f"{percentile(times, rank):.0f}" for rank in (0.5, 0.95, 0.99)]
    return f"{', '.join(ranks)} ms per frame (mean CPU time {computed / 1e6:.1f} ms)"


def report_of(size: int) -> ReportData:
    """Make the report of a valid run of ``size`` ops, with faults and elections throughout."""
    history = _history(size)
    second = 1_000_000_000
    turn = SECONDS * second // FAULTS
    result = Valid(Observations(used=size, what="operations"))
    return ReportData(
        run_name=f"benchmark/{size}",
        configuration={"operations": size},
        replay_command="python -m benchmarks.report",
        verdict=result,
        checks={"none": result},
        history=history,
        cluster=ClusterTimeline(
            leaderships=tuple(
                Leadership(
                    node=NODES[term % 3],
                    term=term,
                    since_ns=term * turn,
                    until_ns=(term + 1) * turn,
                )
                for term in range(FAULTS)
            ),
            boots=tuple(Boot(node=node, at=0, incarnation=1, term=0) for node in NODES),
            ends=(),
            roles={
                node: tuple(
                    Point(term * turn, "leader" if NODES[term % 3] == node else "follower")
                    for term in range(FAULTS)
                )
                for node in NODES
            },
            terms={
                node: tuple(Point(term * turn, term) for term in range(FAULTS)) for node in NODES
            },
            commit_points={
                node: tuple(Point(k * SECONDS * second // POINTS, k) for k in range(POINTS))
                for node in NODES
            },
            logs={},
            sources={
                node: tuple(Point(term * turn, NODES[term % 3]) for term in range(FAULTS))
                for node in NODES
            },
        ),
    )


def _history(size: int) -> History:
    """Make a history of ``size`` ops that lasts ``SECONDS`` seconds, with overlapping faults."""
    made = object_history(Case(ops=size, clients=20, values=None, crashed=0.002), seed=1)
    end = max(op.invoked for op in made.ops)
    scale = SECONDS * 1_000_000_000 / end
    ops = [
        replace(
            op,
            invoked=Nanos(int(op.invoked * scale)),
            completed=FOREVER if op.completed == FOREVER else Nanos(int(op.completed * scale)),
        )
        for op in made.ops
    ]
    turn = SECONDS * 1_000_000_000 // FAULTS
    faults = [
        FaultWindow(
            kind=("kill", "partition:isolate", "pause")[number % 3],
            nodes=(NODES[number % 3],),
            detail="n0 <-x-> n1" if number % 3 == 1 else "",
            cuts=(("n0", "n1"), ("n1", "n0")) if number % 3 == 1 else (),
            began=Nanos(number * turn),
            ended=Nanos(number * turn + turn * 3 // 2),
            evidence="",
        )
        for number in range(FAULTS)
    ]
    return History.of(ops, faults)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
