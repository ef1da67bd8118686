"""Finds the access entries that apply to an app: its own, and those of the provider groups of its member."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any, Final, NamedTuple

from django.db import connection

from control.models import AccessLevel, App, Role
from control.sign_in_config import LDAP_ISSUER
from dataplane.access import actions
from dataplane.contracts.principals import Grant

ENTRIES_SQL: Final = f"""(
    SELECT json_agg(json_build_array(ldap_groups, entries)) FROM (
        SELECT NULL::jsonb, json_agg(ARRAY[bucket.name, folder, level, provider_group] ORDER BY entry.id)
        FROM control_bucketaccess AS entry JOIN control_bucket AS bucket ON bucket.id = entry.bucket_id
        WHERE entry.app_id = owner.id AND bucket.tenant_id = owner.tenant_id
        UNION ALL
        SELECT CASE WHEN issuer = '{LDAP_ISSUER}' THEN provider_groups END, (
            SELECT json_agg(ARRAY[bucket.name, folder, level, provider_group] ORDER BY entry.id)
            FROM control_bucketaccess AS entry JOIN control_bucket AS bucket ON bucket.id = entry.bucket_id
            WHERE bucket.tenant_id = owner.tenant_id AND provider_group <> ''
                AND (issuer = '{LDAP_ISSUER}' OR provider_groups ? provider_group)
        )
        FROM control_adminuser
        WHERE app_id = owner.id AND role = '{Role.MEMBER.value}' AND is_active AND provider_groups -> 0 IS NOT NULL
    ) AS source (ldap_groups, entries)
)"""  # noqa: S608 - constants
"""An expression that refers to the app's row as `owner`. `read_entries` decodes its value."""


class AppEntry(NamedTuple):
    bucket: str
    folder: str
    level: str
    provider_group: str

    def grants(self) -> Iterator[Grant]:
        objects = f"{self.bucket}/{self.folder}*"
        yield Grant(actions.OBJECT_LIST, objects) if self.folder else Grant(actions.BUCKET_LIST, self.bucket)
        yield Grant(actions.OBJECT_READ, objects)
        if self.level == AccessLevel.READ_WRITE:
            yield Grant(actions.OBJECT_WRITE, objects)
            yield Grant(actions.OBJECT_DELETE, objects)


def entries_of(app: App) -> list[AppEntry]:
    query = f"SELECT {ENTRIES_SQL} FROM (VALUES (%s, %s)) AS owner (id, tenant_id)"  # noqa: S608 - a constant
    with connection.cursor() as cursor:
        cursor.execute(query, [app.pk, app.tenant_id])
        return list(read_entries(cursor.fetchone()[0]))


def read_entries(sources: list[Any]) -> Iterator[AppEntry]:
    """Decode the value of `ENTRIES_SQL`.

    LDAP group names are case-insensitive. They are compared here, because PostgreSQL's lower() depends on the locale.
    """
    for ldap_groups, rows in sources:
        lowercase = {group.lower() for group in ldap_groups or ()}
        for entry in map(AppEntry._make, rows or ()):
            if ldap_groups is None or entry.provider_group.lower() in lowercase:
                yield entry
