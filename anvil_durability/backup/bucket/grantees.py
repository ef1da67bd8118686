"""Keeps restored policies and ACLs from giving access to a tenant, app or role that only has the name of the original.

Since the backup, a name may have been reused or become available. Holders are recognized by their creation times.
"""

# ruff: noqa: S608 - names of tables are ours

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import datetime
from typing import Final

from anvil_durability.backup.bucket.objects import VERSIONS, BucketRestoreReport
from anvil_durability.backup.bucket.rows import TENANT, SavedBucket
from anvil_durability.backup.rows.saved_tables import Row, SavedTables
from anvil_durability.backup.rows.snapshot import Connection
from control.models import App, IamRole, Tenant
from control.services.names.stored_policies import rewriter_for
from dataplane.access.acl import read_acl, without_grantees
from dataplane.access.policy.former_names import HeldName, NameKind
from dataplane.access.policy.principals import ROOT_APP
from dataplane.contracts.buckets import DocumentKind

APP: Final = "control_app"
ROLE: Final = "control_iamrole"

_Holder = tuple[HeldName, datetime]


def changed_names(tables: SavedTables, saved: SavedBucket) -> frozenset[HeldName]:
    """Return the names whose holder differs between the backup and this deployment, except the bucket's owner."""
    names = {name for name, _ in set(_saved_holders(tables)) ^ set(_present_holders())}
    roots = {name for name in names if name.kind is NameKind.APP and name.name == ROOT_APP}
    return frozenset(names - roots - {HeldName.of_tenant(saved.tenant["name"] or "")})


def without_former_holders(
    saved: SavedBucket, changed: frozenset[HeldName], report: Callable[[str], None]
) -> SavedBucket:
    """Return the bucket with a policy and an ACL that give nothing to the changed names."""
    owner = saved.tenant["name"] or ""
    acls = (each["text"] or "" for each in saved.documents if each["kind"] == DocumentKind.ACL)
    grantees = {grant.grantee for text in acls for grant in read_acl(text, owner)}

    def rewritten(document: Row) -> Row:
        text = before = document["text"] or ""
        if document["kind"] == DocumentKind.POLICY:
            text = rewriter_for(changed).rewrite(before, owner, grantees).text
        elif document["kind"] == DocumentKind.ACL:
            text = without_grantees(before, _tenants(changed), owner)
        if text != before:
            report(
                f"The bucket's {document['kind']} no longer gives access to callers that are gone or were created "
                "separately. To give it to the present holders of their names, put it again."
            )
        return {**document, "text": text}

    return replace(saved, documents=[rewritten(document) for document in saved.documents])


def remove_former_tenants(connection: Connection, changed: frozenset[HeldName], report: BucketRestoreReport) -> None:
    """Remove the changed tenants from the ACLs of the versions to restore, and give their versions to the bucket."""
    tenants = _tenants(changed)
    query = f"""
        UPDATE {VERSIONS} SET owner = CASE WHEN owner <> ALL (%(names)s) THEN owner END, acl = (
            SELECT string_agg(item, ',') FROM string_to_table(acl, ',') item
            WHERE split_part(item, ' ', 2) <> ALL (%(names)s)
        )
        WHERE owner = ANY (%(names)s) OR regexp_split_to_array(acl, '(^|,)[A-Z_]+ ') && %(names)s::text[]
        RETURNING key, version_id
        """
    if tenants:
        for key, version_id in connection.cursor().stream(query, {"names": list(tenants)}):
            report.record_acl_change(key, version_id, "the rights of a tenant that is gone or was created separately")
        connection.commit()


def _tenants(names: frozenset[HeldName]) -> set[str]:
    return {name.name for name in names if name.kind is NameKind.TENANT}


def _saved_holders(tables: SavedTables) -> Iterator[_Holder]:
    tenants = {}
    for row in tables.rows(TENANT):
        tenants[row["id"]] = name = row["name"] or ""
        yield HeldName.of_tenant(name), datetime.fromisoformat(row["created_at"] or "")
    for kind, table in ((NameKind.APP, APP), (NameKind.ROLE, ROLE)):
        for row in tables.rows(table):
            created = datetime.fromisoformat(row["created_at"] or "")
            yield HeldName(kind, tenants[row["tenant_id"]], row["name"] or ""), created


def _present_holders() -> Iterator[_Holder]:
    for name, created in Tenant.objects.values_list("name", "created_at"):
        yield HeldName.of_tenant(name), created
    for kind, rows in ((NameKind.APP, App.objects), (NameKind.ROLE, IamRole.objects)):
        for tenant, name, created in rows.values_list("tenant__name", "name", "created_at"):
            yield HeldName(kind, tenant, name), created
