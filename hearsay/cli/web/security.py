"""Keep the web pages read-only and local to this machine, and forbid foreign scripts."""

from __future__ import annotations

from typing import Final

from starlette.datastructures import MutableHeaders
from starlette.responses import (
    PlainTextResponse,
)
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from hearsay.base.same_origin import check_origin

CSP: Final = (
    "default-src 'none'; style-src 'self'; img-src 'self' data:;"
    " connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
)
SANDBOX_CSP: Final = "sandbox allow-scripts allow-downloads; frame-ancestors 'none'"
"""The Content-Security-Policy for reports and summaries, which cuts them off from this site."""

_HEADERS: Final = {
    "x-content-type-options": "nosniff",
    "referrer-policy": "no-referrer",
    "cross-origin-opener-policy": "same-origin",
    "cross-origin-resource-policy": "same-origin",
    "cache-control": "no-store",
}


class SecurityMiddleware:
    """Middleware that refuses cross-site requests, and all methods except GET and HEAD.

    It adds the security headers to every response.
    """

    def __init__(self, app: ASGIApp) -> None:
        self._app = app

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        if scope["type"] != "http":
            await self._app(scope, receive, send)
            return

        async def send_with_headers(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = MutableHeaders(scope=message)
                headers.setdefault("content-security-policy", CSP)
                for name, value in _HEADERS.items():
                    headers[name] = value
            await send(message)

        rejection = _rejection(scope)
        app = self._app if rejection is None else rejection
        await app(scope, receive, send_with_headers)


def _rejection(scope: Scope) -> PlainTextResponse | None:
    denial = check_origin(scope)
    if denial is not None:
        status, reason = denial
        return PlainTextResponse(reason, status)
    if scope["method"] not in {"GET", "HEAD"}:
        return PlainTextResponse("These pages are read-only.", 405)
    return None
