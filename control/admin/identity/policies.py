"""Console pages for managed IAM policies, their versions, and inline policies."""

from __future__ import annotations

import json
from collections.abc import Iterable
from typing import Any

from django import forms
from django.contrib import admin
from django.db.models import F
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.html import format_html
from unfold.widgets import UnfoldAdminSelectWidget, UnfoldAdminTextareaWidget, UnfoldAdminTextInputWidget

from control.admin.base import ConsoleAdmin, ServiceForm, count_label, related_rows_link
from control.admin.identity.fields import get_owner, owner_value
from control.admin.identity.policy_warnings import PolicyWarningsAdmin
from control.admin.tenancy import tenant_of
from control.models import IamInlinePolicy, IamPolicy, IamPolicyVersion
from control.services.iam import identity_policies, managed_policies, policy_mistakes, policy_problems
from control.services.iam.entities import PolicyOwner
from control.services.origin import AuditOrigin
from dataplane.errors import InvalidArgument, QuotaExceeded

_POLICY_TEMPLATE = {
    "Version": "2012-10-17",
    "Statement": [
        {
            "Effect": "Allow",
            "Action": ["s3:GetObject", "s3:ListBucket"],
            "Resource": ["arn:aws:s3:::BUCKET", "arn:aws:s3:::BUCKET/*"],
        }
    ],
}


def document_field(label: str, new: dict[str, Any] | None = None, **options: Any) -> forms.CharField:
    """Return a text area field for a JSON document. `new` is its initial content."""
    return forms.CharField(
        label=label,
        strip=False,
        initial=None if new is None else json.dumps(new, indent=2),
        widget=UnfoldAdminTextareaWidget(attrs={"rows": 18, "spellcheck": "false", "class": "font-mono"}),
        **options,
    )


def pretty_json(text: str) -> str:
    """Pretty-print a JSON document for editing."""
    return json.dumps(json.loads(text), indent=2, ensure_ascii=False)


class PolicyAddForm(ServiceForm):
    document = document_field("Document", _POLICY_TEMPLATE)

    class Meta:
        model = IamPolicy
        fields = ["tenant", "name", "description"]

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> IamPolicy:
        text, description = given["document"], given["description"]
        policy_mistakes.refuse_new(text)
        return managed_policies.create(
            given["tenant"].pk, given["name"], text, path="/", description=description, tags={}, origin=origin
        )


class PolicyChangeForm(ServiceForm):
    document = document_field("Document", help_text="Changes are saved as a new version, which becomes the default.")
    version = forms.ChoiceField(
        label="Default version", widget=UnfoldAdminSelectWidget, help_text="Select an earlier version to roll back."
    )

    class Meta:
        model = IamPolicy
        fields: list[str] = []

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        numbers = self.instance.versions.order_by("-number").values_list("number", flat=True)
        self.fields["version"].choices = [(str(number), f"v{number}") for number in numbers]  # type: ignore[attr-defined]
        self.initial["document"] = pretty_json(managed_policies.text_of(self.instance))
        self.initial["version"] = str(self.instance.default_version)

    def change(self, row: IamPolicy, given: dict[str, Any], origin: AuditOrigin) -> IamPolicy:
        text, number = given["document"].replace("\r\n", "\n"), int(given["version"])
        present = managed_policies.text_of(row)
        if text not in (present, pretty_json(present)):
            if number != row.default_version:
                raise InvalidArgument("version", f"v{number}", "select a version or edit the document, but not both.")
            policy_mistakes.refuse_new(text, present)
            try:
                managed_policies.add_version(row, text, as_default=True, origin=origin)
            except QuotaExceeded as error:
                if row.versions.count() < managed_policies.MAX_VERSIONS:
                    raise
                advice = "Delete an old one under Versions, in another tab, and save again."
                raise InvalidArgument("document", "", f"a policy keeps {error.limit} versions. {advice}") from error
        elif number != row.default_version:
            managed_policies.set_default(row, number, origin=origin)
        return row


@admin.register(IamPolicy)
class IamPolicyAdmin(PolicyWarningsAdmin):
    find_problems = policy_problems.check_managed_policies
    list_display = ("name", "tenant", "path", "updated_at")
    list_filter = ("tenant",)
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name")
    readonly_fields = (
        "tenant", "name", "path", "description", "document", "versions", "used_by", "created_at", "updated_at",
    )  # fmt: skip
    add_form_class = PolicyAddForm
    change_form_class = PolicyChangeForm
    removable = True
    tenant_paths = ("tenant",)

    def identity_documents(self, ids: list[int]) -> Iterable[tuple[str, str]]:
        versions = IamPolicyVersion.objects.filter(policy__in=ids, number=F("policy__default_version"))
        return versions.values_list("policy__name", "text")

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        """Return whether the user may change the policy. AWS managed policies are read-only."""
        return (obj is None or obj.tenant_id is not None) and super().has_change_permission(request, obj)

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return (obj is None or obj.tenant_id is not None) and super().has_delete_permission(request, obj)

    def remove(self, row: IamPolicy, origin: AuditOrigin) -> None:
        managed_policies.delete(row, origin=origin)

    @admin.display(description="Document")
    def document(self, policy: IamPolicy) -> str:
        return format_html("<pre>{}</pre>", pretty_json(managed_policies.text_of(policy)))

    @admin.display(description="Versions")
    def versions(self, policy: IamPolicy) -> str:
        return related_rows_link(policy, "iampolicyversion", policy.versions.all(), "version", field="policy")

    @admin.display(description="Attached to")
    def used_by(self, policy: IamPolicy) -> str:
        kinds = {"app": policy.apps, "group": policy.groups, "role": policy.roles}
        return ", ".join(count_label(rows.count(), kind) for kind, rows in kinds.items())


