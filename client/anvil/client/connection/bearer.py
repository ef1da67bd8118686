"""Authorizes calls with a credential, a given token, or scoped tokens that are renewed automatically.

Tokens are not the default because they are limited to the app's grants, while policies may give the app further access.
"""

from __future__ import annotations

import asyncio
import math
import time
from collections.abc import Awaitable, Callable, Sequence
from typing import Final

from anvil.client import protocol as pb
from anvil.client.connection.config import ConnectionConfig
from anvil.client.errors import AnvilError
from anvil.s3.signature import native_signature


class CallMetadata(tuple[tuple[str, str], ...]):
    """The metadata (HTTP headers) of a gRPC call. Its `repr` hides the values from tracebacks and error reports."""

    __slots__ = ()

    def __repr__(self) -> str:
        return f"<{len(self)} pieces of metadata>"


_RENEWAL_FRACTION: Final = 0.8
"""The fraction of a token's lifetime after which the next call renews it."""
_FRESH_SECONDS: Final = 5.0
"""The token age below which a rejection is final.

An older token may lack a new permission or have an outdated signature.
"""
_SIGNATURE_SECONDS: Final = 60.0
"""The time for which calls share a signature, so that their headers stay the same."""

TokenIssuer = Callable[[Sequence[str]], Awaitable[pb.GetAccessTokenResponse]]


def proof_of_secret(access: ConnectionConfig, scopes: Sequence[str] | None = None) -> str:
    """Return the secret for a TLS connection, and otherwise a signature that does not reveal it."""
    if access.tls:
        return access.client_secret
    return native_signature(access.client_id, access.client_secret, int(time.time()), scopes)


class BearerAuth:
    """The source of authorization metadata for one event loop. With `scopes`, it obtains tokens from `issue`."""

    def __init__(self, access: ConnectionConfig, scopes: Sequence[str], issue: TokenIssuer) -> None:
        self._scopes = scopes
        self._issue = issue
        self._access = access
        self._value = access.token
        self._signed_at = -math.inf
        self._extra_headers = (("x-amz-security-token", access.session_token),) if access.session_token else ()
        self._issued = -math.inf
        self._expires = -math.inf if scopes else math.inf
        self._renewal_lock = asyncio.Lock()

    async def metadata(self) -> CallMetadata:
        if time.monotonic() >= self._expires:
            async with self._renewal_lock:
                if time.monotonic() >= self._expires:
                    await self._renew()
        elif not self._scopes and not self._access.token and abs(time.time() - self._signed_at) >= _SIGNATURE_SECONDS:
            # The monotonic clock would miss a suspension of the machine, after which the signature is too old.
            self._value, self._signed_at = f"{self._access.client_id}:{proof_of_secret(self._access)}", time.time()
        return CallMetadata([("authorization", f"Bearer {self._value}"), *self._extra_headers])

    def refused(self) -> bool:
        """Handle a rejected call, and return whether a retry would use a new token."""
        if not self._scopes or time.monotonic() - self._issued < _FRESH_SECONDS:
            return False
        self._expires = -math.inf
        return True

    async def _renew(self) -> None:
        try:
            reply = await self._issue(self._scopes)
        except AnvilError as error:
            error.safe_to_repeat = error.temporary  # The call that needed the token has not been sent.
            raise
        self._value = reply.access_token
        self._issued = time.monotonic()
        self._expires = self._issued + reply.expires_in * _RENEWAL_FRACTION
