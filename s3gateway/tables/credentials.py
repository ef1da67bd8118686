"""Tells clients how to reach a table's files, and vends temporary credentials that reach nothing else."""

from __future__ import annotations

import secrets
from dataclasses import replace
from typing import Final
from urllib.parse import quote

from dataplane.access import table_rights
from dataplane.access.sessions import SessionClaims, open_claims, seal_claims, source_of
from dataplane.contracts.identity import Session
from dataplane.errors import AccessDenied
from dataplane.tables.documents import Document
from dataplane.tables.names import location_of
from dataplane.tables.rows import TableRecord
from s3gateway.http.client_address import client_scheme
from s3gateway.tables.call import CatalogCall

LIFETIME_SECONDS: Final = 3600


def endpoint_config(call: CatalogCall) -> dict[str, str]:
    """Return the settings for the S3 endpoint, under the address by which the client reached the catalog."""
    region = call.warehouse.files.bucket.region
    endpoint = f"{client_scheme(call.request)}://{call.request.header(b'host')}"
    return {"s3.endpoint": endpoint, "s3.path-style-access": "true", "s3.region": region, "client.region": region}


async def storage_fields(call: CatalogCall, table: TableRecord, *, staged: bool = False) -> Document:
    """Return the fields of a table response that configure storage, with credentials if the client asks for them."""
    if "vended-credentials" not in (call.request.header(b"x-iceberg-access-delegation") or ""):
        return {"config": endpoint_config(call)}
    credential = await vend(call, table, staged=staged)
    return {"config": credential["config"], "storage-credentials": [credential]}


async def vend(call: CatalogCall, table: TableRecord, *, staged: bool = False) -> Document:
    """Return a storage credential that has the caller's own rights, limited to the table's folder."""
    warehouse, parent = call.warehouse, _parent_claims(call)
    writable = staged or await _may_write(call, table)
    expires = min(parent.session.expires_epoch_seconds, int(call.now_seconds) + LIFETIME_SECONDS)
    claims = replace(
        parent,
        access_key=warehouse.catalog.new_access_key(),
        secret_key=secrets.token_hex(20),
        session=replace(parent.session, expires_epoch_seconds=expires),
        policies=table_rights.confine_to_table(parent.policies, warehouse.name, table.prefix, writable=writable),
    )
    config = {
        **endpoint_config(call),
        "s3.access-key-id": claims.access_key,
        "s3.secret-access-key": claims.secret_key,
        "s3.session-token": seal_claims(warehouse.catalog.key_ring, claims),
        "s3.session-token-expires-at-ms": str(expires * 1000),
    }
    if not staged:
        path = f"v1/{warehouse.name}/namespaces/{table.name.namespace}/tables/{table.name.name}/credentials"
        config["client.refresh-credentials-endpoint"] = quote(path)
    return {"prefix": location_of(warehouse.name, table.prefix), "config": config}


def _parent_claims(call: CatalogCall) -> SessionClaims:
    """Return the claims of the caller's session, or those of an unlimited session of the caller's access key."""
    principal, now = call.principal, int(call.now_seconds)
    if principal.session is not None:
        return open_claims(call.warehouse.catalog.key_ring, call.request.security_token)
    session = Session("", now, now + LIFETIME_SECONDS, source=source_of(principal))
    return SessionClaims("", "", principal.kind, principal.access_key, session, credential_id=principal.credential_id)


async def _may_write(call: CatalogCall, table: TableRecord) -> bool:
    try:
        await call.warehouse.access.require(table_rights.WRITE, table.name, table.metadata_key)
    except AccessDenied:
        return False
    return True
