"""Console pages for tenants' groups, roles and identity providers."""

from __future__ import annotations

from typing import Any

from django.contrib import admin
from django.db import transaction
from django.utils.html import format_html

from control.admin.base import ConsoleAdmin, ServiceForm
from control.admin.identity.fields import (
    OwnerAdmin,
    multi_select_field,
    name_choices,
    policy_choices,
    policy_value,
    select_field,
    set_attached_policies,
    update_boundary,
)
from control.admin.identity.policies import document_field, pretty_json
from control.admin.identity.policy_warnings import PolicyWarningsAdmin
from control.deployment import get_deployment
from control.models import App, IamGroup, IamRole, OpenIdProvider
from control.services.iam import groups, policy_problems, roles
from control.services.origin import AuditOrigin
from dataplane.access.policy.principals import ROOT_APP

_TRUST_POLICY_TEMPLATE = {
    "Version": "2012-10-17",
    "Statement": [
        {"Effect": "Allow", "Principal": {"AWS": "arn:aws:iam::TENANT:user/APP"}, "Action": "sts:AssumeRole"}
    ],
}


class GroupAddForm(ServiceForm):
    class Meta:
        model = IamGroup
        fields = ["tenant", "name"]

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> IamGroup:
        return groups.create(given["tenant"].pk, given["name"], path="/", origin=origin)


class GroupChangeForm(ServiceForm):
    members = multi_select_field("Apps", help_text="The group's policies apply to each of these apps.")
    attached = multi_select_field("Policies")

    class Meta:
        model = IamGroup
        fields = ["name"]

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        group = self.instance
        self.fields["members"].choices = name_choices(group.tenant.apps.exclude(name=ROOT_APP))  # type: ignore[attr-defined]
        self.fields["attached"].choices = policy_choices(group.tenant_id)  # type: ignore[attr-defined]
        self.initial["members"] = [str(pk) for pk in group.apps.values_list("pk", flat=True)]
        self.initial["attached"] = [policy_value(policy) for policy in group.policies.all()]

    @transaction.atomic
    def change(self, row: IamGroup, given: dict[str, Any], origin: AuditOrigin) -> IamGroup:
        if given["name"] != row.name:
            groups.update(row, name=given["name"], path=None, origin=origin)
        wanted = {app.pk: app for app in App.objects.filter(tenant_id=row.tenant_id, pk__in=given["members"])}
        present = {app.pk: app for app in row.apps.all()}
        for pk in present.keys() - wanted.keys():
            groups.remove(row, present[pk], origin=origin)
        for pk in wanted.keys() - present.keys():
            groups.add(row, wanted[pk], origin=origin)
        set_attached_policies(row, given["attached"], origin)
        return row


@admin.register(IamGroup)
class IamGroupAdmin(OwnerAdmin):
    list_display = ("name", "tenant", "path", "created_at")
    list_filter = ("tenant",)
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name")
    readonly_fields = ("tenant", "name", "path", "members", "attached", "inline", "created_at")
    add_form_class = GroupAddForm
    change_form_class = GroupChangeForm
    removable = True
    tenant_paths = ("tenant",)

    def remove(self, row: IamGroup, origin: AuditOrigin) -> None:
        groups.delete(row, origin=origin)

    @admin.display(description="Apps")
    def members(self, group: IamGroup) -> str:
        return ", ".join(group.apps.values_list("name", flat=True)) or "none"


class RoleAddForm(ServiceForm):
    trust = document_field("Trust policy", _TRUST_POLICY_TEMPLATE, help_text="Who may assume the role.")

    class Meta:
        model = IamRole
        fields = ["tenant", "name", "description"]

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> IamRole:
        return roles.create(
            given["tenant"].pk,
            given["name"],
            given["trust"],
            path="/",
            description=given["description"],
            max_session_seconds=roles.SESSION_SECONDS[0],
            tags={},
            boundary=None,
            accountless=bool(get_deployment().accountless_tenant),
            origin=origin,
        )


class RoleChangeForm(ServiceForm):
    trust = document_field("Trust policy", help_text="Who may assume the role.")
    attached = multi_select_field("Policies")
    bounded = select_field("Permissions boundary", help_text="Other policies cannot allow more than this one does.")

    class Meta:
        model = IamRole
        fields = ["description", "max_session_seconds"]

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        role, choices = self.instance, policy_choices(self.instance.tenant_id)
        self.fields["attached"].choices = choices  # type: ignore[attr-defined]
        self.fields["bounded"].choices = [("", "none"), *choices]  # type: ignore[attr-defined]
        self.initial["trust"] = pretty_json(role.trust_policy)
        self.initial["attached"] = [policy_value(policy) for policy in role.policies.all()]
        self.initial["bounded"] = policy_value(role.boundary)

    @transaction.atomic
    def change(self, row: IamRole, given: dict[str, Any], origin: AuditOrigin) -> IamRole:
        roles.update(
            row,
            description=given["description"],
            max_session_seconds=given["max_session_seconds"],
            trust_policy=given["trust"],
            accountless=bool(get_deployment().accountless_tenant),
            origin=origin,
        )
        set_attached_policies(row, given["attached"], origin)
        update_boundary(row, given["bounded"], origin)
        return row


@admin.register(IamRole)
class IamRoleAdmin(PolicyWarningsAdmin, OwnerAdmin):
    find_problems = policy_problems.check_trust_policies
    list_display = ("name", "tenant", "path", "created_at")
    list_filter = ("tenant",)
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name")
    readonly_fields = (
        "tenant", "name", "path", "description", "trust", "attached", "inline", "bounded", "max_session_seconds",
        "created_at",
    )  # fmt: skip
    add_form_class = RoleAddForm
    change_form_class = RoleChangeForm
    removable = True
    tenant_paths = ("tenant",)

    def remove(self, row: IamRole, origin: AuditOrigin) -> None:
        roles.delete(row, origin=origin)

    @admin.display(description="Trust policy")
    def trust(self, role: IamRole) -> str:
        return format_html("<pre>{}</pre>", pretty_json(role.trust_policy))


@admin.register(OpenIdProvider)
class OpenIdProviderAdmin(ConsoleAdmin):
    list_display = ("url", "tenant", "created_at")
    list_filter = ("tenant",)
    list_select_related = ("tenant",)
    search_fields = ("url", "tenant__name")
    readonly_fields = ("tenant", "url", "client_ids", "thumbprints", "created_at")
    tenant_paths = ("tenant",)
