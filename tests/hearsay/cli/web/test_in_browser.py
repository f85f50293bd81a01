"""Browser tests of ``hearsay serve``: clicks, filters, addresses, links and color schemes."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Literal

import pytest
from playwright.sync_api import Page, expect, sync_playwright

from tests.commands import command, hearsay_here
from tests.hearsay.cli.web.test_app import finished, name_of, store
from tests.processes import ROOT

__all__ = ["store"]  # A fixture that the tests use by its name.

pytestmark = pytest.mark.browser


@pytest.fixture
def address(store: Path) -> Iterator[str]:
    """Start ``hearsay serve`` on the run store ``store``, and yield its URL."""
    start = command("serve", "--port", "0", "--store", store)
    with subprocess.Popen(start, cwd=ROOT, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None
        found = re.search(r"http://127\.0\.0\.1:\d+", process.stdout.readline())
        assert found
        yield found[0]
        process.send_signal(signal.SIGINT)
        assert process.wait(30) == 0


@pytest.fixture
def page(address: str) -> Iterator[Page]:
    chromium = shutil.which("chromium") or shutil.which("google-chrome")
    assert chromium, "browser tests were asked for, but there is no chromium on the PATH"
    messages: list[str] = []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium, args=["--no-sandbox"])
        page = browser.new_page(base_url=address)
        page.on("console", lambda message: messages.append(message.text))
        page.on("pageerror", lambda error: messages.append(str(error)))
        yield page
        browser.close()
    assert messages == [], "nothing is refused by the policy of the pages, and no script fails"


def test_a_failing_run_is_found_and_opened(page: Page, store: Path) -> None:
    page.goto("/")
    expect(page.locator("table.runs tbody tr")).to_have_count(2)
    page.get_by_label("verdict").select_option("invalid")
    page.get_by_role("button", name="Find").click()
    expect(page.locator("table.runs tbody tr")).to_have_count(1)
    page.get_by_role("link", name=name_of(store, 2).partition("/")[2]).click()
    expect(page).to_have_url(re.compile(r"/report\.html$"))
    expect(page.locator("canvas").first).to_be_visible()


@pytest.mark.parametrize("scheme", ["light", "dark"])
def test_paper_and_ink_follow_the_colour_scheme(
    page: Page, store: Path, scheme: Literal["light", "dark"]
) -> None:
    finished(store, 8)
    page.emulate_media(color_scheme=scheme)
    page.goto("/")
    paper = page.evaluate("getComputedStyle(document.body).backgroundColor")
    assert paper == {"light": "rgb(255, 255, 255)", "dark": "rgb(20, 23, 28)"}[scheme]


def test_runs_are_filtered_by_the_faults_that_they_had(page: Page, store: Path) -> None:
    finished(store, 3, faults=("pause",))  # Like the other two runs, it had only a kill.
    for fault, count in (("pause", 0), ("kill", 3)):
        page.goto("/")
        page.locator("select[name=fault]").select_option(fault)
        page.get_by_role("button", name="Find").click()
        expect(page).to_have_url(re.compile(f"fault={fault}"))
        expect(page.locator("table.runs tbody tr")).to_have_count(count)


def test_a_served_report_keeps_its_view_in_its_address(page: Page, store: Path) -> None:
    page.goto(f"/store/{name_of(store, 1)}/report.html")
    page.fill("#search", "read")
    expect(page).to_have_url(re.compile("search=read"))
    page.press("#search", "Enter")
    expect(page).to_have_url(re.compile("op=1&"))
    page.click("#copy-address")
    expect(page.locator("#copy-address")).to_have_text("copied")
    page.reload()
    expect(page.locator("#picked")).to_contain_text("Operation #1")
    expect(page.locator("#filtered")).to_have_text("1 of 2")
    page.go_back()
    expect(page.locator("#picked")).not_to_contain_text("Operation")
    page.go_back()
    expect(page.locator("#search")).to_have_value("")
    expect(page.locator("#filtered")).to_be_hidden()


def test_the_help_of_a_served_report_closes(page: Page, store: Path) -> None:
    page.goto(f"/store/{name_of(store, 1)}/report.html")
    page.get_by_role("button", name="keys ?").click()
    expect(page.locator("#help")).to_be_visible()
    page.locator("#help").get_by_role("button", name="close").click()
    expect(page.locator("#help")).to_be_hidden()


def test_a_run_its_shrunk_run_and_its_campaign_link_to_each_other(page: Page, store: Path) -> None:
    options = "--seeds 3..3 --workload register --reads local --nodes 3 --faults partition,kill"
    small = "--time 12 --concurrency 6 --rate 40"
    assert hearsay_here("simulate", *f"{options} {small}".split(), "--store", store).returncode == 1
    original = (store / "latest-failed").resolve()
    assert hearsay_here("shrink", original, "--runs", "5", "--store", store).returncode == 1
    shrunk = (store / "latest-failed").resolve()

    for root in (store.as_uri(), "/store"):
        page.goto(f"{root}/register/{original.name}/report.html")
        for link, target in (
            ("Shrunk run", f"{shrunk.name}/report.html"),
            ("Shrunk from", f"{original.name}/report.html"),
            ("Campaign", "/summary.html"),
            ("Report of the whole run", f"{original.name}/report.html"),
            ("Shrunk run", f"{shrunk.name}/report.html"),
            ("Campaign", "/summary.html"),
        ):
            page.get_by_role("link", name=link).last.click()
            expect(page).to_have_url(re.compile(f"{re.escape(target)}$"))
            expect(page.locator("h1")).to_contain_text("invalid", ignore_case=True)
