"""Lists the policies that apply to an app or role, with readable labels for their sources.

The SQL expressions refer to the app's or role's row as `owner`, so that the directory can load everything about a
principal in one statement. `read_sources` decodes their values.
"""

from __future__ import annotations

from typing import Final, NamedTuple

from django.db import connection

from control.models import App, IamRole
from control.services.iam.aws_policies import AWS_POLICIES

_SOURCES: Final = "(SELECT json_agg(ARRAY[name, text] ORDER BY rank, name) FROM ({}) AS source (rank, name, text))"
_INLINE: Final = "SELECT 0, 'inline policy ' || name, text FROM control_iaminlinepolicy WHERE {} = owner.id"
_GROUP_INLINE: Final = """
    SELECT 0, 'inline policy ' || name || ' of the group ' || (SELECT name FROM control_iamgroup WHERE id = group_id),
        text
    FROM control_iaminlinepolicy
    WHERE group_id = ANY (ARRAY(SELECT group_id FROM control_iamgroupmember WHERE app_id = owner.id))
"""
_MANAGED: Final = """
    SELECT CASE WHEN tenant_id IS NULL THEN 2 ELSE 1 END,
        CASE WHEN tenant_id IS NULL THEN name ELSE 'policy ' || name END,
        (SELECT text FROM control_iampolicyversion WHERE policy_id = policy.id AND number = policy.default_version)
    FROM control_iampolicy AS policy WHERE id = ANY (ARRAY({}))
"""
_ATTACHED_TO_APP: Final = """
    SELECT policy_id FROM control_iamapppolicy WHERE app_id = owner.id
    UNION ALL
    SELECT policy_id FROM control_iamgrouppolicy
    WHERE group_id = ANY (ARRAY(SELECT group_id FROM control_iamgroupmember WHERE app_id = owner.id))
"""
_ATTACHED_TO_ROLE: Final = "SELECT policy_id FROM control_iamrolepolicy WHERE role_id = owner.id"

APP_POLICIES_SQL: Final = _SOURCES.format(
    f"{_INLINE.format('app_id')} UNION ALL {_GROUP_INLINE} UNION ALL {_MANAGED.format(_ATTACHED_TO_APP)}"
)
ROLE_POLICIES_SQL: Final = _SOURCES.format(
    f"{_INLINE.format('role_id')} UNION ALL {_MANAGED.format(_ATTACHED_TO_ROLE)}"
)
BOUNDARY_SQL: Final = _SOURCES.format(_MANAGED.format("SELECT owner.boundary_id"))


class PolicySource(NamedTuple):
    name: str
    text: str


def policies_of(owner: App | IamRole) -> list[PolicySource]:
    """Return all policies that apply to the owner, including those of its groups."""
    policies = APP_POLICIES_SQL if isinstance(owner, App) else ROLE_POLICIES_SQL
    with connection.cursor() as cursor:
        cursor.execute(f"SELECT {policies} FROM (VALUES (%s)) AS owner (id)", [owner.pk])  # noqa: S608 - a constant
        return read_sources(cursor.fetchone()[0])


def read_sources(pairs: list[tuple[str, str | None]] | None) -> list[PolicySource]:
    """Decode the value of one of the SQL expressions. An AWS managed policy has a built-in text instead of a row."""
    return [
        PolicySource(f"policy {name} of AWS", AWS_POLICIES[name]) if text is None else PolicySource(name, text)
        for name, text in pairs or ()
    ]
