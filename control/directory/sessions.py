"""Resolves session tokens to temporary credentials, based on the role or credential that they derive from.

An instance belongs to one event loop. A resolved credential is cached until its parent principal changes.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Sequence
from typing import NamedTuple

from dataplane.access.policy.region_names import loses_region
from dataplane.access.sessions import SessionClaims, open_claims, session_credential
from dataplane.contracts.identity import PrincipalKind, SessionSource
from dataplane.contracts.principals import Credential, Principal
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidToken
from dataplane.runtime.sized_cache import SizedCache


class _CachedSession(NamedTuple):
    claims: SessionClaims
    parent: Principal
    credential: Credential


class SessionResolver:
    def __init__(
        self,
        key_ring: KeyRing,
        credential: Callable[[str], Awaitable[Credential | None]],
        role: Callable[[str], Awaitable[Principal | None]],
        console_user: Callable[[str], Awaitable[str | None]],
        app: Callable[[str], Awaitable[Principal | None]],
        *,
        external: Callable[[str], Awaitable[str | None]],
        administrator: Callable[[str], Awaitable[Principal | None]],
        capacity_bytes: int,
        region_names: Sequence[str] = (),
    ) -> None:
        """Create the resolver.

        The callables are cached lookups: `credential` by access key, `role` and `app` by ID, `administrator` by the
        tenant's ID, and `console_user` and `external` by the keys that `load_console_user` and
        `load_external_source` take. `region_names` are all that the node's region has had, ending with the present one.
        """
        self._region_names = region_names
        self._external = external
        self._administrator = administrator
        self._console_user = console_user
        self._key_ring = key_ring
        self._credential = credential
        self._role = role
        self._app = app
        self._cache: SizedCache[_CachedSession] = SizedCache(capacity_bytes)

    async def find(self, access_key: str, token: str) -> Credential | None:
        """Return the credential for a session token, or None if its parent, source or console user has lost access.

        Raises `InvalidToken`.
        """
        cached = self._cache.get(token)
        claims = open_claims(self._key_ring, token) if cached is None else cached.claims
        if claims.access_key != access_key:
            raise InvalidToken("it belongs to another access key")
        if cached is None:
            self._refuse_outdated_policies(claims)
        parent = await self._parent_principal(claims)
        if parent is None:
            return None
        if cached is None or cached.parent is not parent:
            cached = _CachedSession(claims, parent, session_credential(claims, parent))
            self._cache.put(token, cached)
        return cached.credential

    async def has_access(self, source: SessionSource) -> bool:
        """Return whether the app or person that obtained a session still has access, regardless of the key."""
        if source.app_id:
            return await self._app(str(source.app_id)) is not None
        if not source.person:
            return True
        suffix = "/narrow" if source.has_narrow_trust else ""
        return await self._external(f"{source.provider_id}/{source.person}{suffix}") is not None

    def _refuse_outdated_policies(self, claims: SessionClaims) -> None:
        """A token's policies cannot be checked when the region is renamed, and a Deny in them could cease to apply."""
        names = self._region_names
        if len(names) > 1 and any(loses_region(text, names[:-1], names[-1]) for text in claims.policies or ()):
            raise InvalidToken(f"its policy names this region by a former name, and not as {names[-1]!r}")

    async def _is_valid(self, source: SessionSource) -> bool:
        if not source.access_key:
            return await self.has_access(source)
        key = await self._credential(source.access_key)
        expected = source.credential_id, source.secret_version
        return key is not None and (key.principal.credential_id, key.principal.secret_version) == expected

    async def _parent_principal(self, claims: SessionClaims) -> Principal | None:
        if not await self._is_valid(claims.session.source):
            return None
        version = claims.session.source.administrator_secret_version
        if claims.console_user and await self._console_user(f"{claims.console_user}/{version}") is None:
            return None
        if claims.tenant_id:
            return await self._administrator(str(claims.tenant_id))
        if claims.app_id:
            return await self._app(str(claims.app_id))
        if claims.kind is PrincipalKind.ROLE:
            return await self._role(claims.behind)
        credential = await self._credential(claims.behind)
        if credential is None or claims.credential_id not in (0, credential.principal.credential_id):
            return None
        return credential.principal
