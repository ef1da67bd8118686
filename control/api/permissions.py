"""Permissions of the REST API, by role and token scope. It is for console users, while apps use S3 and gRPC."""

from __future__ import annotations

from typing import TYPE_CHECKING, ClassVar, Final

from rest_framework.permissions import SAFE_METHODS, BasePermission
from rest_framework.request import Request

from control.api.authentication import caller_of, scope_of
from control.models import Role, TokenScope
from control.services.accounts.rest_tokens import effective_scope

if TYPE_CHECKING:
    from rest_framework.views import APIView  # DRF's views import this module, so a runtime import would be circular.

_CONSOLE_ONLY: Final = "the roles TenantAdmin and Member are for the console only"
_ROLE_LIMITS: Final[dict[str, str]] = {
    Role.READ_ONLY_VIEWER: "your role ReadOnlyViewer is read-only, and cannot see logs",
    Role.ONBOARDER: "your role Onboarder can only create tenants, with POST /api/v1/onboarding/",
}


class ScopePermission(BasePermission):
    """Allows callers with one of `scopes`, and tells the others whether their role or their token is too narrow."""

    scopes: ClassVar[tuple[TokenScope, ...]]

    def has_permission(self, request: Request, view: APIView) -> bool:
        if scope_of(request) in self.scopes:
            return True
        if request.user.is_authenticated:
            self.message = f"Permission denied: {self._reason(request)}."
        return False

    def _reason(self, request: Request) -> str:
        user, token = caller_of(request)
        if token is not None and effective_scope(user) in self.scopes:
            return f"the token {token.name} has the scope {token.scope}. Use one with the scope {self.scopes[0]}"
        return f"{_ROLE_LIMITS.get(user.role, _CONSOLE_ONLY)}. Ask a SuperAdmin"


class MayRead(ScopePermission):
    """Allows only deployment-wide readers, because responses cover all tenants."""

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
