"""Console pages for apps, credentials and grants."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import QuerySet
from django.http import Http404, HttpRequest, HttpResponse
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html, format_html_join
from unfold.widgets import UnfoldAdminPasswordWidget, UnfoldAdminSelectWidget, UnfoldAdminTextInputWidget

from control.admin.base import ConsoleAdmin, ServiceForm, origin_of, related_rows_link
from control.admin.confirmation import Confirmation, confirmation_page, is_confirmed
from control.admin.identity.access_check import access_check_urls
from control.admin.identity.fields import (
    OwnerAdmin,
    multi_select_field,
    policy_choices,
    policy_value,
    select_field,
    set_attached_policies,
    update_boundary,
)
from control.admin.secrets import IssuedSecret, render_secret
from control.admin.standing import StandingColumn
from control.deployment import get_deployment
from control.models import AccessLevel, App, Credential, Grant
from control.services.accounts import apps, credentials, grant_checks, grants
from control.services.accounts.app_entries import AppEntry, entries_of
from control.services.origin import AuditOrigin
from dataplane.access.actions import ACTIONS, FAMILIES, WILDCARD

_ENTRY_HTML = '<p class="anvil-paths">{}: <a class="anvil-link" href="{}"><bdi>{}</bdi></a>{}</p>'


class CredentialIssueForm(ServiceForm):
    issued: IssuedSecret


class ChosenKeyForm(CredentialIssueForm):
    client_id = forms.CharField(
        label="Access key",
        required=False,
        empty_value=None,
        help_text="3 to 128 characters. Leave empty to generate one.",
        widget=UnfoldAdminTextInputWidget(attrs={"autocomplete": "off"}),
    )
    client_secret = forms.CharField(
        label="Secret key",
        required=False,
        empty_value=None,
        strip=False,
        help_text="8 to 256 characters. Leave empty to generate one.",
        widget=UnfoldAdminPasswordWidget(attrs={"autocomplete": "new-password"}),
    )


class AppAddForm(ChosenKeyForm):
    class Meta:
        model = App
        fields = ["tenant", "name"]

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> App:
        self.issued = issued = apps.create(
            given["tenant"],
            given["name"],
            access_key=given["client_id"],
            secret_key=given["client_secret"],
            key_ring=get_deployment().key_ring,
            origin=origin,
        )
        return issued.credential.app


class AppChangeForm(ServiceForm):
    attached = multi_select_field(
        "Policies", help_text="IAM policies, grants and access entries together decide what the app may do."
    )
    bounded = select_field("Permissions boundary", help_text="What this policy does not allow, nothing else allows.")

    class Meta:
        model = App
        fields = ["enabled"]

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        app, choices = self.instance, policy_choices(self.instance.tenant_id)
        self.fields["attached"].choices = choices  # type: ignore[attr-defined]
        self.fields["bounded"].choices = [("", "none"), *choices]  # type: ignore[attr-defined]
        self.initial["attached"] = [policy_value(policy) for policy in app.policies.all()]
        self.initial["bounded"] = policy_value(app.boundary)

    def change(self, row: App, given: dict[str, Any], origin: AuditOrigin) -> App:
        set_attached_policies(row, given["attached"], origin)
        update_boundary(row, given["bounded"], origin)
        return apps.set_enabled(row, enabled=given["enabled"], origin=origin)


class CredentialIssueAdmin(ConsoleAdmin):
    """An admin that displays the newly issued secret after an object is added."""

    def save_form(self, request: HttpRequest, form: Any, change: bool) -> Any:
        if isinstance(form, CredentialIssueForm):
            request.anvil_issued = form.issued  # type: ignore[attr-defined]
        return super().save_form(request, form, change)

    def response_add(self, request: HttpRequest, obj: Any, post_url_continue: str | None = None) -> HttpResponse:
        back_url = reverse(f"admin:control_{self.opts.model_name}_change", args=[obj.pk])
        return render_secret(self, request, request.anvil_issued, back_url=back_url)  # type: ignore[attr-defined]


@admin.register(App)
class AppAdmin(StandingColumn, OwnerAdmin, CredentialIssueAdmin):
    list_display = ("name", "tenant", "standing", "created_at")
    list_filter = ("enabled", "tenant")
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name")
    readonly_fields = (
        "tenant", "name", "enabled", "standing", "keys", "rights", "access_entries_list", "attached", "inline",
        "bounded", "groups", "created_at",
    )  # fmt: skip
    add_form_class = AppAddForm
    change_form_class = AppChangeForm
    removable = True
    tenant_paths = ("tenant",)

    def get_queryset(self, request: HttpRequest) -> QuerySet[App]:
        return super().get_queryset(request).select_related("tenant")  # An app's label includes its tenant.

    def get_search_results(self, request: HttpRequest, queryset: QuerySet[App], search_term: str) -> Any:
        """Also find an app by its label, `tenant/name`."""
        return super().get_search_results(request, queryset, search_term.replace("/", " "))

    def get_urls(self) -> list[URLPattern]:
        return [*access_check_urls(self), *super().get_urls()]

    @admin.display(description="Credentials")
    def keys(self, app: App) -> str:
        return related_rows_link(app, "credential", app.credentials.all(), "key")

    @admin.display(description="Grants")
    def rights(self, app: App) -> str:
        return related_rows_link(app, "grant", app.grants.all(), "grant")

    @admin.display(description="Access entries")
    def access_entries_list(self, app: App) -> str:
        return format_html_join("", _ENTRY_HTML, map(_entry_values, sorted(entries_of(app)))) or "none"

    @admin.display(description="Groups")
    def groups(self, app: App) -> str:
        return ", ".join(app.iam_groups.values_list("name", flat=True)) or "none"

    def deleted_with(self, row: App) -> list[QuerySet[Any]]:
        return [apps.members_deleted_with(row)]

    def remove(self, row: App, origin: AuditOrigin) -> None:
        apps.delete(row, origin=origin)


def _entry_values(entry: AppEntry) -> tuple[str, str, str, str]:
    url = reverse("admin:control_give_access", args=[entry.bucket])
    source = f", through the group {entry.provider_group}" if entry.provider_group else ""
    return AccessLevel(entry.level).label, url, f"{entry.bucket}/{entry.folder}", source


class CredentialAddForm(ChosenKeyForm):
    class Meta:
        model = Credential
        fields = ["app"]

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Credential:
        self.issued = issued = credentials.issue(
            given["app"],
            access_key=given["client_id"],
            secret_key=given["client_secret"],
            key_ring=get_deployment().key_ring,
            origin=origin,
        )
        return issued.credential


class CredentialChangeForm(ServiceForm):
    class Meta:
        model = Credential
        fields = ["enabled"]

    def change(self, row: Credential, given: dict[str, Any], origin: AuditOrigin) -> Credential:
        return credentials.set_enabled(row, enabled=given["enabled"], origin=origin)


@admin.register(Credential)
class CredentialAdmin(StandingColumn, CredentialIssueAdmin):
    list_display = ("access_key", "app", "standing", "rotated_at", "expires_at")
    list_filter = ("enabled", "app__tenant")
    list_select_related = ("app__tenant",)
    search_fields = ("access_key", "app__name")
    readonly_fields = ("access_key", "app", "enabled", "standing", "server_key", "secret", "created_at", "rotated_at")
    add_form_class = CredentialAddForm
    change_form_class = CredentialChangeForm
    removable = True
    deletion_warning = "Programs that use this key stop working."
    tenant_paths = ("app__tenant",)

    def lookup_allowed(self, lookup: str, value: Any, request: HttpRequest) -> bool:
        return lookup == "app__id__exact" or super().lookup_allowed(lookup, value, request)

    def get_readonly_fields(self, request: HttpRequest, obj: Any = None) -> Any:
        fields = super().get_readonly_fields(request, obj)
        if not self.has_change_permission(request, obj):
            fields = [name for name in fields if name != "secret"]
        is_service_account = obj is not None and obj.service_account
        return [*fields, "name", "description", "expires_at", "minio_policy"] if is_service_account else fields

    @admin.display(description="Key id")
    def server_key(self, credential: Credential) -> str:
        return credential.server_key_id

    @admin.display(description="Secret")
    def secret(self, credential: Credential) -> str:
        url = reverse("admin:control_credential_reset_secret", args=[credential.pk])
        return format_html('never shown again · <a href="{}">reset it</a>', url)

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(self.reset_secret_view)
        return [
            path("<int:pk>/reset-secret/", view, name="control_credential_reset_secret"),
            *super().get_urls(),
        ]

    def reset_secret_view(self, request: HttpRequest, pk: int) -> HttpResponse:
        credential = self.get_queryset(request).select_related("app__tenant").filter(pk=pk).first()
        if credential is None:
            raise Http404(f"no credential {pk}")
        if not self.has_change_permission(request, credential):
            raise PermissionDenied
        back_url = reverse("admin:control_credential_change", args=[pk])
        question = Confirmation(
            f"Reset the secret of the access key {credential.access_key} of {credential.app}?",
            "The old secret key stops working within a second. This cannot be undone.",
            "Reset the secret",
            state=str(credential.rotated_at),
        )
        if not is_confirmed(request, question):
            return confirmation_page(request, question, cancel_url=back_url)
        issued = credentials.reset_secret(credential, key_ring=get_deployment().key_ring, origin=origin_of(request))
        return render_secret(self, request, issued, back_url=back_url)

    def remove(self, row: Credential, origin: AuditOrigin) -> None:
        credentials.delete(row, origin=origin)


class GrantAddForm(ServiceForm):
    action = forms.ChoiceField(
        choices=[("", "Select an action"), *((each, each) for each in (*sorted(ACTIONS), *sorted(FAMILIES), WILDCARD))],
        widget=UnfoldAdminSelectWidget,
        help_text="To let someone read or write a bucket or folder, it is simpler to open it and select Give access.",
    )

    class Meta:
        model = Grant
        fields = ["app", "action", "resource"]
        help_texts = {"resource": "photos is the bucket itself, photos/* its objects, and * everything in the tenant."}

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Grant:
        grant, _ = grants.grant(given["app"], action=given["action"], resource=given["resource"], origin=origin)
        if caution := grant_checks.caution(grant.action, grant.resource):
            messages.warning(self.request, caution)
        return grant


@admin.register(Grant)
class GrantAdmin(ConsoleAdmin):
    list_display = ("app", "action", "resource", "created_at")
    list_filter = ("action", "app__tenant")
    list_select_related = ("app__tenant",)
    search_fields = ("app__name", "action", "resource")
    readonly_fields = ("app", "action", "resource", "created_at")
    add_form_class = GrantAddForm
    removable = True
    tenant_paths = ("app__tenant",)

    def lookup_allowed(self, lookup: str, value: Any, request: HttpRequest) -> bool:
        return lookup == "app__id__exact" or super().lookup_allowed(lookup, value, request)

    def remove(self, row: Grant, origin: AuditOrigin) -> None:
        grants.revoke(row.app, action=row.action, resource=row.resource, origin=origin)
