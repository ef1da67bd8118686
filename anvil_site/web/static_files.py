"""Serves the console's static files directly from the installed packages, using WhiteNoise.

It is a bare ASGI application with HTTP caching, so that static files bypass Django's middleware.
"""

from __future__ import annotations

import asyncio

from django.conf import settings
from django.contrib.staticfiles import finders
from django.contrib.staticfiles.storage import StaticFilesStorage
from django.urls import get_script_prefix
from starlette.responses import Response
from starlette.types import Receive, Scope, Send
from whitenoise import WhiteNoise

_CHUNK_BYTES = 256 * 1024
_MAX_AGE_SECONDS = 3600


class PrefixedStorage(StaticFilesStorage):
    """Names static files below the path prefix of the request, which may have come through another region's console."""

    @property
    def base_url(self) -> str:
        return f"{get_script_prefix()}static/"


class StaticFiles:
    """An ASGI application for static files, which it indexes once at construction.

    `serves(path)` returns whether a path is under the static URL prefix.
    """

    def __init__(self) -> None:
        self.prefix = settings.STATIC_URL
        self._files = WhiteNoise(None, max_age=_MAX_AGE_SECONDS)
        for finder in finders.get_finders():
            for path, storage in finder.list(None):
                url = self.prefix + path.replace("\\", "/")
                if url not in self._files.files:  # The first finder wins, as in Django.
                    self._files.add_file_to_dictionary(url, storage.path(path))

    def serves(self, path: str) -> bool:
        return path.startswith(self.prefix)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        file = self._files.files.get(scope["path"])
        if file is None:
            await Response(status_code=404)(scope, receive, send)
            return
        environ = {
            f"HTTP_{name.decode('latin-1').upper().replace('-', '_')}": value.decode("latin-1")
            for name, value in scope["headers"]
        }
        response = await asyncio.to_thread(file.get_response, scope["method"], environ)
        headers = [(name.lower().encode("latin-1"), value.encode("latin-1")) for name, value in response.headers]
        await send({"type": "http.response.start", "status": int(response.status), "headers": headers})
        if response.file is not None:
            with response.file:
                while chunk := await asyncio.to_thread(response.file.read, _CHUNK_BYTES):
                    await send({"type": "http.response.body", "body": chunk, "more_body": True})
        await send({"type": "http.response.body", "body": b""})
