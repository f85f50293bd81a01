"""Refuse HTTP requests that a web page of another site could have made.

Any web page can make a browser send requests to 127.0.0.1. Both the gateway and ``hearsay serve``
refuse such requests.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import Final

from starlette.datastructures import Headers
from starlette.types import ASGIApp, Receive, Scope, Send

ALLOWED_HOSTS: Final = frozenset({"127.0.0.1", "localhost"})


class SameOriginMiddleware:
    """ASGI middleware that refuses cross-site requests, which other sites can make a browser send.

    The constructor takes the ``app`` to protect, and a function ``error_response(status, reason)``
    that makes the error response.
    """

    def __init__(self, app: ASGIApp, error_response: Callable[[int, str], ASGIApp]) -> None:
        self._app = app
        self._error_response = error_response

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        rejection = check_origin(scope) if scope["type"] == "http" else None
        app = self._app if rejection is None else self._error_response(*rejection)
        await app(scope, receive, send)


def check_origin(scope: Scope) -> tuple[int, str] | None:
    """Return the HTTP status and the reason if the request must be refused, else ``None``.

    1. ``Host`` must be one of ``ALLOWED_HOSTS``. Another name that resolves to 127.0.0.1 does not
       count (DNS rebinding).
    2. ``Origin``, if present, must name the same host and port as ``Host``.
    3. A cross-site request (``Sec-Fetch-Site``) is allowed only if it is a navigation, such as a
       click on a link.
    """
    headers = Headers(scope=scope)
    host = headers.get("host", "").lower()
    if host.partition(":")[0] not in ALLOWED_HOSTS:
        return 421, f"The Host header must name {' or '.join(sorted(ALLOWED_HOSTS))}."
    origin = headers.get("origin")
    if origin is not None and origin.lower().partition("://")[2] != host:
        return 403, "Requests from web pages of other sites are refused."
    is_link = scope["method"] in {"GET", "HEAD"} and headers.get("sec-fetch-mode") == "navigate"
    if headers.get("sec-fetch-site", "none") not in {"none", "same-origin"} and not is_link:
        return 403, "Requests from web pages of other sites are refused."
    return None
