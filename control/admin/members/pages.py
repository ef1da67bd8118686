"""A member's own pages: the list of buckets and folders, temporary credentials, and invitations."""

from __future__ import annotations

from collections.abc import Iterator
from datetime import timedelta
from http import HTTPStatus
from itertools import islice
from typing import Any, Final, cast

from django.contrib import admin
from django.core.exceptions import BadRequest, PermissionDenied
from django.db import transaction
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.utils import timezone

from control.admin.base import origin_of
from control.admin.object_browser.views import FolderLink, console_client, console_key, require_store, store_endpoint
from control.client_setup import SnippetSettings, setup_snippets
from control.models import AdminUser
from control.object_access.client import GatewayError
from control.object_access.identities import member_identity
from control.object_access.member_folders import MemberFolders, member_principal, tenant_buckets
from control.services import audit
from control.services.accounts import bucket_access
from control.store_access import StoreTimeout
from dataplane.errors import DomainError

BUCKETS_PER_PAGE: Final = 50
CREDENTIAL_DURATIONS: Final = {"3600": "1 hour", "28800": "8 hours"}
_LISTING_SECONDS: Final = 900


def my_buckets(request: HttpRequest) -> HttpResponse:
    """List what the member can open. With `start`, which follows a sign-in, go directly to a sole bucket or folder."""
    member, after = _member(request), request.GET.get("after", "").replace("\0", "")
    context: dict[str, Any] = {"title": "Your buckets", "after": after}
    silent: set[str] = set()
    try:
        found = list(islice(_folders_by_bucket(request, member, after, silent), BUCKETS_PER_PAGE + 1))
    except (GatewayError, StoreTimeout) as error:
        return _render(request, "member_buckets", context | {"error": error}, HTTPStatus.SERVICE_UNAVAILABLE)
    links = [link for of_bucket in found[:BUCKETS_PER_PAGE] for link in of_bucket]
    if silent:
        context["error"] = f"The buckets in these regions cannot be listed at present: {', '.join(sorted(silent))}."
    elif len(links) == 1 and request.GET.get("start"):
        return HttpResponseRedirect(links[0].url)
    context |= {"folder_links": links, "next_after": links[-1].bucket if len(found) > BUCKETS_PER_PAGE else ""}
    return _render(request, "member_buckets", context)


def _folders_by_bucket(
    request: HttpRequest, member: AdminUser, after: str, silent: set[str]
) -> Iterator[list[FolderLink]]:
    """Yield each bucket's folders. Another region that fails is added to `silent`, and is not asked again."""
    principal, key = member_principal(member), console_key(request, member_identity(member), _LISTING_SECONDS)
    while batch := list(tenant_buckets(member).filter(name__gt=after)[:200]):
        for bucket in (each for each in batch if each.region.name not in silent):
            folders = MemberFolders(principal, bucket, console_client(request, bucket.name, key))
            try:
                if links := [FolderLink(bucket.name, prefix) for prefix in folders.listable()]:
                    yield links
            except GatewayError, StoreTimeout:
                if bucket.region.name == require_store().region:
                    raise
                silent.add(bucket.region.name)
        after = batch[-1].name


def temporary_credentials(request: HttpRequest) -> HttpResponse:
    """Issue S3 credentials with the member's permissions. They appear only in the response to the POST."""
    member = _member(request)
    context: dict[str, Any] = {"title": "Temporary credentials", "durations": CREDENTIAL_DURATIONS}
    if request.method == "POST":
        if request.POST.get("seconds") not in CREDENTIAL_DURATIONS:
            raise BadRequest("The duration is not one of those offered.")
        seconds = int(request.POST["seconds"])
        key = console_key(request, member_identity(member), seconds)
        with transaction.atomic():
            tenant = member.tenant.name if member.tenant else ""
            after = {"access_key": key.access_key, "seconds": seconds}
            audit.record(origin_of(request), "user.issue_credentials", member.username, tenant=tenant, after=after)
        endpoint = store_endpoint(request, require_store())
        context |= {
            "issued": [
                ("access-key", "Access key", key.access_key),
                ("secret-key", "Secret key", key.secret_key),
                ("session-token", "Session token", key.token),
            ],
            "expires_at": timezone.now() + timedelta(seconds=seconds),
            "setup_endpoint": endpoint,
            "setup_region": key.region,
            "setup_has_key": True,
            "setup_blocks": setup_snippets(
                SnippetSettings(endpoint, key.region, key.access_key, key.secret_key, session_token=key.token)
            ),
        }
    return _render(request, "member_credentials", context)


def invitation(request: HttpRequest) -> HttpResponse:
    """Show an invitation, and accept it on POST. A link preview in a chat or mail program cannot use it up."""
    user, token = cast(AdminUser, request.user), request.GET.get("token", "")
    try:
        if request.method == "POST":
            entry = bucket_access.accept_invitation(token, user, origin=origin_of(request))
            return _render(
                request,
                "member_invitation",
                {"title": "Invitation", "folder_links": [FolderLink(entry.bucket.name, entry.folder)]},
            )
        entry = bucket_access.get_invitation(token, user)
    except DomainError as error:
        return _render(request, "member_invitation", {"title": "Invitation", "error": error}, HTTPStatus.FORBIDDEN)
    return _render(request, "member_invitation", {"title": "Invitation", "entry": entry})


def _member(request: HttpRequest) -> AdminUser:
    if not isinstance(request.user, AdminUser) or not request.user.is_member:
        raise PermissionDenied
    return request.user


def _render(request: HttpRequest, template: str, context: dict[str, Any], status: int = HTTPStatus.OK) -> HttpResponse:
    context = admin.site.each_context(request) | context
    return TemplateResponse(request, f"control/admin/{template}.html", context, status=status)
