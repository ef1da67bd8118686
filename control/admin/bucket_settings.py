"""Console pages for bucket settings. Each tab shows one S3 configuration as a form and as a raw document.

Reads and writes go through the S3 API, which validates and authorizes them. `setting_checks` refuses what S3 accepts
although it cannot work.
"""

from __future__ import annotations

import hashlib
import json
from http import HTTPStatus
from typing import Any, Final
from xml.etree.ElementTree import Element

from django.contrib import messages
from django.contrib.admin import ModelAdmin
from django.core.exceptions import PermissionDenied
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path
from django.utils.decorators import method_decorator
from django.views.decorators.csrf import csrf_protect

from control.admin.base import origin_of
from control.admin.confirmation import (
    confirmation_page,
    is_confirmed,
)
from control.admin.form_errors import error_text
from control.admin.object_browser.bucket_tabs import tab_links, url_name
from control.admin.object_browser.views import IDENTITY_PARAM, BucketView, may_write
from control.admin.setting_checks import fails_test_event, new_mistakes, stored_warnings
from control.admin.setting_confirmations import confirmation_for
from control.bucket_settings.cli_json import is_json, json_to_xml, unwrap
from control.bucket_settings.elements import UnreadableDocument
from control.bucket_settings.fields import (
    SettingsTab,
    apply_form,
    is_empty_document,
    new_rule_inputs,
    rule_inputs,
    tab_for_bucket,
    tab_inputs,
    with_choices,
)
from control.bucket_settings.quotas import parse_quota
from control.bucket_settings.refusals import form_mistakes, in_words_of_form, without_position
from control.bucket_settings.tabs import EVENTS, QUOTA, TABS
from control.deployment import get_deployment
from control.models import Remote, Webhook
from control.object_access import audit_trail
from control.object_access.client import GatewayError
from control.services.accounts.limits import QUOTA_FIELDS
from control.services.buckets import buckets
from control.services.tiers import RESERVED_NAMES
from dataplane.contracts.buckets import DocumentKind
from dataplane.contracts.objects import STORAGE_CLASSES
from dataplane.errors import DomainError
from dataplane.metadata.models import TierRow

FORM: Final = "form"
DELETION: Final = "deletion"
"""The value of the `what` field that deletes the configuration.

`FORM` saves the form, and any other value saves the raw document.
"""
MAX_SUGGESTED: Final = 200
MIN_ROWS: Final = 12
MAX_ROWS: Final = 40
"""The maximum height of the document editor, in lines."""
_OPTIONAL_DOCUMENTS: Final = {
    "cors": DocumentKind.CORS,
    "lifecycle": DocumentKind.LIFECYCLE,
    "policy": DocumentKind.POLICY,
    "replication": DocumentKind.REPLICATION,
    "website": DocumentKind.WEBSITE,
}
"""The documents for which S3 responds with 404 until they are set, by tab."""


def settings_urls(admin: ModelAdmin[Any]) -> list[URLPattern]:
    """Return the URL patterns of the settings tabs, to be mounted under `admin`."""
    return [
        path(
            f"settings/<str:bucket>/{tab.name}/",
            admin.admin_site.admin_view((QuotaView if tab is QUOTA else SettingsView).as_view(admin=admin, tab=tab)),
            name=url_name(tab.name),
        )
        for tab in TABS.values()
    ]


