"""Role-based permissions for the REST API. It is for console users, while apps use S3 and gRPC."""

from __future__ import annotations

from typing import TYPE_CHECKING

from rest_framework.permissions import SAFE_METHODS, BasePermission
from rest_framework.request import Request

from control.models import Role

if TYPE_CHECKING:
    from rest_framework.views import APIView  # DRF's views import this module, so a runtime import would be circular.


class HasDeploymentRole(BasePermission):
    """Allows only deployment-wide roles, because responses cover all tenants. Other roles use the console."""

    message = "Permission denied: the roles TenantAdmin and Member are for the console only. Ask a SuperAdmin."

    def has_permission(self, request: Request, view: APIView) -> bool:
        if not request.user.is_authenticated:
            return False
        return request.user.role in (Role.SUPER_ADMIN.value, Role.READ_ONLY_VIEWER.value)


class RolePermission(BasePermission):
    """Allows super admins to do everything, and read-only viewers to read."""

    message = "Permission denied: your role ReadOnlyViewer is read-only. Ask a SuperAdmin."

    def has_permission(self, request: Request, view: APIView) -> bool:
        if not request.user.is_authenticated:
            return False
        role = request.user.role
        return role == Role.SUPER_ADMIN or (role == Role.READ_ONLY_VIEWER and request.method in SAFE_METHODS)
