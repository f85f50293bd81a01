"""Open a report in Chromium without any network."""

from __future__ import annotations

import shutil
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, Final, TypeAlias

import pytest
from playwright.sync_api import Browser, Page, Playwright, ViewportSize, sync_playwright

from hearsay.report.data import ReportData
from hearsay.report.html.page import render

NAMES: Final = ("chromium", "chromium-browser", "google-chrome")
LAUNCH: Final = ("--no-sandbox", "--disable-background-networking")


def launch(playwright: Playwright) -> Browser:
    """Start Chromium.

    Raises:
        FileNotFoundError: There is no Chromium on the PATH.
    """
    for name in NAMES:
        if (path := shutil.which(name)) is not None:
            return playwright.chromium.launch(executable_path=path, args=list(LAUNCH))
    raise FileNotFoundError(f"none of {', '.join(NAMES)} is on the PATH")


@dataclass(slots=True)
class Opened:
    """A report in a browser tab; ``complaints`` collects its errors and network requests."""

    page: Page
    complaints: list[str] = field(default_factory=list)

    def evaluate(self, script: str, argument: object = None) -> Any:
        return self.page.evaluate(script, argument)

    def text(self, selector: str) -> str:
        return self.page.locator(selector).inner_text()

    def settle(self) -> None:
        """Wait for two frames, after which everything due is painted."""
        self.evaluate(
            "() => new Promise((go) => requestAnimationFrame(() => requestAnimationFrame(go)))"
        )

    def view(self) -> tuple[int, int]:
        """Return the start of the visible interval and its length, both in milliseconds."""
        start, span = self.evaluate(
            "() => [hearsay.overview.from / 1e6, hearsay.overview.span / 1e6]"
        )
        return round(start), round(span)

    def point(self, plot: str, at_ns: float, y: float) -> tuple[float, float]:
        """Locate an instant on a plot, which is scrolled into view; return page coordinates."""
        locator = self.page.locator(plot)
        locator.scroll_into_view_if_needed()
        box = locator.bounding_box()
        assert box is not None
        x = self.evaluate("([at, width]) => hearsay.overview.xOf(at, width)", [at_ns, box["width"]])
        return box["x"] + x, box["y"] + y


@contextmanager
def opened(browser: Browser, document: Path, **options: Any) -> Iterator[Opened]:
    """Open ``document`` in a new tab; ``options`` are those of a browser context."""
    size: ViewportSize = {"width": 1400, "height": 1000}
    context = browser.new_context(viewport=size, offline=True, **options)
    try:
        page = context.new_page()
        tab = Opened(page)
        page.on("console", lambda message: tab.complaints.append(f"{message.type}: {message.text}"))
        page.on("pageerror", lambda error: tab.complaints.append(f"error: {error}"))
        page.on(
            "request",
            lambda request: (
                None
                if request.url.partition("#")[0] == document.as_uri()
                else tab.complaints.append(request.url)
            ),
        )
        page.goto(document.as_uri())
        tab.settle()
        yield tab
    finally:
        context.close()


Show: TypeAlias = Callable[..., AbstractContextManager[Opened]]


@pytest.fixture(scope="module")
def browser() -> Iterator[Browser]:
    with sync_playwright() as playwright:
        chromium = launch(playwright)
        yield chromium
        chromium.close()


@pytest.fixture
def show(browser: Browser, tmp_path: Path) -> Show:
    def shown(report: ReportData, **options: Any) -> AbstractContextManager[Opened]:
        document = tmp_path / "report.html"
        document.write_text(render(report), encoding="utf-8")
        return opened(browser, document, **options)

    return shown
