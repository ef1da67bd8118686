"""Authenticates REST requests by the header `Authorization: Token ...`."""

from __future__ import annotations

from rest_framework.authentication import TokenAuthentication
from rest_framework.exceptions import AuthenticationFailed
from rest_framework.request import Request

from control.models import AdminUser, RestToken, TokenScope
from control.services.accounts import rest_tokens
from dataplane.errors import InvalidToken


class RestTokenAuthentication(TokenAuthentication):
    def authenticate_credentials(self, key: str) -> tuple[AdminUser, RestToken]:
        try:
            token = rest_tokens.authenticate(key)
        except InvalidToken as error:
            raise AuthenticationFailed(f"Invalid token: {error.reason}.") from None
        return token.user, token


def caller_of(request: Request) -> tuple[AdminUser, RestToken | None]:
    """Return the user of an authenticated request, and its token unless it comes from a console session."""
    assert isinstance(request.user, AdminUser)
    return request.user, request.auth if isinstance(request.auth, RestToken) else None


def scope_of(request: Request) -> TokenScope | None:
    """Return what the request may do. Views must ask this, because the user's role ignores the token's scope."""
    return rest_tokens.effective_scope(*caller_of(request)) if request.user.is_authenticated else None
