"""Console pages for remotes, the external S3 endpoints to which buckets can be replicated."""

from __future__ import annotations

from typing import Any

from django.contrib import admin, messages
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect

from control.admin.base import ServiceForm, secret_key_field
from control.admin.destinations.health import DestinationAdmin
from control.deployment import get_deployment
from control.models import Remote
from control.naming import first_names
from control.services import destination_health
from control.services.accounts import remotes
from control.services.destinations import remote_rules
from control.services.origin import AuditOrigin


class RemoteAddForm(ServiceForm):
    secret_key = secret_key_field("The secret key is stored encrypted.", required=True)

    class Meta:
        model = Remote
        fields = ["tenant", "name", "url", "region", "access_key"]
        help_texts = {
            "name": "Replication rules refer to it as arn:minio:replication::NAME:BUCKET.",
            "url": "http://HOST:PORT or https://HOST",
            "region": f"The region used to sign requests, usually {remotes.DEFAULT_REGION}.",
        }

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Remote:
        chosen = {name: given[name] for name in remotes.FIELDS}
        return remotes.create(given["tenant"], given["name"], chosen, key_ring=get_deployment().key_ring, origin=origin)


class RemoteChangeForm(ServiceForm):
    secret_key = secret_key_field(
        "Leave empty to keep the current secret key. A URL of another server needs it again.", required=False
    )

    class Meta:
        model = Remote
        fields = ["url", "region", "access_key", "paused"]
        help_texts = {"paused": "Nothing is sent, and replication waits. A restore pauses all remotes."}

    def change(self, row: Remote, given: dict[str, Any], origin: AuditOrigin) -> Remote:
        chosen = {name: given[name] for name in remotes.FIELDS if name != "secret_key" or given[name]}
        return remotes.update(row, chosen, key_ring=get_deployment().key_ring, origin=origin, paused=given["paused"])


@admin.register(Remote)
class RemoteAdmin(DestinationAdmin):
    list_display = ("name", "tenant", "url", "state", "current_error")
    list_filter = ("paused", "tenant")
    list_select_related = ("tenant",)
    search_fields = ("name", "url", "tenant__name")
    readonly_fields = ("tenant", "name", "url", "region", "access_key", "used_by", "created_at")
    add_form_class = RemoteAddForm
    change_form_class = RemoteChangeForm
    removable = True
    deletion_warning = "Nothing more will be replicated to this endpoint."
    tenant_paths = ("tenant",)
    test_description = "Checks the saved key, and the buckets that rules name. Nothing is written."

    def get_changeform_initial_data(self, request: HttpRequest) -> dict[str, Any]:
        return {"region": remotes.DEFAULT_REGION, **super().get_changeform_initial_data(request)}

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        if (row := context["original"]) is not None:
            context = context | {"rule_warnings": remote_rules.orphan_problems(remote_rules.buckets_using(row))}
        return super().render_change_form(request, context, *args, **kwargs)

    def render_delete_form(self, request: HttpRequest, context: dict[str, Any]) -> Any:
        response = super().render_delete_form(request, context)
        if users := self.used_by(context["object"]):
            response.context_data["deletion_warning"] = (
                f"These buckets stop replicating to it: {users}. Their rules must be saved again even for a new remote "
                "of this name. To change the URL or the key, edit the remote instead."
            )
        return response

    def response_add(self, request: HttpRequest, obj: Remote, post_url_continue: str | None = None) -> HttpResponse:
        return self._warn_of_problems(request, obj) or super().response_add(request, obj, post_url_continue)

    def response_change(self, request: HttpRequest, obj: Remote) -> HttpResponse:
        return self._warn_of_problems(request, obj) or super().response_change(request, obj)

    def _warn_of_problems(self, request: HttpRequest, row: Remote) -> HttpResponse | None:
        """Open the remote's page, which shows the problems, instead of reporting a success."""
        if not destination_health.remote_warnings(row):
            return None
        messages.warning(request, f"The remote {row} was saved, but replication to it does not work yet.")
        return HttpResponseRedirect(self.page_url(row))

    @admin.display(description="Used by")
    def used_by(self, remote: Remote) -> str | None:
        return first_names(remote_rules.buckets_using(remote).values_list("name", flat=True)) or None

    def remove(self, row: Remote, origin: AuditOrigin) -> None:
        remotes.delete(row, origin=origin)
