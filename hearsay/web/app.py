"""Serve the run store as web pages, to this machine only (``hearsay serve``)."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import closing
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from starlette.applications import Starlette
from starlette.datastructures import QueryParams
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import (
    FileResponse,
    HTMLResponse,
    Response,
    StreamingResponse,
)
from starlette.routing import Route

from hearsay.base.errors import BadInput
from hearsay.campaign.summary import Summary, read_summary
from hearsay.nemesis.kinds import FAULT_KINDS
from hearsay.runs.index import UNCHECKED, VERDICTS, RunFilter, RunIndex, RunSummary
from hearsay.runs.store import CAMPAIGNS, LATEST, LATEST_FAILED, RunDirectory
from hearsay.runs.system_table import BUILT_IN
from hearsay.web.pages import compare_runs, page_of
from hearsay.web.progress import is_in_progress, server_sent_events
from hearsay.web.rendering import read_static, render
from hearsay.web.security import STORED_FILE_CSP, SecurityMiddleware
from hearsay.web.store_files import lines_of, resolve_allowed_file

RUNS_PER_PAGE: Final = 50
CAMPAIGNS_MAX: Final = 200

_STATIC: Final = {"hearsay.css": "text/css", "hearsay.js": "text/javascript"}
_DIGITS_MAX: Final = 9
"""The most digits allowed in a numeric query parameter; huge numbers would break SQLite."""
_FILTERS: Final = tuple(RunFilter.__dataclass_fields__)


def create_app(root: Path) -> Starlette:
    """Return the web application for the store at ``root``; it never changes a run."""
    site = _Site(root)
    app = Starlette(
        routes=[
            Route("/", site.runs),
            Route("/runs/{workload}/{run}", site.run),
            Route("/runs/{workload}/{run}/lines/{file:path}", site.lines),
            Route("/runs/{workload}/{run}/events", site.events),
            Route("/compare", site.compare),
            Route("/campaigns", site.campaigns),
            Route("/store/{name:path}", site.stored_file),
            Route("/static/{name}", site.static),
        ],
        middleware=[Middleware(SecurityMiddleware)],
        exception_handlers={HTTPException: _error_page},
    )
    app.router.redirect_slashes = False
    return app


class _Site:
    """The handlers of all pages.  They are plain functions, so Starlette calls them in threads."""

    def __init__(self, root: Path) -> None:
        self._root = root

    def runs(self, request: Request) -> Response:
        run_filter = _filter(request.query_params)
        number = _positive_int(request.query_params, "page")
        with closing(RunIndex(self._root)) as index:
            index.refresh()
            total = index.count(run_filter)
            offset = (number - 1) * RUNS_PER_PAGE
            found = index.search(run_filter, limit=RUNS_PER_PAGE, offset=offset, valid_last=True)
            return self._page(
                "runs.html",
                "runs",
                runs=found,
                under_way=self._in_progress(found),
                reported={run.name for run in found if self._run(run.name).report.is_file()},
                total=total,
                all=index.count(),
                first=offset + 1,
                next=_page_url(run_filter, number + 1) if number * RUNS_PER_PAGE < total else None,
                previous=_page_url(run_filter, number - 1) if number > 1 else None,
                which=run_filter,
                verdicts=VERDICTS,
                systems=(BUILT_IN, *index.distinct("system")),
                workloads=index.distinct("workload"),
                bugs=index.distinct("bug"),
                faults=("none", *FAULT_KINDS),
            )

    def run(self, request: Request) -> Response:
        run = self._requested_run(request)
        return self._page("run.html", "runs", run=page_of(run))

    def lines(self, request: Request) -> Response:
        run = self._requested_run(request)
        name = request.path_params["file"]
        path = resolve_allowed_file(self._root, f"{run.path.parent.name}/{run.path.name}/{name}")
        if path is None:
            raise HTTPException(
                404, f"The run {run.path.name} has no file {name} that can be shown."
            )
        text = request.query_params.get("text", "")
        first = _positive_int(request.query_params, "from")
        return self._page(
            "lines.html",
            "runs",
            run=f"{run.path.parent.name}/{run.path.name}",
            title=run.path.name,
            file=name,
            text=text,
            first=first,
            lines=lines_of(path, first, text),
            query=lambda number: urlencode({"from": number, "text": text}),
        )

    async def events(self, request: Request) -> Response:
        return StreamingResponse(
            server_sent_events(self._requested_run(request)), media_type="text/event-stream"
        )

    def compare(self, request: Request) -> Response:
        names = request.query_params.getlist("run")
        if len(names) != 2:
            raise HTTPException(400, f"Choose exactly two runs to compare; you chose {len(names)}.")
        left, right = (page_of(self._find_run(name)) for name in names)
        return self._page("compare.html", "runs", both=compare_runs(left, right))

    def campaigns(self, _: Request) -> Response:
        found = sorted(self._root.glob(f"{CAMPAIGNS}/*/*/campaign.json"), reverse=True)
        latest = sorted(found, key=lambda path: path.parent.name, reverse=True)[:CAMPAIGNS_MAX]
        shown = [(f"{p.parent.parent.name}/{p.parent.name}", _summary(p.parent)) for p in latest]
        return self._page("campaigns.html", "campaigns", campaigns=shown)

    def stored_file(self, request: Request) -> Response:
        name = request.path_params["name"]
        path = resolve_allowed_file(self._root, name)
        if path is None:
            raise HTTPException(404, f"This store has no file {name} that can be shown.")
        if path.suffix == ".html":
            return FileResponse(
                path,
                media_type="text/html; charset=utf-8",
                headers={"content-security-policy": STORED_FILE_CSP},
            )
        return FileResponse(path, media_type="text/plain; charset=utf-8")

    def static(self, request: Request) -> Response:
        name = request.path_params["name"]
        if name not in _STATIC:
            raise HTTPException(404, f"There is no file {name}.")
        return Response(read_static(name), media_type=f"{_STATIC[name]}; charset=utf-8")

    def _page(self, template: str, active_tab: str, **values: object) -> HTMLResponse:
        text = render(template, here=active_tab, store=str(self._root), **values)
        return HTMLResponse(text.encode("utf-8", "xmlcharrefreplace"))

    def _requested_run(self, request: Request) -> RunDirectory:
        return self._find_run(f"{request.path_params['workload']}/{request.path_params['run']}")

    def _find_run(self, name: str) -> RunDirectory:
        """Return the run ``name``, following the symlinks "latest/" and "latest-failed/"."""
        links = {f"{LATEST}/": LATEST, f"{LATEST_FAILED}/": LATEST_FAILED}
        record = resolve_allowed_file(self._root, f"{links.get(name, name)}/run.json")
        if record is None:
            raise HTTPException(404, f"This store has no run {name}.")
        return RunDirectory(record.parent)

    def _in_progress(self, found: Iterable[RunSummary]) -> frozenset[str]:
        waiting = (run.name for run in found if run.verdict == UNCHECKED)
        return frozenset(name for name in waiting if is_in_progress(self._run(name)))

    def _run(self, name: str) -> RunDirectory:
        return RunDirectory(self._root / name)


def _filter(query: QueryParams) -> RunFilter:
    """Return the filter that a query asks for; empty fields are ignored."""
    return RunFilter(**{name: query[name] for name in _FILTERS if query.get(name)})


def _positive_int(query: QueryParams, name: str) -> int:
    """Return the query parameter ``name`` as a positive integer; the default is 1."""
    text = query.get(name, "1")
    if not text.isdecimal() or len(text) > _DIGITS_MAX or int(text) == 0:
        raise HTTPException(400, f"{name}: {text!r} is not a positive number.")
    return int(text)


def _page_url(run_filter: RunFilter, number: int) -> str:
    given = {name: value for name in _FILTERS if (value := getattr(run_filter, name)) is not None}
    return "/?" + urlencode({**given, "page": number})


def _summary(path: Path) -> Summary | None:
    try:
        return read_summary(path)
    except BadInput:
        return None


def _error_page(_: Request, error: Exception) -> Response:
    assert isinstance(error, HTTPException)
    page = render("problem.html", here="", store="", problem=error.detail)
    return HTMLResponse(page.encode("utf-8", "xmlcharrefreplace"), error.status_code)
