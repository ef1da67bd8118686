"""Creates and verifies the page tokens of searches. A token is signed, and valid only for the same caller and query."""

from __future__ import annotations

import base64
import hmac
import json
from typing import Any, Final

from dataplane.errors import InvalidArgument
from dataplane.runtime.url_safe_base64 import decode_url_safe

_VERSION: Final = b"1"
_SIGNATURE_BYTES: Final = 16
_MAX_CHARACTERS: Final = 4_096
"""The maximum length of a token. A key of 1,024 bytes yields about 1,400 characters."""


class PageTokens:
    """Signs and verifies page tokens. `secret` must be the same on all nodes of the region."""

    def __init__(self, secret: str) -> None:
        self._key = hmac.digest(secret.encode(), b"anvil search token", "sha256")

    def write(self, start: str, bound_to: Any) -> str:
        """Return a token for the position `start`. `bound_to` is a JSON value that identifies the caller and query."""
        body = _VERSION + start.encode()
        return base64.urlsafe_b64encode(self._signature(body, bound_to) + body).decode().rstrip("=")

    def read(self, token: str, bound_to: Any) -> str:
        """Return a token's position. Raises `InvalidArgument` unless `write` created it with the same `bound_to`."""
        try:
            if len(token) > _MAX_CHARACTERS:
                raise ValueError
            raw = decode_url_safe(token)
            signature, body = raw[:_SIGNATURE_BYTES], raw[_SIGNATURE_BYTES:]
            if not hmac.compare_digest(signature, self._signature(body, bound_to)):
                raise ValueError
            return body[len(_VERSION) :].decode()
        except ValueError:
            reason = "it is not of this search; repeat the whole query with it, or begin without a token"
            raise InvalidArgument("token", token[:64], reason) from None

    def _signature(self, body: bytes, bound_to: Any) -> bytes:
        text = json.dumps(bound_to, sort_keys=True, separators=(",", ":"))
        return hmac.digest(self._key, hmac.digest(self._key, text.encode(), "sha256") + body, "sha256")[
            :_SIGNATURE_BYTES
        ]