@admin.register(IamPolicyVersion)
class IamPolicyVersionAdmin(ConsoleAdmin):
    """An admin for viewing and deleting policy versions. New versions are created on the policy's page."""

    list_display = ("version", "policy", "in_force", "created_at")
    list_select_related = ("policy__tenant",)
    readonly_fields = ("policy", "version", "in_force", "document", "created_at")
    removable = True
    tenant_paths = ("policy__tenant",)

    def remove(self, row: IamPolicyVersion, origin: AuditOrigin) -> None:
        managed_policies.delete_version(row.policy, row.number, origin=origin)

    @admin.display(description="Version", ordering="number")
    def version(self, row: IamPolicyVersion) -> str:
        return f"v{row.number}"

    @admin.display(description="Default", boolean=True)
    def in_force(self, row: IamPolicyVersion) -> bool:
        return row.number == row.policy.default_version

    @admin.display(description="Document")
    def document(self, row: IamPolicyVersion) -> str:
        return format_html("<pre>{}</pre>", pretty_json(row.text))


class InlinePolicyAddForm(ServiceForm):
    owner = forms.CharField(
        widget=UnfoldAdminTextInputWidget(attrs={"readonly": True}),
        help_text="To fill this in, open this form from the page of an app, group or role.",
    )
    text = document_field("Document", _POLICY_TEMPLATE)

    class Meta:
        model = IamInlinePolicy
        fields = ["name"]

    field_order = ["owner", "name", "text"]

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> IamInlinePolicy:
        owner = get_owner(given["owner"], tenant_of(self.request))
        policy_mistakes.refuse_new(given["text"])
        return identity_policies.create_inline(owner, given["name"], given["text"], origin=origin)


class InlinePolicyChangeForm(ServiceForm):
    text = document_field("Document")

    class Meta:
        model = IamInlinePolicy
        fields: list[str] = []

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.initial["text"] = pretty_json(self.instance.text)

    def change(self, row: IamInlinePolicy, given: dict[str, Any], origin: AuditOrigin) -> IamInlinePolicy:
        policy_mistakes.refuse_new(given["text"], row.text)
        identity_policies.put_inline(_owner_of(row), row.name, given["text"], origin=origin)
        return row


@admin.register(IamInlinePolicy)
class IamInlinePolicyAdmin(PolicyWarningsAdmin):
    find_problems = policy_problems.check_inline_policies
    list_display = ("name", "owner")
    list_select_related = ("app__tenant", "group__tenant", "role__tenant")
    search_fields = ("name", "app__name", "group__name", "role__name")
    readonly_fields = ("owner", "name", "document")
    add_form_class = InlinePolicyAddForm
    change_form_class = InlinePolicyChangeForm
    removable = True
    tenant_paths = ("app__tenant", "group__tenant", "role__tenant")

    def identity_documents(self, ids: list[int]) -> Iterable[tuple[str, str]]:
        return IamInlinePolicy.objects.filter(pk__in=ids).values_list("name", "text")

    def remove(self, row: IamInlinePolicy, origin: AuditOrigin) -> None:
        identity_policies.delete_inline(_owner_of(row), row.name, origin=origin)

    def response_add(self, request: HttpRequest, obj: Any, post_url_continue: str | None = None) -> HttpResponse:
        return self._redirect_to_owner(obj)

    def response_change(self, request: HttpRequest, obj: Any) -> HttpResponse:
        return self._redirect_to_owner(obj)

    def _redirect_to_owner(self, row: IamInlinePolicy) -> HttpResponse:
        """Redirect to the page of the app, group or role that owns the policy."""
        owner = _owner_of(row)
        return HttpResponseRedirect(reverse(f"admin:control_{owner._meta.model_name}_change", args=[owner.pk]))

    @admin.display(description="Belongs to")
    def owner(self, row: IamInlinePolicy) -> str:
        return owner_value(_owner_of(row))

    @admin.display(description="Document")
    def document(self, row: IamInlinePolicy) -> str:
        return format_html("<pre>{}</pre>", pretty_json(row.text))


def _owner_of(row: IamInlinePolicy) -> PolicyOwner:
    owner = row.app or row.group or row.role
    assert owner is not None, "a constraint of the table"
    return owner
