"""The links from a run's report to those of its original, its shrunk runs and its campaign."""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Final
from urllib.parse import quote

from markupsafe import Markup

from hearsay.base.files import confined, write_atomically
from hearsay.base.printable import printable
from hearsay.report.data import Link
from hearsay.store.relatives import campaign_of, original_of, shrunk_runs_of, store_of
from hearsay.store.store import RunDirectory

# No text of a user can look like these, because the page escapes every "<".
_START: Final = '<nav id="related" aria-label="Related pages">'
_END: Final = "</nav>"

_LINK: Final = Markup('<a href="{href}">{title} <small>{name}</small></a>')


def stored_links(run: RunDirectory, shrunk: Iterable[RunDirectory] = ()) -> list[Link]:
    """Return the links of a ``report.html``; ``shrunk`` may add runs of other stores."""
    return [_link(run, title, page) for title, page in _related_pages(run, shrunk)]


def served_links(run: RunDirectory) -> list[Link]:
    """Return the links of a report that ``hearsay serve`` shows, which knows only one store."""
    pages = _related_pages(run, ())
    inside = [(title, page) for title, page in pages if page.is_relative_to(store_of(run))]
    return [Link("All runs", "", "/"), *(_link(run, title, page) for title, page in inside)]


def _related_pages(run: RunDirectory, shrunk: Iterable[RunDirectory]) -> Iterator[tuple[str, Path]]:
    campaign = campaign_of(run)
    if original := original_of(run):
        yield "Shrunk from", original.report
        campaign = campaign or campaign_of(original)  # It was shrunk by hand, afterwards.
    for smaller in dict.fromkeys([*shrunk_runs_of(run), *shrunk]):
        yield "Shrunk run", smaller.report
    if campaign:
        yield "Campaign", campaign / "summary.html"


def _link(run: RunDirectory, title: str, page: Path) -> Link:
    # The address is relative, so that it holds in a store that was moved or downloaded.
    href = quote(os.fsencode(os.path.relpath(page, run.path.resolve())))
    return Link(title, "/".join(page.parent.parts[-2:]), href)


def links_element(links: Iterable[Link]) -> Markup:
    """Return the HTML element that holds the links."""
    anchors = (
        _LINK.format(href=link.href, title=link.title, name=printable(link.name)) for link in links
    )
    return Markup(_START) + Markup(" ").join(anchors) + Markup(_END)  # noqa: S704  Constants.


def update_links(run: RunDirectory, shrunk: Iterable[RunDirectory] = ()) -> None:
    """Replace the links in a stored report; making it anew would mean checking the run again.

    A report of an earlier version has no place for links, and stays as it is.

    Raises:
        OSError: The report is missing, or cannot be replaced.
        BadInput: It is a link that leads out of the run.
    """
    before, start, rest = confined(run.report).read_bytes().partition(_START.encode())
    if start:
        element = links_element(stored_links(run, shrunk)).encode()
        write_atomically(run.report, before + element + rest.partition(_END.encode())[2])
