"""Accepts the calls of other regions on the S3 port. Only a holder of the server key can make or read one."""

from __future__ import annotations

import asyncio
import logging
import time
from datetime import timedelta
from typing import Any, Final

from django.db import DatabaseError, InterfaceError
from starlette.requests import ClientDisconnect, Request
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from anvil_durability.databases.in_thread import in_thread
from anvil_http.errors import ClientGone
from anvil_site.region_calls.client import REQUEST
from anvil_site.region_calls.commands import CommandRunner
from control.deployment import get_deployment
from control.global_copy.link import LINK
from control.global_copy.source import Source, using
from control.services import form_submissions
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import DecryptionError, KeyRing
from dataplane.errors import Conflict, EncryptionKeyMissing
from dataplane.standby.channel import Frame, MessageReader, MessageWriter
from dataplane.tasks.waiting import cancel_and_wait
from s3gateway.regions.relay_header import MAX_AGE_SECONDS
from s3gateway.settings import GatewaySettings

logger = logging.getLogger("anvil_site.region_calls.endpoint")

_MAX_FRAME_BYTES: Final = 64 << 20
_REMEMBERED: Final = timedelta(seconds=3 * MAX_AGE_SECONDS)
"""How long the ID of a call is kept. A call is accepted for `MAX_AGE_SECONDS` before and after its time."""
_HEADERS: Final = [(b"cache-control", b"no-store"), (b"x-accel-buffering", b"no")]


class RegionCallEndpoint:
    """The ASGI application for `anvil_site.region_calls.client.PATH`."""

    def __init__(self, settings: GatewaySettings, server_keys: tuple[str, dict[str, bytes]]) -> None:
        self._settings = settings
        self._envelope = Envelope(KeyRing(*server_keys))
        self._commands = CommandRunner()

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        reader = MessageReader(self._envelope, REQUEST, Request(scope, receive).stream())
        try:
            call, body = [frame async for frame in reader.frames(_MAX_FRAME_BYTES)]
        except DecryptionError, EncryptionKeyMissing, ClientDisconnect:
            await Response(status_code=403)(scope, receive, send)
            return
        assert isinstance(call, dict)
        assert isinstance(body, bytes)
        answering = asyncio.create_task(self._answer(call, body, reader.response_binding, send))
        leaving = asyncio.create_task(_disconnection(receive))
        try:
            await asyncio.wait([answering, leaving], return_when=asyncio.FIRST_COMPLETED)
        finally:
            await cancel_and_wait(answering, leaving)

    async def _answer(self, call: dict[str, Any], body: bytes, binding: bytes, send: Send) -> None:
        writer = MessageWriter(self._envelope, binding)

        async def write(frame: Frame) -> None:
            await send({"type": "http.response.body", "body": writer.write(frame), "more_body": True})

        await send({"type": "http.response.start", "status": 200, "headers": _HEADERS})
        await send({"type": "http.response.body", "body": writer.begin(), "more_body": True})
        try:
            with using(Source.ORIGINAL):
                if refusal := await self._refusal(call):
                    await write({"refusal": refusal, "may_have_run": False})
                elif "command" in call:
                    await self._commands.run(call["command"], call["options"], write)
                else:
                    from anvil_site.region_calls.views import run_view  # noqa: PLC0415 - few workers need the console

                    await run_view(call["view"], body, write)
        except ClientGone:
            return
        except Exception:
            logger.exception("A call of another region failed")
            await write({"refusal": "failed. The log of its node has the cause.", "may_have_run": True})
        await send({"type": "http.response.body", "body": writer.end()})

    async def _refusal(self, call: dict[str, Any]) -> str:
        """Return why the call is not carried out, as the rest of a sentence about this region, or ""."""
        settings = self._settings
        if call["region"] not in (settings.region, *settings.former_regions):
            return f"has the address of {settings.region!r}. Correct PUBLIC_API_ADDR there."
        if (skew := abs(time.time() - call["time"])) > MAX_AGE_SECONDS:
            return f"has a clock that differs by {skew:.0f} seconds, and {MAX_AGE_SECONDS} are allowed. Correct it."
        if settings.requires_tls and "view" in call and call["view"]["scheme"] != "https":
            return "requires TLS, and the request used plain HTTP. Use https://."
        if LINK.is_cut_off:
            return "is cut off from the global database, so its buckets cannot be managed. Try again later."
        try:
            return await in_thread(_admit, call["id"])
        except Conflict as error:
            return f"cannot use its database. {error}"
        except DatabaseError, InterfaceError:
            return "does not reach its databases. Try again later."


def _admit(call_id: str) -> str:
    get_deployment().regional.check_database()
    return "" if form_submissions.is_first_call(call_id, _REMEMBERED) else "has received this call before."


async def _disconnection(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
