"""The address of a report holds its view, so that it can be reloaded, sent and returned to."""

from __future__ import annotations

import re
from dataclasses import replace
from urllib.parse import quote

import pytest
from playwright.sync_api import expect

from hearsay.analysis.node_logs import Excerpt, NodeLine
from hearsay.base.units import SECOND, Nanos
from hearsay.report.data import ReportData
from tests.hearsay.report.html.browser import Opened, Show, browser, show
from tests.hearsay.report.synthetic import invalid_report, skewed_report, valid_report

__all__ = ["browser", "show"]  # Fixtures that the tests use by their names.

pytestmark = pytest.mark.browser


def report_with_logs() -> ReportData:
    lines = [
        NodeLine(at=Nanos(at * SECOND), node=f"n{at % 2}", offset=at, text=f"line {at}")
        for at in range(20)
    ]
    return replace(invalid_report(), logs=Excerpt(lines))


def everything(tab: Opened) -> object:
    """Return the state of all controls, and what the plots and panels show."""
    tab.settle()
    return tab.evaluate(
        """() => ({
          controls: [...document.querySelectorAll("#over-time :is(select, input)")]
            .map((control) => [control.value, control.checked]),
          texts: ["filtered", "picked", "logs", "rate-key"]
            .map((id) => document.getElementById(id)?.textContent),
          picked: hearsay.picked,
          views: [hearsay.overview, hearsay.closeUp]
            .map((view) => [view.from, view.to].map((at) => Math.round(at / 1e7))),
        })"""
    )


def wait_for_address(tab: Opened, part: str) -> None:
    expect(tab.page).to_have_url(re.compile(re.escape(part)))


def test_a_view_survives_a_reload_and_can_be_sent(show: Show) -> None:
    with show(report_with_logs(), permissions=["clipboard-read"]) as tab:
        page = tab.page
        page.fill("#search", "read")
        page.select_option("#by-key", "k1")
        page.select_option("#by-f", "read")
        page.press("#search", "Enter")
        page.get_by_role("button", name="when it was called").click()
        page.select_option("#logs-node", "n1")
        page.fill("#logs-search", "line 1")
        page.select_option("#messages-node", "n2")
        page.get_by_label("entries", exact=True).uncheck()
        page.select_option("#rate-split", "call")
        tab.evaluate("() => { hearsay.closeUp.show(16e9, 17e9); hearsay.overview.show(3e9, 9e9) }")
        wait_for_address(tab, "time=3..9")
        shown, address = everything(tab), page.url
        page.click("#copy-address")
        assert tab.evaluate("() => navigator.clipboard.readText()") == address

        page.reload()
        assert everything(tab) == shown
        other = Opened(page.context.new_page())
        other.page.goto(address)
        assert everything(other) == shown
        expect(other.page.locator("#timeline")).to_be_in_viewport()
        assert tab.complaints == []


def test_back_and_forward_keep_controls_and_plots_in_step(show: Show) -> None:
    with show(report_with_logs()) as tab:
        page = tab.page
        views = [everything(tab)]
        assert "#" not in page.url
        page.select_option("#by-key", "k1")
        wait_for_address(tab, "key=k1")
        views.append(everything(tab))
        for typed in ("c", "ca", "cas"):  # One step of Back undoes all of these.
            page.fill("#search", typed)
            wait_for_address(tab, f"search={typed}")
        views.append(everything(tab))
        for end in (5, 6):  # The same holds for zooming.
            tab.evaluate("(end) => hearsay.overview.show(1e9, end * 1e9)", end)
            wait_for_address(tab, f"time=1..{end}")
        views.append(everything(tab))

        for view in reversed(views[:-1]):
            page.go_back()
            assert everything(tab) == view
        for view in views[1:]:
            page.go_forward()
            assert everything(tab) == view
        page.goto("about:blank")
        page.go_back()
        assert everything(tab) == views[-1]


def test_an_operation_of_the_proof_leads_to_its_details(show: Show) -> None:
    with show(invalid_report()) as tab:
        tab.page.click("#clear")
        link = tab.page.locator(".steps a").first
        index = (link.get_attribute("href") or "").removeprefix("#op=")
        link.click()
        expect(tab.page.locator("#picked")).to_contain_text(f"Operation #{index}")
        expect(tab.page.locator("#timeline")).to_be_in_viewport()
        expect(tab.page.locator("#by-key")).to_have_value("k3")


def test_a_transaction_of_a_cycle_leads_to_its_details(show: Show) -> None:
    with show(skewed_report()) as tab:
        tab.page.locator(".ring a").first.click()
        expect(tab.page.locator("#picked")).to_contain_text("Operation #0")


def test_showing_the_violation_puts_it_into_the_address(show: Show) -> None:
    with show(invalid_report()) as tab:
        index = tab.evaluate("() => hearsay.ops.index[hearsay.picked.row]")
        tab.page.locator("[data-anomaly='0']").click()
        wait_for_address(tab, f"#op={index}&")
        assert "key=k3" in tab.page.url


def test_an_address_that_names_only_an_operation_zooms_to_it(show: Show) -> None:
    report = valid_report()
    with show(report) as tab:
        tab.page.goto(f"{tab.page.url}#op=2000")
        expect(tab.page.locator("#picked")).to_contain_text("Operation #2000")
        start, span = tab.view()
        assert start < report.history.op(2000).invoked / 1e6 < start + span < start + 1000


@pytest.mark.parametrize("text", ["<img src=x onerror=alert(1)>", "1e999", "-1..1e300", "1.5", ""])
def test_nonsense_in_an_address_stays_text(show: Show, text: str) -> None:
    names = "op at time close-up violation key node search log messages hidden rate-by"
    settings = "&".join(f"{name}={quote(text)}" for name in names.split())
    with show(report_with_logs()) as tab:
        tab.page.goto(f"{tab.page.url}#{settings}&%")
        expect(tab.page.locator("#filtered")).to_have_text("0 of 3,000")
        expect(tab.page.locator("#search")).to_have_value(text)
        assert tab.page.locator("img").count() == 0
        assert tab.view()[1] > 0
        assert tab.complaints == []
