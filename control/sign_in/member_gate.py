"""Confines members to their pages. Every other URL of the console and the REST API is denied by default."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from django.contrib.auth import logout
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.deprecation import MiddlewareMixin

from control.models import AdminUser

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
        "control_invitation",
        "control_my_buckets",
        "control_object",
        "control_search",
        "control_temporary_credentials",
        "control_undo",
        "control_upload",
        "control_usage",
        "logout",
        "password_change",
        "password_change_done",
    )
)
"""The URL names that members can use, besides the views of `control.sign_in`."""
_REPLACED_PAGES: Final = {"admin:index": "?start=1", "admin:control_objects": ""}
"""The pages that redirect to the member's bucket list, with the query string for each."""


class MemberGate(MiddlewareMixin):
    """Middleware that signs out disabled users and confines members. REST tokens are checked by `HasDeploymentRole`."""

    def process_view(self, request: HttpRequest, view: Callable[..., Any], *_: Any) -> HttpResponse | None:
        user = request.user
        if not isinstance(user, AdminUser):
            return None
        if not user.can_sign_in:
            logout(request)
            return None
        if not user.is_member:
            return None
        name = request.resolver_match.view_name if request.resolver_match else ""
        change_page = reverse("admin:password_change")
        if user.must_change_password and name != "admin:logout" and request.path != change_page:
            return HttpResponseRedirect(change_page)
        if name in _REPLACED_PAGES or request.path_info == "/":
            return HttpResponseRedirect(reverse("admin:control_my_buckets") + _REPLACED_PAGES.get(name, "?start=1"))
        if name not in MEMBER_PAGES and not view.__module__.startswith("control.sign_in."):
            raise PermissionDenied
        user.is_staff = True  # Django's admin site requires this. `AdminUser.save` never stores it for a member.
        return None
