"""Confines members and onboarders to their pages. Every other URL is denied by default."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from django.contrib.auth import logout
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.deprecation import MiddlewareMixin

from control.models import AdminUser, Role

MEMBER_PAGES: Final = frozenset(
    f"admin:{name}"
    for name in (
        "control_archive",
        "control_archive_check",
        "control_bucket_tables",
        "control_deletion",
        "control_deletion_count",
        "control_download",
        "control_folder",
        "control_folder_sizes",
        "control_invitation",
        "control_move",
        "control_my_buckets",
        "control_object",
        "control_search",
        "control_temporary_credentials",
        "control_undo",
        "control_unfinished_uploads",
        "control_upload",
        "logout",
        "password_change",
        "password_change_done",
    )
)
"""The URL names that members can use, besides the views of `control.sign_in`."""
_REPLACED_PAGES: Final = {"admin:index": "?start=1", "admin:control_objects": ""}
"""The pages that redirect to the member's bucket list, with the query string for each."""
_ONBOARDER_PAGES: Final = frozenset(
    ("rest_tokens", "admin:logout", "admin:password_change_done", "api-docs", "api-schema")
)


class MemberGate(MiddlewareMixin):
    """Middleware that signs out disabled users and confines the others. REST tokens are checked by the REST API."""

    def process_view(self, request: HttpRequest, view: Callable[..., Any], *_: Any) -> HttpResponse | None:
        user = request.user
        if not isinstance(user, AdminUser):
            return None
        if not user.can_sign_in:
            logout(request)
            return None
        name = request.resolver_match.view_name if request.resolver_match else ""
        if user.role == Role.ONBOARDER:
            return _confine_onboarder(user, name, request.path_info, view)
        if not user.is_member:
            return None
        change_page = reverse("admin:password_change")
        if user.must_change_password and name != "admin:logout" and request.path != change_page:
            return HttpResponseRedirect(change_page)
        if name in _REPLACED_PAGES or request.path_info == "/":
            return HttpResponseRedirect(reverse("admin:control_my_buckets") + _REPLACED_PAGES.get(name, "?start=1"))
        if name not in MEMBER_PAGES and not view.__module__.startswith("control.sign_in."):
            raise PermissionDenied
        user.is_staff = True  # Django's admin site requires this. `AdminUser.save` never stores it for a member.
        return None


def _confine_onboarder(user: AdminUser, name: str, path: str, view: Callable[..., Any]) -> HttpResponse | None:
    if name == "admin:index" or path == "/":
        return HttpResponseRedirect(reverse("rest_tokens"))
    if name not in _ONBOARDER_PAGES and not view.__module__.startswith(("control.sign_in.", "control.api.")):
        raise PermissionDenied
    user.is_staff = True
    return None
