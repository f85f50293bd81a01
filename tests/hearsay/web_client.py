"""A client for the pages of ``hearsay serve``."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping

import httpx
from starlette.applications import Starlette


class Client:
    """A synchronous HTTP client that calls the web app directly, without a server or a browser."""

    def __init__(self, app: Starlette, host: str = "127.0.0.1:8080") -> None:
        self._transport = httpx.ASGITransport(app)
        self._url = f"http://{host}"

    def request(
        self, method: str, path: str, headers: Mapping[str, str] | None = None
    ) -> httpx.Response:
        async def request() -> httpx.Response:
            async with httpx.AsyncClient(transport=self._transport, base_url=self._url) as client:
                return await client.request(method, path, headers=headers)

        return asyncio.run(request())

    def get(self, path: str, headers: Mapping[str, str] | None = None) -> httpx.Response:
        return self.request("GET", path, headers)
