"""Form fields and helpers for the managed and inline policies of apps, groups and roles."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from django import forms
from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.urls import reverse
from django.utils.html import format_html_join
from unfold.widgets import UnfoldAdminSelect2MultipleWidget, UnfoldAdminSelect2Widget

from control.admin.base import ConsoleAdmin
from control.models import App, IamGroup, IamPolicy, IamRole
from control.services.iam import identity_policies, managed_policies, minio_policies
from control.services.iam.aws_policies import AWS_POLICIES
from control.services.iam.entities import PolicyOwner
from control.services.origin import AuditOrigin
from dataplane.access.minio_admin import BUILT_IN_POLICIES
from dataplane.errors import NoSuchResource

_AWS_PREFIX = "aws/"
_KINDS: dict[str, type[App | IamGroup | IamRole]] = {"app": App, "group": IamGroup, "role": IamRole}
Choices = list[tuple[str, str]]


def multi_select_field(label: str, **options: Any) -> forms.MultipleChoiceField:
    return forms.MultipleChoiceField(required=False, label=label, widget=UnfoldAdminSelect2MultipleWidget, **options)


def select_field(label: str, **options: Any) -> forms.ChoiceField:
    return forms.ChoiceField(required=False, label=label, widget=UnfoldAdminSelect2Widget, **options)


def name_choices(rows: QuerySet[Any]) -> Choices:
    return [(str(pk), name) for pk, name in rows.order_by("name").values_list("pk", "name")]


def policy_choices(tenant_id: int) -> Choices:
    """Return the tenant's managed policies, followed by the built-in ones of AWS and MinIO, which may have no row."""
    own = name_choices(IamPolicy.objects.filter(tenant_id=tenant_id))
    return [
        *own,
        *((_AWS_PREFIX + name, f"{name} (of AWS)") for name in sorted(AWS_POLICIES)),
        *((name, f"{name} (of MinIO)") for name in sorted(BUILT_IN_POLICIES.keys() - dict(own).values())),
    ]


def policy_value(policy: IamPolicy | None) -> str:
    if policy is None:
        return ""
    return str(policy.pk) if policy.tenant_id is not None else _AWS_PREFIX + policy.name


def chosen_policy(owner: PolicyOwner, value: str, origin: AuditOrigin) -> IamPolicy | None:
    if value in BUILT_IN_POLICIES:
        return minio_policies.get_attachable(owner.tenant, value, origin=origin)
    if value.startswith(_AWS_PREFIX):
        return managed_policies.get_aws_policy(value.removeprefix(_AWS_PREFIX))
    return IamPolicy.objects.filter(tenant_id=owner.tenant_id, pk=value).first() if value else None


def set_attached_policies(owner: PolicyOwner, values: list[str], origin: AuditOrigin) -> None:
    """Attach the selected managed policies to `owner` and detach all others."""
    wanted = {policy.pk: policy for value in values if (policy := chosen_policy(owner, value, origin)) is not None}
    present = {policy.pk: policy for policy in owner.policies.all()}
    for pk in present.keys() - wanted.keys():
        identity_policies.detach(owner, present[pk], origin=origin)
    for pk in wanted.keys() - present.keys():
        identity_policies.attach(owner, wanted[pk], origin=origin)


def update_boundary(owner: App | IamRole, value: str, origin: AuditOrigin) -> None:
    """Set the owner's permissions boundary. An empty value removes it."""
    boundary = chosen_policy(owner, value, origin)
    if boundary != owner.boundary:
        identity_policies.set_boundary(owner, boundary, origin=origin)


def owner_value(owner: PolicyOwner) -> str:
    """Return the form value that identifies an app, group or role, such as `app acme/web`."""
    kind = next(kind for kind, model in _KINDS.items() if isinstance(owner, model))
    return f"{kind} {owner.tenant.name}/{owner.name}"


def get_owner(value: str, tenant_id: int | None = None) -> PolicyOwner:
    """Return the app, group or role for a form value.

    Raises `NoSuchResource` if it does not exist, or if `tenant_id` is given and it belongs to another tenant.
    """
    kind, _, name = value.partition(" ")
    tenant, _, name = name.partition("/")
    model = _KINDS.get(kind)
    found = None if model is None else model._default_manager.filter(tenant__name=tenant, name=name).first()
    if found is None or tenant_id not in (None, found.tenant_id):
        raise NoSuchResource("app, group or role", value[:128])
    return found


def inline_links(owner: PolicyOwner, *, may_add: bool) -> str:
    """Return HTML links to the owner's inline policies, optionally followed by a link for adding one."""
    rows = owner.inline_policies.order_by("name").values_list("pk", "name")
    links = [(reverse("admin:control_iaminlinepolicy_change", args=[pk]), name) for pk, name in rows]
    if may_add:
        query = urlencode({"owner": owner_value(owner)})
        links.append((f"{reverse('admin:control_iaminlinepolicy_add')}?{query}", "add one"))
    return format_html_join(", ", '<a class="text-primary-600 dark:text-primary-500" href="{}">{}</a>', links) or "none"


class OwnerAdmin(ConsoleAdmin):
    """The base admin for apps, groups and roles, which displays their policies."""

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        inline = "inline" if self.has_change_permission(request, obj) else "inline_for_viewers"
        return [inline if name == "inline" else name for name in super().get_readonly_fields(request, obj)]

    @admin.display(description="Policies")
    def attached(self, owner: PolicyOwner) -> str:
        return ", ".join(owner.policies.values_list("name", flat=True)) or "none"

    @admin.display(description="Inline policies")
    def inline(self, owner: PolicyOwner) -> str:
        return inline_links(owner, may_add=True)

    @admin.display(description="Inline policies")
    def inline_for_viewers(self, owner: PolicyOwner) -> str:
        return inline_links(owner, may_add=False)

    @admin.display(description="Permissions boundary")
    def bounded(self, owner: App | IamRole) -> str:
        return "none" if owner.boundary is None else owner.boundary.name
