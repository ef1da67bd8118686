"""Permissions of the REST API, by role and token scope. It is for console users, while apps use S3 and gRPC.

Tenant admins are denied by default. A view admits them by listing its actions, or its methods such as `get`, in
`tenant_actions`, and must then keep to `tenant_of(request)`.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, ClassVar, Final

from rest_framework.permissions import SAFE_METHODS, BasePermission
from rest_framework.request import Request

from control.api.authentication import caller_of, scope_of
from control.models import AdminUser, Role, Tenant, TokenScope
from control.services.accounts.rest_tokens import effective_scope

if TYPE_CHECKING:
    from rest_framework.views import APIView  # DRF's views import this module, so a runtime import would be circular.

_ROLE_LIMITS: Final[dict[str, str]] = {
    Role.READ_ONLY_VIEWER: "your role ReadOnlyViewer is read-only, and cannot see logs",
    Role.ONBOARDER: "your role Onboarder can only create tenants, with POST /api/v1/onboarding/",
    Role.TENANT_ADMIN: "your role TenantAdmin covers only your tenant's buckets, apps, keys, permissions and usage",
    Role.MEMBER: "your role Member is for the console only",
}


def tenant_of(request: Request) -> Tenant | None:
    """Return the tenant to which the caller is confined, or None for a caller whose role covers all tenants."""
    return request.user.tenant if isinstance(request.user, AdminUser) else None


def _is_within_role(request: Request, view: APIView) -> bool:
    action = getattr(view, "action", None) or str(request.method).lower().replace("head", "get")
    return tenant_of(request) is None or action in getattr(view, "tenant_actions", ())


class ScopePermission(BasePermission):
    """Allows callers with one of `scopes`, and tells the others whether their role or their token is too narrow."""

    scopes: ClassVar[tuple[TokenScope, ...]]

    def has_permission(self, request: Request, view: APIView) -> bool:
        if scope_of(request) in self.scopes and _is_within_role(request, view):
            return True
        if request.user.is_authenticated:
            self.message = f"Permission denied: {self._reason(request, view)}."
        return False

    def _reason(self, request: Request, view: APIView) -> str:
        user, token = caller_of(request)
        if token is not None and effective_scope(user) in self.scopes and _is_within_role(request, view):
            if token.tenant_id != user.tenant_id:
                return f"the token {token.name} was not created for your present role and tenant. Create a new one"
            return f"the token {token.name} has the scope {token.scope}. Use one with the scope {self.scopes[0]}"
        return f"{_ROLE_LIMITS[user.role]}. Ask a SuperAdmin"


class MayRead(ScopePermission):
    scopes = (TokenScope.READ, TokenScope.ADMIN)


class MayAdminister(ScopePermission):
    scopes = (TokenScope.ADMIN,)


class MayOnboard(ScopePermission):
    scopes = (TokenScope.ONBOARD, TokenScope.ADMIN)


class HasAnyScope(ScopePermission):
    scopes = tuple(TokenScope)


class MayReadOrAdminister(BasePermission):
    """The default permission, which depends on whether the request's method changes anything."""

    def has_permission(self, request: Request, view: APIView) -> bool:
        needed = MayRead() if request.method in SAFE_METHODS else MayAdminister()
        is_allowed = needed.has_permission(request, view)
        self.message = getattr(needed, "message", None)
        return is_allowed
