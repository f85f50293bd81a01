"""The search and the filters of a report find exactly what they name, among all operations."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

import pytest
from playwright.sync_api import Browser, expect

from hearsay.analysis.node_logs import Excerpt, NodeLine
from hearsay.base.units import MS
from hearsay.checker.verdicts.verdict import Anomaly, Invalid
from hearsay.histories.calls.call import Call, Failed, Ok, Outcome, Read, Txn, Write
from hearsay.histories.history import History
from hearsay.histories.op import replace_fields
from hearsay.histories.text.notation import describe_value
from hearsay.report.data import ReportData
from hearsay.report.html import op_texts
from hearsay.report.html.page import render
from tests.checker.verdicts.verdicts import valid
from tests.hearsay.report.html.browser import Opened, Show, browser, opened, show
from tests.hearsay.report.synthetic import invalid_report, report_of
from tests.ops import op_of

__all__ = ["browser", "show"]  # Fixtures that the tests use by their names.

pytestmark = pytest.mark.browser

LONG_LIST = (*range(1000, 1500), 77, *range(1500, 2000))
LONG_TEXT = "lorem " * 100 + "needle" + " ipsum" * 100
CALLS: Sequence[tuple[Call, Outcome]] = (
    (Write("k3", 17), Ok()),
    (Write("k30", 170), Ok()),
    (Write("k3.a", -17), Ok()),
    (Write("user:k3", "17.5"), Ok()),
    (Read("k3"), Failed("ask n1, which leads.")),
    (Write("ключ", "Значение"), Ok()),
    (Write("キー", "你好\u3000世界"), Ok()),
    (Write("k4", "cafe\u0301 noir"), Ok()),
    (Read("list"), Ok(LONG_LIST)),
    (Read("list"), Ok(tuple(range(1000, 2000)))),
    (Read("set"), Ok(frozenset(f"e{number}" for number in range(500)))),
    (Write("k5", LONG_TEXT), Ok()),
    (Txn("bank", (Read("k6"), Read("list"))), Ok(None, LONG_LIST[:600])),
    (Write("k7", "a\\b (c)"), Ok()),
    (Read("mixed"), Ok((*range(20), True, 1))),
)


def history_of(calls: Sequence[tuple[Call, Outcome]]) -> History:
    """Make a history in which operation i is by process i % 12, and at node i % 3."""
    ops = (
        op_of(index, index % 12, call, outcome, (index * MS, index * MS + MS // 2))
        for index, (call, outcome) in enumerate(calls)
    )
    return History.of([replace_fields(op, node=f"n{op.index % 3}") for op in ops])


def valid_report_of(calls: Sequence[tuple[Call, Outcome]]) -> ReportData:
    return report_of(history_of(calls), {"checker": valid()})


@pytest.fixture(scope="module")
def tab(browser: Browser, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Opened]:
    document = tmp_path_factory.mktemp("search") / "report.html"
    document.write_text(render(valid_report_of(CALLS)), encoding="utf-8")
    with opened(browser, document) as shown:
        yield shown
        assert shown.complaints == []


def selected(tab: Opened) -> int:
    return int(tab.evaluate("() => hearsay.ops.index[hearsay.picked.row]"))


def found(tab: Opened, search: str) -> list[int]:
    """Search, and step through all matches with the keyboard; return their indexes."""
    tab.page.fill("#search", search)
    indexes = []
    for _ in range(int(tab.text("#filtered").split()[0])):
        tab.page.press("#search", "Enter")
        indexes.append(selected(tab))
    return sorted(indexes)


@pytest.mark.parametrize(
    ("search", "expected"),
    [
        ("k3", [0, 4]),
        ("k3*", [0, 1, 2, 4]),
        ("user:k3", [3]),
        ("17", [0, 14]),
        ("-17", [2]),
        ("17.5", [3]),
        ("leads", [4]),
        ("k3 failed", [4]),
        ("n1", [1, 4, 7, 10, 13]),
        ("n2 read", [8, 14]),
        ("p1", [1, 13]),
        ("process 1", [1, 13]),
        ("#1", [1]),
        ("op 12", [12]),
        ("ключ значение", [5]),
        ("клю", []),
        ("キー 世界", [6]),
        ('"caf\u00e9 noir"', [7]),
        ("77", [8, 12]),
        ("1700", [8, 9]),
        ("1700 77", [8]),
        ("elements", []),
        ("e250", [10]),
        ("needle", [11]),
        ("bank/k6", [12]),
        ("a\\b", [13]),
        ("(c)", [13]),
        ("true", [14]),
        ("(", []),
    ],
)
def test_a_search_finds_whole_words(tab: Opened, search: str, expected: list[int]) -> None:
    assert found(tab, search) == expected


def test_a_search_for_a_node_ignores_errors_that_only_mention_it(show: Show) -> None:
    calls: list[tuple[Call, Outcome]] = [
        (Read("x"), Failed("n1 leads")),
        (Read("x"), Ok(1)),
        (Write("owner", "n1"), Ok()),
    ]
    with show(valid_report_of(calls)) as tab:
        assert found(tab, "n1") == [1, 2]


def test_the_node_that_answered_is_shown_and_can_be_chosen(show: Show) -> None:
    with show(valid_report_of(CALLS)) as tab:
        tab.page.select_option("#by-node", "n1")
        assert tab.text("#filtered") == "5 of 15"
        tab.page.click("[data-do=next]")
        assert "answered by\nn1" in tab.text("#picked")
        assert tab.text("#match") == "match 1"
        tab.page.press("#search", "Shift+Enter")
        assert (selected(tab), tab.text("#match")) == (13, "match 5")


@pytest.mark.parametrize("index", [8, 9, 12, 14])
def test_a_shortened_list_can_be_expanded(tab: Opened, index: int) -> None:
    _, outcome = CALLS[index]
    assert isinstance(outcome, Ok)
    whole = " | ".join(map(describe_value, outcome.values))
    found(tab, f"#{index}")
    assert whole not in tab.text("#picked .call")
    tab.page.click("#picked .call .expand")
    assert f"-> {whole} show less" in tab.text("#picked .call")


def test_a_shortened_set_or_text_can_be_expanded(tab: Opened) -> None:
    for index, middle in ((10, '"e9", "e10", "e11"'), (11, "needle")):
        found(tab, f"#{index}")
        assert middle not in tab.text("#picked .call")
        tab.page.click("#picked .call .expand")
        assert middle in tab.text("#picked .call")


def test_long_warnings_and_log_lines_can_be_expanded(show: Show) -> None:
    text = f"{LONG_TEXT} <b>end</b>"
    report = invalid_report()
    line = NodeLine(at=report.history.ops[0].invoked, node="n0", offset=0, text=text)
    with show(replace(report, warnings=(text,), logs=Excerpt([line]))) as tab:
        for part in ("[aria-label=Warnings]", "#logs"):
            assert "needle" not in tab.text(part)
            tab.page.locator(part).get_by_text("show all").click()
            assert text in tab.text(part)


def test_a_long_explanation_can_be_expanded(show: Show) -> None:
    anomaly = Anomaly("wrong", LONG_TEXT, evidence=(0,), details=(f"{LONG_TEXT} last",))
    with show(report_of(history_of(CALLS), {"checker": Invalid((anomaly,))})) as tab:
        tab.page.get_by_text("Details of the search").click()
        for part, word in (("h1", "needle"), (".details", "last")):
            assert word not in tab.text(part)
            tab.page.locator(part).get_by_text("show all").click()
            assert word in tab.text(part)


def test_the_page_says_so_if_long_values_do_not_fit(
    show: Show, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(op_texts, "WHOLE_BYTES_MAX", 2 * len(LONG_TEXT))
    calls = [(Write(f"k{number}", LONG_TEXT), Ok()) for number in range(3)]
    with show(valid_report_of(calls)) as tab:
        assert found(tab, "needle") == [0]
        assert "no room for the rest of 2 long values" in tab.text("#panels")


def marks(tab: Opened, plot: str) -> int:
    """Count the columns of pixels in which ``plot`` has the colour of matches."""
    tab.page.locator(plot).scroll_into_view_if_needed()
    tab.settle()
    script = """(plot) => {
      const canvas = document.querySelector(`${plot} canvas`), columns = new Set();
      const { data } = canvas.getContext("2d").getImageData(0, 0, canvas.width, canvas.height);
      const hex = getComputedStyle(document.documentElement).getPropertyValue("--ok-match");
      const wanted = parseInt(hex.trim().slice(1), 16);
      for (let i = 0; i < data.length; i += 4)
        if ((data[i] << 16 | data[i + 1] << 8 | data[i + 2]) === wanted)
          columns.add(i / 4 % canvas.width);
      return columns.size;
    }"""
    return int(tab.evaluate(script, plot))


def test_all_matches_among_very_many_operations_are_counted_and_marked(show: Show) -> None:
    calls = [(Write(f"k{index % 1201}", index), Ok()) for index in range(120_100)]
    with show(valid_report_of(calls)) as tab:
        assert marks(tab, "#timeline") == 0
        tab.page.fill("#search", "k3")
        assert tab.text("#filtered") == "100 of 120,100"
        assert marks(tab, "#timeline") >= 2 * 100
        tab.evaluate("() => hearsay.overview.show(0, 1e6)")
        assert marks(tab, "#whole") >= 100, "the strip has those outside the view, too"
        assert found(tab, "119999") == [119_999]


@pytest.mark.parametrize("keys", [1000, 5000])
def test_a_failure_on_a_late_key_opens_there_and_hides_no_match(show: Show, keys: int) -> None:
    history = history_of([(Read(f"k{index % keys}"), Ok(1)) for index in range(2 * keys)])
    anomaly = Anomaly("wrong", "a read was wrong", evidence=(990,))
    with show(report_of(history, {"checker": Invalid((anomaly,))})) as tab:
        expect(tab.page.locator("#by-key")).to_have_value("k990")
        assert (selected(tab), tab.text("#filtered")) == (990, f"2 of {2 * keys:,}")
        tab.page.focus("#by-key")
        expect(tab.page.locator("#by-key option")).to_have_count(keys + 1)
        expect(tab.page.locator("#by-key")).to_have_value("k990")
        assert found(tab, "k3") == [3, keys + 3]


def test_going_to_a_violation_replaces_the_filters_of_another(show: Show) -> None:
    history = history_of([(Read("x"), Ok(1)), (Read("y"), Ok(1)), (Read("y"), Ok(2))])
    both = (Anomaly("a", "x is wrong", evidence=(0,)), Anomaly("b", "y is wrong", evidence=(2,)))
    with show(report_of(history, {"checker": Invalid(both)})) as tab:
        tab.page.select_option("#by-node", "n0")
        tab.page.locator("[data-anomaly='1']").dispatch_event("click")
        expect(tab.page.locator("#by-key")).to_have_value("y")
        assert (selected(tab), tab.text("#filtered")) == (2, "2 of 3")
