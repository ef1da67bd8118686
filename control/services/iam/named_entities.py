"""Finds a tenant's users, groups, roles and managed policies by name, each with its tenant."""

from __future__ import annotations

from typing import Any, Final

from django.db.models import Model, QuerySet

from control.compiled_query import CompiledQuery
from control.models import App, IamGroup, IamPolicy, IamRole
from dataplane.access.policy.principals import ROOT_APP
from dataplane.errors import NoSuchResource


class NamedEntities[Row: Model]:
    def __init__(self, kind: str, rows: QuerySet[Row]) -> None:
        self._kind = kind
        self._rows: QuerySet[Any] = rows
        self._exact: CompiledQuery[int, str, Row] = CompiledQuery(
            lambda tenant_id, name: self.of_tenant(tenant_id).filter(name=name).order_by()
        )
        self._in_any_case: CompiledQuery[int, str, Row] = CompiledQuery(
            lambda tenant_id, name: self.of_tenant(tenant_id).filter(name__iexact=name).order_by("name")[:1]
        )

    def of_tenant(self, tenant_id: int) -> QuerySet[Any]:
        return self._rows.filter(tenant_id=tenant_id)

    def find_exact(self, tenant_id: int, name: str) -> Row | None:
        return self._exact.first(tenant_id, name)

    def get(self, tenant_id: int, name: str, *, exact: bool = False) -> Row:
        """Return the row with this name or else, unless `exact`, with it in another case. Raises `NoSuchResource`."""
        found = self.find_exact(tenant_id, name) or (None if exact else self._in_any_case.first(tenant_id, name))
        if found is None:
            raise NoSuchResource(self._kind, name)
        return found


APPS: Final = NamedEntities("user", App.objects.select_related("tenant"))
USERS: Final = NamedEntities("user", App.objects.select_related("tenant", "boundary").exclude(name=ROOT_APP))
"""All apps except the root user."""
GROUPS: Final = NamedEntities("group", IamGroup.objects.select_related("tenant"))
ROLES: Final = NamedEntities("role", IamRole.objects.select_related("tenant", "boundary"))
POLICIES: Final = NamedEntities("policy", IamPolicy.objects.select_related("tenant"))
