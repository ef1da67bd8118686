"""Keeps uploaded pages from scripting a console that a proxy serves below a path of the S3 host."""

from __future__ import annotations

from typing import Final

from django.conf import settings
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from s3gateway.regions.forwarded_requests import PATH_PREFIX

_SANDBOX: Final = (b"content-security-policy", b"sandbox allow-scripts allow-forms allow-popups allow-downloads")
"""Without `allow-same-origin`, a page gets an origin of its own, and so cannot use the console's session."""
_NOSNIFF: Final = (b"x-content-type-options", b"nosniff")
_PDF: Final = (b"content-type", b"application/pdf")
"""Browsers do not display a sandboxed PDF, and do not run its scripts in the page."""


def isolate_from_console(gateway: ASGIApp, bucket_suffixes: tuple[bytes, ...]) -> ASGIApp:
    """Return the gateway, which sandboxes its responses if the console is below a path.

    Buckets with host names of their own, such as websites, are not affected. Other hosts are, because a proxy may have
    replaced the console's host name.
    """
    if not settings.FORCE_SCRIPT_NAME:
        return gateway
    console_hosts = {_host_name(origin.rpartition("/")[2].encode()) for origin in settings.CSRF_TRUSTED_ORIGINS}

    async def application(scope: Scope, receive: Receive, send: Send) -> None:
        async def send_sandboxed(message: Message) -> None:
            if message["type"] == "http.response.start":
                headers = message["headers"]
                message["headers"] = [*headers, _NOSNIFF] if _PDF in headers else [*headers, _NOSNIFF, _SANDBOX]
            await send(message)

        host = _host_name(next((value for name, value in scope["headers"] if name == b"host"), b""))
        is_separate = host.endswith(bucket_suffixes) and host not in console_hosts
        is_forwarded = scope["raw_path"].startswith(PATH_PREFIX)  # The region that the browser has called decides.
        await gateway(scope, receive, send if is_separate or is_forwarded else send_sandboxed)

    return application


def _host_name(host: bytes) -> bytes:
    """Remove the port, as a proxy may have done."""
    return host.lower().partition(b":")[0]
