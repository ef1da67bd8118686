"""Restricts tenant administrators to their own tenant's rows in the console.

Access is denied by default: a page must declare how its rows relate to a tenant. Pages that span several tenants are
never available to them.
"""

from __future__ import annotations

from typing import Any, Final

from django.contrib import admin
from django.contrib.admin import ModelAdmin
from django.db.models import ForeignKey, Model, Q, QuerySet
from django.db.models.constants import LOOKUP_SEP
from django.http import HttpRequest

from control.models import AdminUser, Role
from control.models.admin_user import TENANT_ROLES

_NO_TENANT: Final = 0
"""A sentinel ID that matches no tenant."""
_OPEN_VIEWS: Final = frozenset(("index", "control_objects", "control_access_check", "control_usage"))
"""The menu pages that are not model lists and that enforce tenant isolation themselves."""


def tenant_of(request: HttpRequest) -> int | None:
    """Return the ID of the tenant to which the user is restricted, or None for a deployment-wide user."""
    user = request.user
    if not isinstance(user, AdminUser) or user.role not in (*TENANT_ROLES, Role.ONBOARDER):
        return None
    return _NO_TENANT if user.is_member else user.tenant_id or _NO_TENANT  # A member administers nothing.


def is_super_admin(request: HttpRequest) -> bool:
    return isinstance(request.user, AdminUser) and request.user.role == Role.SUPER_ADMIN


def is_in_menu(request: HttpRequest, url_name: str) -> bool:
    """Return whether the page appears in the user's menu."""
    if tenant_of(request) is None or url_name in _OPEN_VIEWS:
        return True
    found = (
        model_admin
        for model_admin in admin.site._registry.values()
        if url_name == f"{_name(model_admin.model)}_changelist"
    )
    return any(model_admin.has_view_permission(request) for model_admin in found)


def _name(model: type[Model]) -> str:
    return f"{model._meta.app_label}_{model._meta.model_name}"


class TenantScopedAdmin(ModelAdmin):  # type: ignore[type-arg]
    """An admin that limits tenant administrators to their tenant. Other users have the permissions of their role."""

    tenant_paths: tuple[str, ...] = ()
    """The ORM lookup paths from a row to its tenant's ID. A row is visible if any of them matches."""
    editable_by_tenants = True
    shared_by_tenants = False
    """Whether every tenant may view all rows and select them in forms."""

    def get_queryset(self, request: HttpRequest) -> QuerySet[Any]:
        rows, tenant_id = super().get_queryset(request), tenant_of(request)
        return rows if tenant_id is None else rows.filter(self._tenant_filter(tenant_id))

    def has_view_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        tenant_id = tenant_of(request)
        return super().has_view_permission(request, obj) if tenant_id is None else self._can_view(tenant_id, obj)

    def has_add_permission(self, request: HttpRequest) -> bool:
        tenant_id = tenant_of(request)
        return super().has_add_permission(request) if tenant_id is None else self._can_change(tenant_id, None)

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        tenant_id = tenant_of(request)
        return super().has_change_permission(request, obj) if tenant_id is None else self._can_change(tenant_id, obj)

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        tenant_id = tenant_of(request)
        return super().has_delete_permission(request, obj) if tenant_id is None else self._can_change(tenant_id, obj)

    def has_module_permission(self, request: HttpRequest) -> bool:
        tenant_id = tenant_of(request)
        return super().has_module_permission(request) if tenant_id is None else self._can_view(tenant_id, None)

    def get_list_filter(self, request: HttpRequest) -> Any:
        """Return the list filters, omitting those that could show a tenant administrator other tenants' rows.

        Django takes filter choices from the whole table.
        """
        filters = super().get_list_filter(request)
        return filters if tenant_of(request) is None else [each for each in filters if self._is_safe_filter(each)]

    def get_field_queryset(self, db: str | None, db_field: Any, request: HttpRequest) -> QuerySet[Any] | None:
        """Limit the choices of a relation field to the rows that the user may see."""
        model = db_field.remote_field.model
        if (model_admin := self._admin_for(model)) is not None:
            return model_admin.get_queryset(request)
        rows: QuerySet[Any] = model._default_manager.all()
        return rows if tenant_of(request) is None else rows.none()

    def formfield_for_foreignkey(self, db_field: ForeignKey[Any, Any], request: HttpRequest, **options: Any) -> Any:
        """Return the form field. For tenant administrators, a sole choice such as their tenant is preselected."""
        field: Any = super().formfield_for_foreignkey(db_field, request, **options)
        if field is not None and tenant_of(request) is not None:
            offered = list(field.queryset[:2])
            field.initial = offered[0] if len(offered) == 1 else None
        return field

    def _admin_for(self, model: type[Model]) -> TenantScopedAdmin | None:
        model_admin = self.admin_site._registry.get(model)
        return model_admin if isinstance(model_admin, TenantScopedAdmin) else None

    def _is_safe_filter(self, name: Any) -> bool:
        if not isinstance(name, str) or LOOKUP_SEP in name:
            return False
        related = self.model._meta.get_field(name).related_model
        if not isinstance(related, type):
            return True
        model_admin = self._admin_for(related)
        return model_admin is not None and model_admin.shared_by_tenants

    def _tenant_filter(self, tenant_id: int) -> Q:
        if self.shared_by_tenants:
            return Q()
        found = Q(pk__in=())
        for path in self.tenant_paths:
            found |= Q(**{path: tenant_id})
        return found

    def _can_view(self, tenant_id: int, row: Model | None) -> bool:
        if row is None or row.pk is None:
            return self.shared_by_tenants or bool(self.tenant_paths)
        return bool(self.model._default_manager.filter(self._tenant_filter(tenant_id), pk=row.pk).exists())

    def _can_change(self, tenant_id: int, row: Model | None) -> bool:
        return self.editable_by_tenants and not self.shared_by_tenants and self._can_view(tenant_id, row)
