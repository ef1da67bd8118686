"""Resolves session tokens to temporary credentials, based on the role or credential that they derive from.

An instance belongs to one event loop. A resolved credential is cached until its parent principal changes.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable

from dataplane.access.sessions import SessionClaims, open_claims, session_credential
from dataplane.contracts.identity import PrincipalKind
from dataplane.contracts.values import Credential, Principal
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidToken

CAPACITY = 4_096
"""The maximum number of sessions cached per process, which takes at most about 20 MB."""


class _Kept:
    __slots__ = ("behind", "claims", "credential")

    def __init__(self, claims: SessionClaims) -> None:
        self.claims = claims
        self.behind: Principal | None = None
        self.credential: Credential | None = None


class Sessions:
    def __init__(
        self,
        key_ring: KeyRing,
        credential: Callable[[str], Awaitable[Credential | None]],
        role: Callable[[str], Awaitable[Principal | None]],
        console_user: Callable[[str], Awaitable[str | None]],
    ) -> None:
        """Create the resolver.

        `credential`, `role` and `console_user` are cached lookups by access key, ID and stamp.
        """
        self._console_user = console_user
        self._key_ring = key_ring
        self._credential = credential
        self._role = role
        self._kept: dict[str, _Kept] = {}

    async def find(self, access_key: str, token: str) -> Credential | None:
        """Return the credential for a session token, or None if its role, parent credential or console user is gone.

        Raises `InvalidToken`.
        """
        kept = self._kept.get(token)
        if kept is None:
            kept = _Kept(open_claims(self._key_ring, token))
            if len(self._kept) >= CAPACITY:
                self._kept.clear()
            self._kept[token] = kept
        claims = kept.claims
        if claims.access_key != access_key:
            raise InvalidToken("it belongs to another access key")
        behind = await self._behind(claims)
        if behind is None:
            return None
        if kept.behind is not behind or kept.credential is None:
            kept.behind, kept.credential = behind, session_credential(claims, behind)
        return kept.credential

    async def _behind(self, claims: SessionClaims) -> Principal | None:
        if claims.console_user and await self._console_user(claims.console_user) is None:
            return None
        if claims.kind is PrincipalKind.ROLE:
            return await self._role(claims.behind)
        credential = await self._credential(claims.behind)
        return None if credential is None else credential.principal
