"""The page on which users create and revoke their REST tokens. A super admin sees those of all users."""

from __future__ import annotations

from http import HTTPStatus
from typing import Any, Final

from django.contrib import admin, messages
from django.core.exceptions import BadRequest, PermissionDenied
from django.core.paginator import Paginator
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import path

from control.admin.base import origin_of
from control.admin.confirmation import Confirmation, confirmation_page, is_confirmed
from control.admin.form_errors import error_text
from control.models import AdminUser, TokenScope
from control.services.accounts import rest_tokens
from dataplane.errors import DomainError

TOKENS_PER_PAGE: Final = 50
DAYS: Final = ("1", "7", "30", "90", "365")
_DAY_SECONDS: Final = 86400


def rest_tokens_page(request: HttpRequest) -> HttpResponse:
    """A new token appears only in the response to the POST that created it."""
    user = request.user
    if not isinstance(user, AdminUser) or user.is_member:
        raise PermissionDenied
    if "revoke" in request.POST:
        return _revoke(request, user)
    context: dict[str, Any] = {"values": {"days": str(rest_tokens.DEFAULT_SECONDS // _DAY_SECONDS)}}
    if request.method == "POST":
        try:
            issued = _create(request, user)
            context["issued"] = [("rest-token", f"Token {issued.token.name}", issued.secret)]
        except DomainError as error:
            context = {"error": error_text(error), "values": request.POST}
    tokens = rest_tokens.managed_by(user).order_by("-is_named", "-id")
    context |= {
        **admin.site.each_context(request),
        "title": "REST tokens",
        "scopes": rest_tokens.available_scopes(user),
        "lifetimes": DAYS,
        "tokens": Paginator(tokens, TOKENS_PER_PAGE).get_page(request.GET.get("page")),
    }
    status = HTTPStatus.BAD_REQUEST if "error" in context else HTTPStatus.OK
    return TemplateResponse(request, "control/admin/rest_tokens.html", context, status=status)


def _create(request: HttpRequest, user: AdminUser) -> rest_tokens.IssuedToken:
    scope, days = request.POST.get("scope"), request.POST.get("days", "")
    if scope not in TokenScope.values or days not in DAYS:
        raise BadRequest("The scope or the lifetime is not one of those offered.")
    name, seconds = request.POST.get("name", "").strip(), int(days) * _DAY_SECONDS
    return rest_tokens.create(user, name=name, scope=TokenScope(scope), seconds=seconds, origin=origin_of(request))


def _revoke(request: HttpRequest, user: AdminUser) -> HttpResponse:
    try:
        token = rest_tokens.managed_by(user).filter(pk=int(request.POST["revoke"])).first()
    except ValueError:
        raise BadRequest("The token's ID is not a number.") from None
    if token is None:
        messages.error(request, "There is no such token. It may have been revoked already.")
        return HttpResponseRedirect(request.path)
    consequence = "Programs that use it, or a token that was created with it, stop working at once."
    question = Confirmation(f"Revoke the token {token}?", consequence, "Revoke")
    if not is_confirmed(request, question):
        return confirmation_page(request, question)
    rest_tokens.revoke(token, origin=origin_of(request))
    messages.success(request, f"The token {token} is revoked.")
    return HttpResponseRedirect(request.path)


urlpatterns = [path("", admin.site.admin_view(rest_tokens_page), name="rest_tokens")]
