"""Resolves a role session as a worker does, but without caches and within the test's transaction."""

from __future__ import annotations

from asgiref.sync import async_to_sync, sync_to_async

from control.directory.identities import load_console_user, load_external_source, role_principal
from control.directory.sessions import SessionResolver
from control.models import IamRole
from dataplane.access.sessions import SessionClaims, seal_claims
from dataplane.contracts.principals import Principal
from tests.support.console import KEY_RING


def is_accepted(claims: SessionClaims) -> bool:
    async def nothing(_key: str) -> None:
        return None

    def role(key: str) -> Principal:
        return role_principal(IamRole.objects.get(pk=key), accountless_tenant="")

    resolver = SessionResolver(
        KEY_RING,
        nothing,
        sync_to_async(role),
        sync_to_async(load_console_user),
        nothing,
        external=sync_to_async(load_external_source),
        administrator=nothing,
        capacity_bytes=2**20,
    )
    return async_to_sync(resolver.find)(claims.access_key, seal_claims(KEY_RING, claims)) is not None
