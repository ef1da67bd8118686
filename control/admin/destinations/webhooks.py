"""Console pages for webhooks, the endpoints that receive bucket event notifications."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import admin
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse
from django.shortcuts import redirect
from django.urls import URLPattern, path
from unfold.widgets import UnfoldAdminPasswordWidget, UnfoldBooleanSwitchWidget

from control.admin.apps import CredentialIssueAdmin, CredentialIssueForm
from control.admin.base import ServiceForm, origin_of
from control.admin.confirmation import Confirmation, confirmation_page, is_confirmed
from control.admin.destinations.health import DestinationAdmin
from control.admin.secrets import render_secret
from control.deployment import get_deployment
from control.models import Webhook
from control.services.accounts import webhooks
from control.services.origin import AuditOrigin
from dataplane.notifications.brokers.address import HTTP_KIND, destination_kind


def _credential_field(help_text: str) -> forms.CharField:
    widget = UnfoldAdminPasswordWidget(attrs={"autocomplete": "new-password"})
    return forms.CharField(required=False, strip=False, widget=widget, help_text=help_text)


class WebhookAddForm(CredentialIssueForm):
    credential = _credential_field("An optional bearer token, or the broker's password. It is stored encrypted.")

    class Meta:
        model = Webhook
        fields = ["tenant", "name", "url"]
        help_texts = {
            "name": "Rules refer to it as arn:aws:sns:REGION:TENANT:NAME or arn:minio:sqs::NAME:KIND.",
            "url": "An HTTP endpoint, kafka://HOST/TOPIC, amqp://USER@HOST/?exchange=NAME, nats://HOST/SUBJECT "
            "or mqtt://HOST/TOPIC.",
        }

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Webhook:
        self.issued = issued = webhooks.create(
            given["tenant"],
            given["name"],
            given["url"],
            credential=given["credential"],
            key_ring=get_deployment().key_ring,
            origin=origin,
        )
        return issued.webhook


class WebhookChangeForm(ServiceForm):
    credential = _credential_field("Leave empty to keep the current token or password. Another server needs it again.")
    remove_credential = forms.BooleanField(required=False, widget=UnfoldBooleanSwitchWidget)

    class Meta:
        model = Webhook
        fields = ["url", "enabled", "paused"]
        help_texts = {
            "enabled": "While the webhook is disabled, its events are discarded.",
            "paused": "Nothing is sent, and events are queued. A restore pauses all webhooks.",
        }

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        if "url" in self.fields:
            self.initial["url"] = webhooks.readable_url(self.instance, key_ring=get_deployment().key_ring)

    def change(self, row: Webhook, given: dict[str, Any], origin: AuditOrigin) -> Webhook:
        return webhooks.update(
            row,
            url=given["url"],
            enabled=given["enabled"],
            paused=given["paused"],
            credential=given["credential"] or ("" if given["remove_credential"] else None),
            key_ring=get_deployment().key_ring,
            origin=origin,
        )


@admin.register(Webhook)
class WebhookAdmin(DestinationAdmin, CredentialIssueAdmin):
    list_display = ("name", "tenant", "destination", "state", "current_error")
    list_filter = ("enabled", "paused", "tenant")
    list_select_related = ("tenant",)
    search_fields = ("name", "tenant__name")
    readonly_fields = ("tenant", "name", "destination", "has_credential", "minio_arn", "created_at")
    add_form_class = WebhookAddForm
    change_form_class = WebhookChangeForm
    removable = True
    deletion_warning = "No more events will be sent to this endpoint."
    tenant_paths = ("tenant",)
    test_description = "Sends an s3:TestEvent with the saved settings."

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(self.reset_secret_view)
        return [path("<int:pk>/reset-secret/", view, name="control_webhook_reset_secret"), *super().get_urls()]

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        if (row := context["original"]) is not None and self._may_reset_secret(request, row):
            context = context | {"reset_url": self.page_url(row, "reset_secret")}
        return super().render_change_form(request, context, *args, **kwargs)

    def reset_secret_view(self, request: HttpRequest, pk: int) -> HttpResponse:
        row = self.get_row(request, pk)
        if not self._may_reset_secret(request, row):
            raise PermissionDenied
        consequence = (
            "All later messages, including queued ones, are signed with a new secret. A receiver that checks "
            "signatures rejects them until it has that secret."
        )
        title, state = f"Reset the signing secret of the webhook {row}?", bytes(row.sealed_secret).hex()
        question = Confirmation(title, consequence, "Reset the secret", state=state)
        if not is_confirmed(request, question):
            return confirmation_page(request, question, cancel_url=self.page_url(row))
        issued = webhooks.reset_secret(row, key_ring=get_deployment().key_ring, origin=origin_of(request))
        return render_secret(self, request, issued, back_url=self.page_url(row))

    def _may_reset_secret(self, request: HttpRequest, row: Webhook) -> bool:
        return destination_kind(row.url) == HTTP_KIND and self.has_change_permission(request, row)

    def get_search_fields(self, request: HttpRequest) -> tuple[str, ...]:
        """Search URLs only for users who may see them, because the results would reveal a token piece by piece."""
        return (*self.search_fields, "url") if self.has_add_permission(request) else self.search_fields

    @admin.display(description="Destination")
    def destination(self, webhook: Webhook) -> str:
        return webhook.redacted_url

    @admin.display(description="Stored credential")
    def has_credential(self, webhook: Webhook) -> str:
        return "Yes" if webhook.has_credential else "None"

    @admin.display(description="MinIO ARN")
    def minio_arn(self, webhook: Webhook) -> str:
        return webhook.minio_arn

    def response_add(self, request: HttpRequest, obj: Any, post_url_continue: str | None = None) -> HttpResponse:
        """Show the signing secret of an HTTP endpoint, or the ARN of a broker, whose messages are not signed."""
        if destination_kind(obj.url) == HTTP_KIND:
            return super().response_add(request, obj, post_url_continue)
        self.message_user(request, f"The broker is registered. Notification rules refer to it as {obj.minio_arn}.")
        return redirect("admin:control_webhook_change", obj.pk)

    def remove(self, row: Webhook, origin: AuditOrigin) -> None:
        webhooks.delete(row, origin=origin)
