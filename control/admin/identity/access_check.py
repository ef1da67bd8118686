"""The access check page, which explains why the S3 API allows or denies a request and what a policy would change."""

from __future__ import annotations

import re
from functools import partial
from typing import Any, Final

from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.db.models import Q
from django.http import HttpRequest, HttpResponse
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect
from django.views.generic import View

from control.admin.form_errors import error_text
from control.admin.identity.fields import get_owner, owner_value
from control.admin.tenancy import tenant_of
from control.deployment import get_deployment
from control.explanations import AccessQuery, Explanation
from control.models import AdminUser, App, Bucket, Credential, IamGroup, IamRole, Role
from control.services.lookup import get_member_app
from control.statistics.denials import explain_denial
from dataplane.access.actions import WILDCARD
from dataplane.access.policy.catalog import ACTIONS
from dataplane.errors import DomainError, InvalidArgument, NoSuchResource

ACCESS_CHECK: Final = "control_access_check"
MAX_SUGGESTED: Final = 500
_MAX_NAMED: Final = 5
_FIELDS: Final = ("who", "action", "resource", "source_ip", "policy", "request_id")


def access_check_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL pattern of the access check page, to be mounted under `admin`."""
    view = AccessCheckView.as_view(admin=admin)
    return [path("access-check/", admin.admin_site.admin_view(view), name=ACCESS_CHECK)]


class AccessCheckView(View):
    """A read-only view that evaluates a request. It also accepts POST, because policies are too long for a URL."""

    admin: ModelAdmin[Any] | None = None

    def get(self, request: HttpRequest) -> HttpResponse:
        return self._respond(request, {name: request.GET.get(name, "") for name in _FIELDS})

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        return self._respond(request, {name: request.POST.get(name, "") for name in _FIELDS})

    def _respond(self, request: HttpRequest, asked: dict[str, str]) -> HttpResponse:
        assert self.admin is not None
        if not self.admin.has_view_permission(request):
            raise PermissionDenied
        found, refusal, tenant_id = None, "", tenant_of(request)
        recorded: dict[str, Any] = {}
        try:
            if asked["request_id"]:
                recorded, found = explain_denial(asked["request_id"], partial(_explain, tenant_id), tenant_id=tenant_id)
            elif asked["who"] and asked["action"] and asked["resource"]:
                found = _explain(tenant_id, _query(asked, tenant_id))
        except DomainError as error:
            refusal = error_text(error)
        context = {
            **self.admin.admin_site.each_context(request),
            "title": "Access check",
            "asked": asked,
            "found": found,
            "recorded": {name.replace("_", " "): value for name, value in recorded.items() if value},
            "refusal": refusal,
            "identities": _identities(tenant_of(request)),
            "actions": sorted(ACTIONS),
        }
        return TemplateResponse(request, "control/admin/access_check.html", context)


def _query(asked: dict[str, str], tenant_id: int | None) -> AccessQuery:
    caller = _find_caller(asked["who"].strip().replace("\0", ""), tenant_id)
    owner, key = (caller.app, caller.access_key) if isinstance(caller, Credential) else (caller, "")
    return AccessQuery(
        owner, asked["action"].strip(), asked["resource"], asked["source_ip"].strip(), key, asked["policy"]
    )


def _find_caller(who: str, tenant_id: int | None) -> App | IamRole | Credential:
    """Find a caller by any name that the console prints for it. A member precedes the apps and roles of its name."""
    if re.match(r"(app|role|group) .*/", who):
        owner = get_owner(who, tenant_id)
        if isinstance(owner, IamGroup):
            raise InvalidArgument("identity", who, "a group sends no requests; choose one of its apps.")
        return owner
    visible = Q() if tenant_id is None else Q(tenant=tenant_id)
    person = AdminUser.objects.filter(visible, username=who, credential=None).first()
    if person is not None and person.is_member:
        return get_member_app(who, tenant_id)
    tenant, _, name = who.rpartition("/")
    named = visible & Q(name=name) & (Q(tenant__name=tenant) if tenant else Q())
    owners: list[App | IamRole] = [*App.objects.filter(named)[:_MAX_NAMED], *IamRole.objects.filter(named)[:_MAX_NAMED]]
    if len(owners) > 1:
        choices = ", ".join(map(owner_value, owners))
        raise InvalidArgument("identity", who, f"several have this name; enter one of {choices}.")
    if owners:
        return owners[0]
    if key := Credential.objects.filter(access_key=who, app__in=App.objects.filter(visible)).first():
        return key
    if person is not None:
        return get_member_app(who, tenant_id)  # It says why an administrator cannot be checked.
    raise NoSuchResource("member, app, role or access key", who[:128])


def _explain(tenant_id: int | None, question: AccessQuery) -> Explanation:
    """Evaluate a request. `tenant_id`, if set, is the only tenant that the user may see."""
    explain = get_deployment().explain
    assert explain is not None, "every process of a node has it"
    if tenant_id is not None:
        _require_own_bucket(question.bucket, tenant_id)
    return explain(question)


def _require_own_bucket(bucket: str, tenant_id: int) -> None:
    """Raise `NoSuchResource` for a bucket outside the tenant, to avoid revealing its existence, policy and ACL."""
    if bucket not in ("", WILDCARD) and not Bucket.objects.filter(tenant_id=tenant_id, name=bucket).exists():
        raise NoSuchResource("bucket of your tenant", bucket[:128])


def _identities(tenant_id: int | None) -> list[str]:
    """Return the apps, roles and members to suggest in the form. The user can also enter others."""
    visible = Q() if tenant_id is None else Q(tenant=tenant_id)
    apps = App.objects.filter(visible).select_related("tenant").order_by("tenant__name", "name")[:MAX_SUGGESTED]
    roles = IamRole.objects.filter(visible).select_related("tenant").order_by("tenant__name", "name")[:MAX_SUGGESTED]
    members = AdminUser.objects.filter(visible, role=Role.MEMBER, credential=None).order_by("username")[:MAX_SUGGESTED]
    return [*map(owner_value, apps), *map(owner_value, roles), *(member.username for member in members)]
