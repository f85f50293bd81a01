"""The page works in a browser, with mouse, fingers and keys."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from hearsay.analysis.diagnosis.messages import Arrow, Messages
from hearsay.analysis.node_logs import Excerpt, NodeLine
from hearsay.base.units import SECOND, Nanos
from hearsay.histories.calls.call import Indeterminate, Ok, Read
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation_parser import parse_history
from hearsay.report.data import ReportData
from hearsay.report.html.anomalies import anomaly_views
from hearsay.shrinking.bisection import Bisection, BranchPoint
from tests.checker.verdicts.verdicts import valid
from tests.hearsay.report.html.browser import Opened, Show, browser, show
from tests.hearsay.report.html.hostile import hostile_report
from tests.hearsay.report.synthetic import (
    EMPTY_CLUSTER,
    Shape,
    invalid_report,
    report_of,
    skewed_report,
    synthetic_history,
    unknown_report,
    valid_report,
)

__all__ = ["browser", "show"]  # Fixtures that the tests use by their names.

pytestmark = pytest.mark.browser

PLOTS = ("moment", "faults", "timeline", "cluster", "messages", "latency", "rate", "commits")


def test_log_lines_are_shown_as_text_around_the_violation_and_can_be_filtered(show: Show) -> None:
    markup = "<img src=x onerror=alert(1)></script>"
    lines = [
        NodeLine(at=Nanos(at * SECOND // 50), node=f"n{at % 2}", offset=at, text=f"{markup} {at}.")
        for at in range(1_500)
    ]
    with show(replace(invalid_report(), logs=Excerpt(lines))) as tab:
        tab.page.locator("#logs").scroll_into_view_if_needed()
        expect(tab.page.locator("#logs .violation")).to_be_in_viewport()
        assert markup in tab.text("#logs")
        tab.evaluate("() => hearsay.pickMoment(1e9)")
        tab.page.select_option("#logs-node", "n1")
        tab.page.fill("#logs-search", "> 5")
        assert " 51." in tab.text("#logs")
        assert not any(other in tab.text("#logs") for other in (" 50.", " 49."))
        assert tab.complaints == []


def test_the_plots_open_at_the_interval_of_a_bisection(show: Show) -> None:
    points = (BranchPoint(SECOND, passed=4), BranchPoint(SECOND + 1_000, failed=8))
    with show(replace(invalid_report(), bisection=Bisection(anomaly="a", points=points))) as tab:
        expect(tab.page.locator("#continuations canvas")).to_be_visible()
        assert tab.view()[0] < 1_000
        assert tab.complaints == []


def lanes(tab: Opened) -> float:
    """Return the row height, in pixels, that ``timeline.js`` uses for a timeline of ten clients."""
    assert tab.page.locator("#timeline canvas").bounding_box()
    return 24


@pytest.mark.parametrize(
    "make", [valid_report, invalid_report, unknown_report, skewed_report, hostile_report]
)
def test_a_report_opens_in_silence_and_asks_for_nothing(
    show: Show, make: Callable[[], ReportData]
) -> None:
    with show(make()) as tab:
        assert tab.complaints == []
        assert "pwned by script" not in tab.page.title()
        assert tab.evaluate("() => typeof hearsay") == "object", "the script ran to its end"
        width = "() => document.documentElement.scrollWidth - document.documentElement.clientWidth"
        assert tab.evaluate(width) == 0, "nothing reaches out of the window"


def test_every_plot_is_drawn(show: Show) -> None:
    with show(invalid_report()) as tab:
        for plot in PLOTS:
            sampled = tab.page.locator(f"#{plot} canvas")
            sampled.scroll_into_view_if_needed()
            tab.settle()
            colours = tab.evaluate(
                """(name) => {
                  const canvas = document.querySelector(`#${name} canvas`);
                  const { data } = canvas.getContext("2d")
                    .getImageData(0, 0, canvas.width, canvas.height);
                  return new Set(new Uint32Array(data.buffer)).size;
                }""",
                plot,
            )
            assert colours > 8, plot
        assert tab.complaints == []


def test_an_empty_run_has_no_plots(show: Show) -> None:
    with show(report_of(History(()), {})) as tab:
        assert tab.complaints == []
        assert tab.page.locator(".plot").count() == 0


def test_without_operations_the_nodes_are_still_shown(show: Show) -> None:
    cluster = invalid_report().cluster
    with show(report_of(History(()), {}, cluster=cluster)) as tab:
        assert tab.complaints == []
        assert tab.page.locator("#cluster canvas").count() == 1
        assert tab.evaluate("() => hearsay.overview.span") > 0


def test_a_click_on_an_operation_shows_everything_about_it(show: Show) -> None:
    report = invalid_report()
    history = report.history
    op = next(op for op in history.ops if isinstance(op.outcome, Ok) and op.invoked > 15 * SECOND)
    with show(report) as tab:
        tab.evaluate(
            "([from, to]) => hearsay.overview.show(from, to)", [op.invoked - 2e7, op.invoked + 4e7]
        )
        tab.settle()
        row = tab.evaluate("(index) => hearsay.ops.lane[index]", op.index)
        x, y = tab.point("#timeline", (op.invoked + op.completed) / 2, 6 + (row + 0.5) * lanes(tab))
        tab.page.mouse.move(x, y)
        assert f"#{op.index} · process {op.process} · ok" in tab.text("#tip")
        tab.page.mouse.click(x, y)
        details = tab.text("#picked")
        assert f"Operation #{op.index}" in details
        assert f"process {op.process}" in details
        assert op.call.key in details
        assert "Nodes at" in details
        leader = tab.page.locator("#picked tr.leader")
        assert leader.count() == 1, "n0 leads term 3 at that time"
        assert leader.inner_text().split()[0] == "n0"
        tab.page.keyboard.press("Escape")
        assert "Operation" not in tab.text("#picked")


def test_the_culprit_shows_where_its_linearization_breaks(show: Show) -> None:
    report = invalid_report()
    with show(report) as tab:
        tab.page.locator("[data-anomaly]").first.click()
        details = tab.text("#picked")
        assert "The order that explains all answers before it" in details
        assert "in the possible state" in tab.page.content()
        before = tab.page.locator("#picked .order .op").first
        before.click()
        assert "in the order that explains them" in tab.text("#picked")
        assert tab.page.locator("#picked .op.broken").count() == 1


def test_a_line_leads_through_the_operations_in_the_order_that_explains_them(show: Show) -> None:
    dark = """() => {
      const canvas = document.querySelector("#timeline canvas");
      const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
      let count = 0;
      for (let i = 0; i < data.length; i += 4)
        count += data[i + 3] > 200 && data[i] + data[i + 1] + data[i + 2] < 150;
      return count;
    }"""
    with show(invalid_report()) as tab:
        tab.page.locator("[data-anomaly]").first.click()
        tab.settle()
        with_line = tab.evaluate(dark)
        tab.page.keyboard.press("Escape")
        tab.settle()
        assert with_line > tab.evaluate(dark)


def test_selection_hides_nothing_where_there_is_room(show: Show) -> None:
    with show(invalid_report()) as tab:
        assert "Operation" in tab.text("#picked"), "the first violation is selected"
        panel = tab.page.locator("#picked").bounding_box()
        plots = tab.page.locator("#panels").bounding_box()
        assert panel is not None
        assert plots is not None
        assert panel["x"] >= plots["x"] + plots["width"]


def test_the_first_screen_shows_what_decides(show: Show) -> None:
    with show(invalid_report()) as tab:
        for part in ("h1", ".offending", "#moment canvas", "#meanwhile", "text=The rule:"):
            box = tab.page.locator(part).locator("visible=true").first.bounding_box()
            assert box is not None, part
            assert box["y"] + box["height"] <= 1000, part
        assert tab.page.locator("details.anomaly").first.is_hidden(), "other violations are folded"


def test_evidence_too_wide_to_stand_beside_the_nodes_is_listed(show: Show) -> None:
    report = invalid_report()
    with show(report) as tab:
        assert tab.page.locator(".steps li").last.is_visible()
        assert tab.page.locator(".drawing svg").first.is_hidden()
    with show(replace(report, cluster=EMPTY_CLUSTER)) as tab:
        assert tab.page.locator(".steps li").last.is_hidden()
        assert tab.page.locator(".drawing svg").first.is_visible()


def test_every_fault_can_be_pointed_at_and_says_what_it_does(show: Show) -> None:
    report = valid_report()
    with show(report) as tab:
        height = tab.page.locator("#faults").evaluate("(plot) => plot.clientHeight")
        tooltips = dict[str, str]()
        for fault in report.history.faults:
            for y in range(8, height - 18, 8):
                tab.page.mouse.move(*tab.point("#faults", fault.began, y))
                for name in tab.page.locator("#tip:not([hidden]) strong").all_inner_texts():
                    tooltips[name] = tab.text("#tip")
        assert tooltips.keys() == {
            f"{number} {fault.kind} {', '.join(fault.nodes)}"
            for number, fault in enumerate(report.history.faults, start=1)
        }
        assert "processes are killed (SIGKILL)" in tooltips["2 kill n2"]


def test_a_moment_without_faults_names_the_ones_before_and_after_it(show: Show) -> None:
    report = valid_report()
    first, second, *_ = report.history.faults
    with show(report) as tab:
        tab.evaluate("(at) => hearsay.pickMoment(at)", first.ended + 1_000_000)
        details = tab.text("#picked")
        assert f"no fault was active; fault 1 ({first.kind} n0) ended 1.00 ms before" in details
        assert f"fault 2 ({second.kind} " in details
        tab.evaluate("(at) => hearsay.pickMoment(at)", first.ended)
        assert f"fault 1 ({first.kind} n0) was active" in tab.text("#picked")


def test_a_legend_keeps_each_colour_with_its_name(show: Show) -> None:
    with show(invalid_report()) as tab:
        assert "that failed" in tab.page.locator("#latency-key > :has(i)").all_inner_texts()


def test_a_phone_shows_the_evidence_as_a_list(show: Show) -> None:
    with show(invalid_report()) as tab:
        tab.page.set_viewport_size({"width": 420, "height": 900})
        wrong = tab.page.locator(".steps .offending").first
        box = wrong.bounding_box()
        assert "read k3" in wrong.inner_text()
        assert box is not None
        assert box["x"] + box["width"] <= 420
        assert tab.page.locator(".drawing svg").first.is_hidden()


@pytest.mark.parametrize("width", [1400, 420])
def test_the_timeline_opens_at_the_violation(show: Show, width: int) -> None:
    report = invalid_report()
    span = anomaly_views(report)[0].span
    assert span is not None
    with show(report) as tab:
        tab.page.set_viewport_size({"width": width, "height": 900})
        tab.page.reload()
        start, length = tab.view()
        assert start <= span.began_ns / 1e6 <= span.ended_ns / 1e6 <= start + length
        assert length <= (span.ended_ns - span.began_ns) / 1e6 * 1.3 + 1_001


def test_the_window_in_the_strip_moves_every_plot(show: Show) -> None:
    with show(valid_report()) as tab:
        mouse = tab.page.mouse
        mouse.move(*tab.point("#whole", 10e9, 15))
        mouse.down()
        mouse.move(*tab.point("#whole", 20e9, 15))
        mouse.up()
        start, span = tab.view()
        assert start == pytest.approx(10_000, abs=50)
        assert span == pytest.approx(10_000, abs=80)


def test_a_history_without_times_is_shown_in_its_order(show: Show) -> None:
    history = parse_history("0: write x 1 [0, 2]\n1: read x -> nil [1, 3]\n0: read x -> 1 [4, 5]")
    with show(replace(report_of(history, {}), is_timed=False)) as tab:
        tab.page.locator("#timeline").click(position={"x": 100, "y": 18})
        assert "event 0" in tab.text("#picked")
        assert tab.text("#range") == "0 to 5"
        assert tab.page.locator("#latency").count() == 0
        assert tab.complaints == []


def test_activity_of_each_node_follows_the_moment(show: Show) -> None:
    with show(valid_report()) as tab:
        cells = (
            "() => [...document.querySelectorAll('#picked tbody tr')].map((row) => row.innerText)"
        )
        tab.evaluate("() => hearsay.pickMoment(10e9)")
        n0, source, n1, n2 = tab.evaluate(cells)
        assert "follower" in n0
        assert source == "copies its log from n1"
        assert "leader" in n1
        assert "down" in n2, "killed from 9.5 s to 11 s"
        tab.evaluate("() => hearsay.pickMoment(14.5e9)")
        n0, n1, _, _, source = tab.evaluate(cells)
        assert "leader" in n0
        assert "paused" in n1
        assert source == "copies its log from n1"
        tab.evaluate("() => hearsay.pickMoment(5e9)")
        _, cut, *_ = tab.evaluate(cells)
        assert cut == "cut off from n1, n2"


def test_calls_without_a_key_have_a_name_in_the_filter(show: Show) -> None:
    first, second, *_ = (op for op in valid_report().history if isinstance(op.call, Read))
    history = History((replace_fields(first, call=Read("")), second))
    with show(report_of(history, {"linearizability": valid("2 keys")})) as tab:
        tab.page.select_option("#by-key", label="(none)")
        assert tab.text("#filtered") == "1 of 2"


def test_filters_keep_exactly_what_they_name(show: Show) -> None:
    report = valid_report()
    ops = report.history.ops
    with show(report) as tab:

        def kept() -> str:
            return tab.text("#filtered")

        tab.page.select_option("#by-key", label="k3")
        assert kept() == f"{sum(op.call.key == 'k3' for op in ops):,} of 3,000"
        tab.page.select_option("#by-f", label="read")
        reads = [op for op in ops if op.call == Read("k3")]
        assert kept() == f"{len(reads):,} of 3,000"
        process = reads[0].process
        tab.page.select_option("#by-process", label=str(process))
        assert kept() == f"{sum(op.process == process for op in reads):,} of 3,000"
        tab.page.click("#clear")
        assert kept() == ""
        tab.page.select_option("#by-outcome", label="unknown")
        unknown = sum(isinstance(op.outcome, Indeterminate) for op in ops)
        assert kept() == f"{unknown:,} of 3,000"
        tab.page.click("#clear")
        tab.page.fill("#search", "K3 read")
        assert kept() == f"{len(reads):,} of 3,000"
        tab.page.fill("#search", "#417")
        assert kept() == "1 of 3,000"
        assert tab.complaints == []


def test_the_next_operation_is_one_that_passes_the_filter(show: Show) -> None:
    report = valid_report()
    fitting = [op.index for op in report.history.ops if op.call == Read("k3")]
    with show(report) as tab:
        tab.page.fill("#search", "k3 read")
        tab.page.keyboard.press("Escape")
        for key, index in zip("]]][", (*fitting[:3], fitting[1]), strict=True):
            tab.page.keyboard.press(key)
            assert tab.evaluate("() => hearsay.ops.index[hearsay.picked.row]") == index


def test_more_clients_than_fit_are_scrolled_through(show: Show) -> None:
    history = synthetic_history(shape=Shape(ops=4000, clients=200))
    with show(report_of(history, {"linearizability": valid()})) as tab:
        scroll = tab.page.locator("#timeline .scroll")
        assert scroll.evaluate("(box) => box.scrollHeight > box.clientHeight + 500")
        scroll.evaluate("(box) => { box.scrollTop = 1e6; }")
        tab.settle()
        row = tab.evaluate("() => hearsay.ops.lane.lastIndexOf(Math.max(...hearsay.ops.lane))")
        at = tab.evaluate("(row) => hearsay.ops.invoked[row]", row)
        tab.evaluate("(at) => hearsay.overview.show(at - 1e6, at + 2e6)", at)
        tab.settle()
        x, _ = tab.point("#timeline", at, 0)
        box = tab.page.locator("#timeline canvas").bounding_box()
        assert box is not None
        tab.page.mouse.move(x + 1, box["y"] + box["height"] - 22 - 4)
        index = tab.evaluate("(row) => hearsay.ops.index[row]", row)
        assert f"#{index} " in tab.text("#tip")
        assert tab.complaints == []


def test_a_wheel_scrolls_the_page_unless_the_plot_was_chosen(show: Show) -> None:
    with show(valid_report()) as tab:
        x, y = tab.point("#timeline", 15e9, 60)
        whole = tab.view()
        tab.page.mouse.move(x, y)
        tab.page.mouse.wheel(0, 120)
        assert tab.view() == whole
        tab.page.keyboard.down("Control")
        tab.page.mouse.wheel(0, -200)
        tab.page.keyboard.up("Control")
        _, span = tab.view()
        assert span == pytest.approx(whole[1] * 0.6065, rel=0.01)


def test_dragging_moves_and_two_fingers_zoom_every_plot(show: Show) -> None:
    with show(valid_report(), has_touch=True) as tab:
        tab.evaluate("() => hearsay.overview.show(10e9, 20e9)")
        x, y = tab.point("#latency", 15e9, 100)
        tab.page.mouse.move(x, y)
        tab.page.mouse.down()
        tab.page.mouse.move(x - 200, y, steps=4)
        tab.page.mouse.up()
        start, span = tab.view()
        assert span == 10_000
        assert start > 11_000
        tab.evaluate(
            """(name) => {
              const plot = document.getElementById(name), box = plot.getBoundingClientRect();
              const touch = (kind, pointerId, x) => plot.dispatchEvent(new PointerEvent(kind, {
                pointerId, pointerType: "touch", button: 0, bubbles: true,
                clientX: box.left + x, clientY: box.top + 50 }));
              touch("pointerdown", 7, 500); touch("pointerdown", 8, 700);
              touch("pointermove", 7, 400); touch("pointermove", 8, 800);
              touch("pointerup", 7, 400); touch("pointerup", 8, 800);
            }""",
            "cluster",
        )
        assert tab.view()[1] == pytest.approx(5_000, rel=0.01)
        assert tab.complaints == []


def test_everything_can_be_done_with_keys(show: Show) -> None:
    with show(invalid_report()) as tab:
        keys = tab.page.keyboard
        keys.press("0")
        whole = tab.view()
        keys.press("?")
        assert tab.page.locator("#help").is_visible()
        keys.press("Escape")
        assert tab.page.locator("#help").is_hidden()
        keys.press("g")
        assert "The order that explains all answers before it" in tab.text("#picked")
        keys.press("Escape")
        keys.press("0")
        assert tab.view() == whole
        keys.press("w")
        assert tab.view()[1] == pytest.approx(whole[1] * 0.6, rel=0.01)
        keys.press("s")
        assert tab.view() == whole
        tab.page.focus("#timeline")
        keys.press("+")
        assert tab.view()[1] == pytest.approx(whole[1] * 0.6, rel=0.01)
        start = tab.view()[0]
        keys.press("ArrowRight")
        assert tab.view()[0] > start
        keys.press("ArrowDown")
        row = tab.evaluate("() => hearsay.picked.row")
        lane = tab.evaluate("(row) => hearsay.ops.lane[row]", row)
        keys.press("ArrowRight")
        after = tab.evaluate("() => hearsay.picked.row")
        assert after > row
        assert tab.evaluate("(row) => hearsay.ops.lane[row]", after) == lane
        keys.press("ArrowDown" if lane == 0 else "ArrowUp")
        below = tab.evaluate("() => hearsay.ops.lane[hearsay.picked.row]")
        assert abs(below - lane) == 1
        keys.press("/")
        assert tab.evaluate("() => document.activeElement.id") == "search"
        keys.type("k1")
        assert tab.text("#filtered")
        keys.press("Escape")
        keys.press("f")
        assert tab.text("#filtered") == ""
        assert tab.complaints == []


def test_the_command_can_be_copied(show: Show) -> None:
    report = valid_report()
    with show(report, permissions=["clipboard-read", "clipboard-write"]) as tab:
        tab.page.click("[data-copy=replay]")
        expect(tab.page.locator("[data-copy=replay]")).to_have_text("copied")
        assert tab.evaluate("() => navigator.clipboard.readText()") == report.replay_command


def test_charts_follow_the_chosen_function(show: Show) -> None:
    with show(valid_report()) as tab:
        before = tab.page.locator("#rate canvas").evaluate("(canvas) => canvas.toDataURL()")
        tab.page.select_option("#by-f", label="cas")
        tab.page.locator("#rate").scroll_into_view_if_needed()
        tab.settle()
        after = tab.page.locator("#rate canvas").evaluate("(canvas) => canvas.toDataURL()")
        assert before != after
        tab.page.select_option("#rate-split", "call")
        tab.settle()
        assert "write" in tab.text("#rate-key")
        assert tab.page.locator("#rate canvas").count() == 1
        assert tab.complaints == []


def test_the_page_follows_the_colour_scheme(show: Show) -> None:
    def looks(tab: Opened) -> tuple[str, int]:
        paper = tab.evaluate("() => getComputedStyle(document.body).backgroundColor")
        label = tab.evaluate(
            "() => getComputedStyle(document.documentElement).getPropertyValue('--ink')"
        )
        return paper, int(label.strip()[1:3], 16)

    with show(valid_report(), color_scheme="light") as tab:
        assert looks(tab)[0] == "rgb(255, 255, 255)"
        light = looks(tab)[1]
        tab.page.locator("#cluster").scroll_into_view_if_needed()
        picture = "() => document.querySelector('#cluster canvas').toDataURL()"
        before = tab.evaluate(picture)
        tab.page.emulate_media(color_scheme="dark")
        tab.settle()
        assert tab.evaluate(picture) != before, "painted again in other colours"
        assert looks(tab)[1] > light + 100


def test_report_prints_in_light_colours_without_its_controls(show: Show) -> None:
    with show(invalid_report(), color_scheme="dark") as tab:
        tab.page.emulate_media(media="print")
        assert tab.page.locator(".toolbar").is_hidden()
        assert tab.evaluate("() => getComputedStyle(document.body).backgroundColor") == (
            "rgb(255, 255, 255)"
        )
        printed = tab.page.pdf()
        assert printed.startswith(b"%PDF")
        assert tab.complaints == []


def test_report_respects_reduced_motion(show: Show) -> None:
    with show(invalid_report(), reduced_motion="reduce") as tab:
        tab.page.locator("[data-anomaly]").first.click()
        top = tab.evaluate("() => document.getElementById('over-time').getBoundingClientRect().top")
        assert abs(top) < 60


def test_messages_are_reported_where_the_pointer_is(show: Show) -> None:
    with show(invalid_report()) as tab:
        tab.evaluate("() => hearsay.closeUp.show(17.5e9, 17.52e9)")
        tab.settle()
        plot = tab.page.locator("#messages")
        plot.scroll_into_view_if_needed()
        box = plot.bounding_box()
        assert box is not None
        assert "messages" in tab.text("#messages-range")
        tooltips = set[str]()
        for x in range(100, int(box["width"]), 6):
            tab.page.mouse.move(box["x"] + x, box["y"] + 50)  # Between the rows of clients and n0.
            tooltips.add(tab.text("#tip").split("\n")[1] if "\n" in tab.text("#tip") else "")
        assert tooltips == {"", "clients to n0, client"}
        assert tab.complaints == []


def test_crowded_messages_begin_with_one_node_and_services_have_a_line(show: Show) -> None:
    report = invalid_report()
    at = anomaly_views(report)[0].span.at_ns  # type: ignore[union-attr]  # It has a time.
    links = [("n0", "lin-kv", "cas"), *[("n1", "n2", "gossip")] * 600]
    arrows = tuple(
        Arrow(departed=at, arrived=None, source=source, target=target, kind=kind, text="{}")
        for source, target, kind in links
    )
    with show(replace(report, messages=Messages(arrows=arrows, remark=""))) as tab:
        tab.page.locator("#messages").scroll_into_view_if_needed()
        expect(tab.page.locator("#messages-node")).not_to_have_value("")
        for party, shown in (("all nodes", "601 messages"), ("lin-kv", "1 message ")):
            tab.page.select_option("#messages-node", label=party)
            expect(tab.page.locator("#messages-range")).to_contain_text(shown)
        assert tab.complaints == []


def test_fifty_thousand_operations_can_be_walked_through(show: Show) -> None:
    history = synthetic_history(shape=Shape(ops=50_000, seconds=60.0, clients=20))
    with show(report_of(history, {"linearizability": valid()})) as tab:
        tab.page.fill("#search", "k3 read")
        assert "of 50,000" in tab.text("#filtered")
        tab.page.keyboard.press("Escape")
        tab.page.keyboard.press("]")
        assert "Operation" in tab.text("#picked")
        assert tab.complaints == []
