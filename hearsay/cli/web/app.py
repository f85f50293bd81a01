"""Serve the run store as web pages, to this machine only (``hearsay serve``)."""

from __future__ import annotations

from contextlib import closing
from pathlib import Path
from typing import Final
from urllib.parse import urlencode

from starlette.applications import Starlette
from starlette.datastructures import QueryParams
from starlette.exceptions import HTTPException
from starlette.middleware import Middleware
from starlette.requests import Request
from starlette.responses import FileResponse, HTMLResponse, Response
from starlette.routing import Route

from hearsay.analysis.progress import CHECK_SECONDS, CheckProgress, budget_of
from hearsay.analysis.stored_run import analyze
from hearsay.base.errors import BadInput, HearsayError
from hearsay.campaign.summary.summary import Summary, read_summary
from hearsay.cli.web.campaign_page import render_campaign_page
from hearsay.cli.web.rendering import read_static, render
from hearsay.cli.web.security import SANDBOX_CSP, SecurityMiddleware
from hearsay.cli.web.store_files import is_in_progress, resolve_allowed_file
from hearsay.histories.errors import HistoryError
from hearsay.nemesis.kinds.kinds import FAULT_KINDS
from hearsay.report.writing import render_run
from hearsay.store.index import UNCHECKED, VERDICTS, RunFilter, RunIndex
from hearsay.store.store import CAMPAIGNS, RunDirectory

RUNS_PER_PAGE: Final = 50
CAMPAIGNS_MAX: Final = 200

_DIGITS_MAX: Final = 9
"""The most digits allowed in a numeric query parameter; huge numbers would break SQLite."""
_FILTERS: Final = tuple(RunFilter.__dataclass_fields__)


def create_app(root: Path) -> Starlette:
    """Return the web application for the store at ``root``; it never changes a run."""
    site = _Site(root)
    app = Starlette(
        routes=[
            Route("/", site.runs),
            Route("/campaigns", site.campaigns),
            # These paths are those of the stored pages, because a summary links to files.
            Route("/store/{workload}/{run}/report.html", site.report),
            Route("/store/campaigns/{name}/{started}/summary.html", site.summary),
            Route("/store/{name:path}", site.generated_test),
            Route("/static/hearsay.css", site.style),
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
            unchecked = (
                RunDirectory(self._root / run.name) for run in found if run.verdict == UNCHECKED
            )
            return self._page(
                "runs.html",
                "runs",
                runs=found,
                under_way={run.name for run in unchecked if is_in_progress(run)},
                total=total,
                all=index.count(),
                first=offset + 1,
                next=_page_url(run_filter, number + 1) if number * RUNS_PER_PAGE < total else None,
                previous=_page_url(run_filter, number - 1) if number > 1 else None,
                which=run_filter,
                verdicts=VERDICTS,
                systems=index.distinct("system"),
                workloads=index.distinct("workload"),
                bugs=index.distinct("bug"),
                faults=("none", *FAULT_KINDS),
            )

    def report(self, request: Request) -> Response:
        """Check a run and return its report; the stored page may be a stranger's."""
        run = self._find_run("{workload}/{run}".format_map(request.path_params))
        if is_in_progress(run):
            raise HTTPException(409, "The run is still going on. Reload this page when it is over.")
        try:
            page = render_run(run, analyze(run, budget_of(CHECK_SECONDS, CheckProgress())))
        except (HearsayError, HistoryError) as error:
            raise HTTPException(422, f"The report cannot be made: {error}") from error
        return _standalone_page(page)

    def summary(self, request: Request) -> Response:
        """Make a campaign's page from its ``summary.json``; the stored page may be a stranger's."""
        name = "{name}/{started}".format_map(request.path_params)
        file = resolve_allowed_file(self._root, f"{CAMPAIGNS}/{name}/summary.json")
        if file is None:
            raise HTTPException(404, f"The campaign {name} has no summary.")
        try:
            summary = read_summary(file.parent)
        except BadInput as error:
            raise HTTPException(404, f"The summary of {name} cannot be read: {error}") from error
        return _standalone_page(render_campaign_page(summary, is_served=True))

    def campaigns(self, _: Request) -> Response:
        found = sorted(self._root.glob(f"{CAMPAIGNS}/*/*/campaign.json"), reverse=True)
        latest = sorted(found, key=lambda path: path.parent.name, reverse=True)[:CAMPAIGNS_MAX]
        folders = (path.parent for path in latest)
        shown = [(f"{folder.parent.name}/{folder.name}", _summary(folder)) for folder in folders]
        return self._page("campaigns.html", "campaigns", campaigns=shown)

    def generated_test(self, request: Request) -> Response:
        name = request.path_params["name"]
        path = resolve_allowed_file(self._root, name)
        if path is None:
            raise HTTPException(404, f"This store has no file {name} that can be shown.")
        return FileResponse(path, media_type="text/plain; charset=utf-8")

    def style(self, _: Request) -> Response:
        return Response(read_static("hearsay.css"), media_type="text/css; charset=utf-8")

    def _page(self, template: str, active_tab: str, **values: object) -> HTMLResponse:
        text = render(template, here=active_tab, store=str(self._root), **values)
        return HTMLResponse(text.encode("utf-8", "xmlcharrefreplace"))

    def _find_run(self, name: str) -> RunDirectory:
        record = resolve_allowed_file(self._root, f"{name}/run.json")
        if record is None:
            raise HTTPException(404, f"This store has no run {name}.")
        return RunDirectory(record.parent)


def _standalone_page(page: str) -> Response:
    """Return a page that brings its own script and styles, and so runs in a sandbox."""
    headers = {"content-security-policy": SANDBOX_CSP}
    return HTMLResponse(page.encode("utf-8", "xmlcharrefreplace"), headers=headers)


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