class SettingsView(BucketView):
    tab: Any = None  # `as_view` sets this.

    def get(self, request: HttpRequest) -> HttpResponse:
        stored = self.stored()
        for warning in stored_warnings(self.bucket, self.tab, stored) if stored else ():
            messages.warning(request, warning)
        return self._render_tab(request, stored)

    @method_decorator(csrf_protect)
    def post(self, request: HttpRequest) -> HttpResponse:
        """Save the submitted form or document. If the store rejects it, display it again with the error."""
        if not may_write(request):
            raise PermissionDenied
        stored, submitted, root = self.stored(), request.POST.get("document", ""), None
        if request.POST.get("seen") != _digest(stored):
            refusal = "Your change was not saved, because someone else changed these settings. Review them and retry."
            unsaved = self._entered(request, submitted)
            return self._render_tab(request, stored, refusal=refusal, unsaved=unsaved, status=HTTPStatus.CONFLICT)
        is_form = request.POST.get("what") == FORM
        try:
            if is_form:
                root = self._apply_form(request, submitted)
                submitted = "" if self.tab.removable and is_empty_document(self.tab, root) else self.tab.write(root)
            elif request.POST.get("what") == DELETION:
                submitted = ""
            document = unwrap(submitted)
            if self.tab.operation and is_json(document):
                document = json_to_xml(self.tab.operation, document)
            mistakes = [] if root is None else form_mistakes(self.tab, root, stored)
            if refusal := " ".join(mistakes or new_mistakes(self.bucket, self.tab, stored, document)):
                return self._render_tab(
                    request, stored, submitted, root, refusal=refusal, status=HTTPStatus.BAD_REQUEST
                )
            question = confirmation_for(self.bucket, self.tab, stored, document, removes_rule="remove" in request.POST)
            if question is not None and not is_confirmed(request, question):
                return confirmation_page(request, question)
            self.save(request, document)
        except GatewayError as error:
            message = in_words_of_form(self.tab, submitted, str(error)) if is_form else str(error)
            message = without_position(message) if is_json(unwrap(submitted)) and self.tab.operation else message
            return self._render_tab(request, stored, submitted, root, refusal=message, status=error.status)
        except (UnreadableDocument, DomainError) as error:
            message = error_text(error) if isinstance(error, DomainError) else str(error)
            return self._render_tab(request, stored, submitted, root, refusal=message, status=HTTPStatus.BAD_REQUEST)
        if self.tab is EVENTS and fails_test_event(self.bucket, origin_of(request).request_id):
            messages.error(request, "The settings are stored, but the test event failed. Events are retried for a day.")
        else:
            done = "saved" if document else "deleted"
            messages.success(request, f"{self.tab.title} settings {done} for {self.bucket.name}.")
        return HttpResponseRedirect(self.address(url_name(self.tab.name)))

    def stored(self) -> str:
        """Return the bucket's configuration document for this tab, or an empty string if it has none."""
        # Avoid a 404, which the charts would count as an error, unless the user is trying out an identity.
        kind = _OPTIONAL_DOCUMENTS.get(self.tab.name)
        if kind and IDENTITY_PARAM not in self.request.GET and not self.bucket.documents.filter(kind=kind).exists():
            return ""
        try:
            return self.objects.request("GET", query=[(self.tab.parameter, "")]).body.decode()
        except GatewayError as refusal:
            if refusal.status == HTTPStatus.NOT_FOUND and refusal.code != "NoSuchBucket":
                return ""
            raise

    def save(self, request: HttpRequest, text: str) -> None:
        """Store the configuration document and write an audit entry. Empty text deletes a removable configuration."""
        method = "PUT" if text or not self.tab.removable else "DELETE"
        self.objects.request(method, query=[(self.tab.parameter, "")], body=text.encode())
        audit_trail.record(
            origin_of(request), "bucket.change_settings", self.bucket, self.tab.name, identity=self.acting_as
        )

    def _entered(self, request: HttpRequest, submitted: str) -> str:
        """Return the document that a stale submission would have stored, so that the user can copy from it."""
        if request.POST.get("what") != FORM:
            return "" if request.POST.get("what") == DELETION else submitted
        try:
            return str(self.tab.write(self._apply_form(request, submitted)))
        except UnreadableDocument, DomainError:
            return submitted

    def _apply_form(self, request: HttpRequest, base: str) -> Element:
        """Apply the submitted fields to `base`, the document from which the form was rendered, and return the
        result.
        """
        tab: SettingsTab = tab_for_bucket(self.tab, self.bucket.name)
        removed = request.POST.get("remove", "")
        root = tab.read(base or tab.empty)
        given = {name: [str(each) for each in values] for name, values in request.POST.lists()}
        if self.tab is EVENTS:
            given |= {
                key: list(map(self._webhook_arn, texts)) for key, texts in given.items() if key.endswith("-webhook")
            }
        remove = int(removed) if removed.isdecimal() and len(removed) < 6 else None
        apply_form(tab, root, given, add="add" in request.POST, remove=remove)
        return root

    def _render_tab(
        self,
        request: HttpRequest,
        stored: str,
        submitted: str | None = None,
        root: Element | None = None,
        *,
        refusal: str = "",
        unsaved: str = "",
        status: int = 200,
    ) -> HttpResponse:
        """Render the tab. After a failed save, `submitted` and `root` hold the rejected input as text and as a tree."""
        suggestions = self._suggestions()
        tab = with_choices(tab_for_bucket(self.tab, self.bucket.name), suggestions)
        assert self.admin is not None
        text = stored if submitted is None else submitted
        is_readable = True
        if root is None:
            try:
                root = tab.read(text or tab.empty)
                text = tab.write(root) if stored and submitted is None else text
            except UnreadableDocument:
                root, is_readable = tab.read(tab.empty), False
        context = {
            "title": f"{tab.title} settings for {self.bucket.name}",
            "tab": tab,
            "refusal": refusal,
            "unsaved": unsaved,
            "seen": _digest(stored),
            "is_stored": bool(stored),
            "document": text,
            "example": tab.write(tab.read(tab.example)) if tab.example else "",
            "document_rows": min(max(MIN_ROWS, text.count("\n") + 2), MAX_ROWS),
            "is_readable": is_readable,
            "inputs": tab_inputs(tab, root),
            "rules": list(rule_inputs(tab, root)),
            "new_rule": new_rule_inputs(tab),
            "suggestions": suggestions,
            "may_add_webhooks": self.admin.admin_site.get_model_admin(Webhook).has_add_permission(request),
            "may_add_remotes": self.admin.admin_site.get_model_admin(Remote).has_add_permission(request),
        }
        return self.render(request, "control/admin/bucket_settings.html", context, status=status)

    def render(
        self, request: HttpRequest, template: str, context: dict[str, Any], *, status: int = 200
    ) -> TemplateResponse:
        """Render a template with the tab bar, so that error pages have it too."""
        _, mark, query = self.address(url_name(self.tab.name)).partition("?")
        tabs = tab_links(self.bucket, self.tab.name, mark + query)
        return super().render(request, template, {"tabs": tabs, **context}, status=status)

    def _suggestions(self) -> dict[str, list[tuple[str, str]]]:
        """Return the tab's autocomplete lists by name, each as pairs of value and description."""
        fields = (*self.tab.fields, *(self.tab.rules.fields if self.tab.rules else ()))
        return {each.suggests: self._suggested(each.suggests) for each in fields if each.suggests}

    def _webhook_arn(self, text: str) -> str:
        """Return the ARN for a webhook's name. An ARN and an empty field stay as they are."""
        if not (name := text.strip()) or ":" in name:
            return text
        return f"arn:aws:sns:{self.bucket.region.name}:{self.bucket.tenant.name}:{name}"

    def _suggested(self, what: str) -> list[tuple[str, str]]:
        tenant = self.bucket.tenant
        match what:
            case "webhooks":
                rows = tenant.webhooks.all()[:MAX_SUGGESTED]
                return [
                    (row.minio_arn if ":" in row.lookup_name else self._webhook_arn(row.name), row.redacted_url)
                    for row in rows
                ]
            case "remotes":
                return [(name, f"The remote {name}") for name in tenant.remotes.values_list("name", flat=True)]
            case "classes":
                is_local = self.bucket.region.name == get_deployment().regional.region
                tiers = TierRow.objects.values_list("name", flat=True)[:MAX_SUGGESTED] if is_local else ()
                classes = [name for name in STORAGE_CLASSES if name not in (*RESERVED_NAMES, *tiers)]
                return [(name, "remote tier") for name in tiers] + [(name, "") for name in classes]
            case "keys":
                names = tenant.encryption_keys.values_list("name", flat=True)[:MAX_SUGGESTED]
                return [(f"alias/{name}", "") for name in names]
            case _:
                others = tenant.buckets.order_by("name").values_list("name", flat=True)[:MAX_SUGGESTED]
                return [(name, "") for name in others]


class QuotaView(SettingsView):
    """The quota tab. S3 has no quotas, so it edits the bucket's own fields, in the format of the REST API."""

    def _select_identity(self, request: HttpRequest) -> None:
        """Do nothing, because the console user changes quotas directly and needs no app identity."""

    def stored(self) -> str:
        return json.dumps({field: getattr(self.bucket, field) for field in QUOTA_FIELDS})

    def save(self, request: HttpRequest, text: str) -> None:
        buckets.set_quota(self.bucket, parse_quota(text), origin=origin_of(request))


def _digest(stored: str) -> str:
    """Return a document's digest, which is used to detect changes since the page was rendered."""
    return hashlib.sha256(stored.encode()).hexdigest()
