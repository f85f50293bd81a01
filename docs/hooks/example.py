"""An mkdocs hook that publishes an example report, and makes the screenshot a link to the report.

``python docs/hooks/example.py`` renews the screenshot of that report. That needs Chromium.
"""

from __future__ import annotations

import os
import shutil
from contextlib import chdir
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from mkdocs.structure.files import File

from hearsay.built_in_cluster.simulated.world import SimulatedWorld
from hearsay.store.store import RunStore
from hearsay.worlds.make_run import make_run

PICTURE = Path(__file__).parents[1] / "report.png"
PAGE = "example-report.html"
WIDTH, HEIGHT = 1400, 1600
HEADLINE = Path(__file__).with_name("example.txt")
"""The headline in the screenshot, by which a test notices that the screenshot is out of date."""
SEED = 3
OPTIONS = {
    "workload": "register",
    "nodes": 3,
    "faults": ("partition", "kill"),
    "time_s": 12.0,
    "concurrency": 6,
    "rate_hz": 40.0,
    "reads": "local",
}


def example_report() -> str:
    """Simulate a cluster whose followers answer reads, and return its report."""
    world = SimulatedWorld()
    # The report shows the path of its run, which should be the usual one.
    with TemporaryDirectory() as folder, chdir(folder):
        run = make_run(RunStore(Path("runs")), world, world.plan(SEED, OPTIONS))
        assert run.report is not None, run.no_report
        return run.report.read_text(encoding="utf-8")


def on_files(files: Any, config: Any) -> Any:
    """Add the report of the example run to the files of the documentation site."""
    files.append(File.generated(config, PAGE, content=example_report()))
    return files


def on_page_markdown(markdown: str, **_: Any) -> str:
    """Turn the screenshot ``report.png`` in a page into a link to the full example report."""
    picture = f"![A report]({PICTURE.name})"
    return markdown.replace(picture, f"[{picture}]({PAGE})")


def take_picture() -> None:
    """Write the screenshot of the top of the example report."""
    from playwright.sync_api import sync_playwright  # noqa: PLC0415  The site needs no browser.

    with TemporaryDirectory() as folder, sync_playwright() as playwright:
        page_file = Path(folder, PAGE)
        page_file.write_text(example_report(), encoding="utf-8")
        browser = playwright.chromium.launch(
            executable_path=shutil.which("chromium") or shutil.which("google-chrome"),
            # Chromium refuses to run as root unless its sandbox is off.
            args=["--no-sandbox"] if os.geteuid() == 0 else [],
        )
        page = browser.new_page(viewport={"width": WIDTH, "height": HEIGHT}, color_scheme="light")
        page.goto(page_file.as_uri())
        page.wait_for_function("() => typeof hearsay === 'object'")
        page.wait_for_timeout(500)  # Let the report finish painting its plots.
        page.screenshot(path=PICTURE)
        headline = page.inner_text("h1").removeprefix("INVALID").strip()
        HEADLINE.write_text(f"{headline}\n", encoding="utf-8")
        browser.close()


if __name__ == "__main__":
    take_picture()
