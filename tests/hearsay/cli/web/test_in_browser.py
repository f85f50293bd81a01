"""Browser tests of ``hearsay serve``: clicks, filters, both color schemes."""

from __future__ import annotations

import re
import shutil
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Page, expect, sync_playwright

from tests.commands import command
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


@pytest.fixture(params=["light", "dark"])
def page(request: pytest.FixtureRequest, address: str) -> Iterator[Page]:
    chromium = shutil.which("chromium") or shutil.which("google-chrome")
    assert chromium, "browser tests were asked for, but there is no chromium on the PATH"
    messages: list[str] = []
    with sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=chromium, args=["--no-sandbox"])
        page = browser.new_page(base_url=address, color_scheme=request.param)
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


def test_paper_and_ink_follow_the_colour_scheme(
    page: Page, store: Path, request: pytest.FixtureRequest
) -> None:
    finished(store, 8)
    page.goto("/")
    paper = page.evaluate("getComputedStyle(document.body).backgroundColor")
    scheme = request.node.callspec.params["page"]
    assert paper == {"light": "rgb(255, 255, 255)", "dark": "rgb(20, 23, 28)"}[scheme]
