"""Finds restored grants that may now apply to a different tenant.

ACLs and policies refer to tenants by name. Since the backup, a name may have been reused or become available.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime

from anvil_durability.backup.bucket.objects import VERSIONS
from anvil_durability.backup.bucket.rows import TENANT, SavedBucket
from anvil_durability.backup.rows.saved_tables import SavedTables
from anvil_durability.backup.rows.snapshot import Connection
from control.models import Bucket, Tenant
from dataplane.access.acl import read_acl
from dataplane.access.policy.parse import parse_policy
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import MalformedPolicy


def stale_grant_warnings(connection: Connection, tables: SavedTables, saved: SavedBucket, bucket_id: int) -> list[str]:
    """Return a warning for each tenant name in restored grants that no longer identifies the original tenant."""
    present = dict(Tenant.objects.values_list("name", "created_at"))
    changed = {
        row["name"]
        for row in tables.rows(TENANT)
        if present.get(row["name"] or "") != datetime.fromisoformat(row["created_at"] or "")
    } - {saved.tenant["name"]}
    if not changed:
        return []
    uses = {(name, "ACLs or owners of restored objects") for name in _object_grantees(connection)}
    if saved.is_same_as(Bucket.objects.get(pk=bucket_id)):
        uses |= {(name, "the saved bucket ACL") for name in _acl_grantees(saved.document(DocumentKind.ACL))}
        uses |= {(name, "the saved bucket policy") for name in _policy_grantees(saved)}
    return [
        f"Check {where}: {name!r} is named there, and the tenant that had this name is not in this cluster. Any tenant "
        "with the name gets that access."
        for name, where in sorted(uses)
        if name in changed
    ]


def _object_grantees(connection: Connection) -> Iterator[str]:
    for acl, owner in connection.cursor().stream(f"SELECT DISTINCT acl, owner FROM {VERSIONS}"):
        yield from (*_acl_grantees(acl), owner or "")
    connection.rollback()


def _acl_grantees(text: str | None) -> list[str]:
    return [grant.grantee for grant in read_acl(text or "", "")]


def _policy_grantees(saved: SavedBucket) -> Iterator[str]:
    if (text := saved.document(DocumentKind.POLICY)) is None:
        return
    with suppress(MalformedPolicy):  # Such a policy denies everything.
        for statement in parse_policy(text, saved.row["name"] or "", accountless=True).statements:
            yield from statement.principals.tenants
            yield from (name.partition(":")[0] for name in statement.principals.named)
