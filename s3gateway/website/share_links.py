"""Tells a person in plain words why a link that the console has signed does not work."""

from __future__ import annotations

from typing import Final

from s3gateway.cors import SIGNED_ORIGIN
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request

_EXPIRED: Final = "This link has expired."
_REASONS: Final = {
    "ExpiredToken": _EXPIRED,
    "NoSuchKey": "The shared file has been deleted or moved.",
    "NoSuchVersion": "The shared file has been deleted.",
}


def refusal_text(request: S3Request, error: S3Error, request_id: str) -> bytes | None:
    """Return the text for a browser that has opened such a link, or None for all other requests and for outages."""
    is_opened_link = SIGNED_ORIGIN in request.raw_query and "text/html" in (request.header(b"accept") or "")
    if not is_opened_link or request.method != "GET" or error.status not in (400, 403, 404):
        return None
    reason = _EXPIRED if "Expires" in error.fields else _REASONS.get(error.code, "This link does not work.")
    details = f"{error.code}: {error.message}\nRequest ID: {request_id}"
    return f"{reason} Ask the sender for a new link.\n\n{details}\n".encode("utf-8", "replace")
