"""Console pages for buckets. A page that needs a bucket's regional database runs in that region."""

from __future__ import annotations

from typing import Any

from django import forms
from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.db.models import Q, QuerySet
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.template.response import TemplateResponse
from django.urls import URLPattern, path, reverse
from django.utils.html import format_html
from unfold.widgets import UnfoldAdminIntegerFieldWidget, UnfoldBooleanSwitchWidget

from control.admin.base import ConsoleAdmin, ServiceForm, count_label, label_column
from control.admin.bucket_settings import settings_urls
from control.admin.charts import charts_of
from control.admin.confirmation import (
    Confirmation,
    require_confirmation,
)
from control.admin.members.urls import member_urls
from control.admin.object_browser.bucket_tabs import tab_links
from control.admin.object_browser.folders import object_urls
from control.admin.object_browser.pages import UNFINISHED, versioning_of
from control.admin.object_browser.views import FOLDER
from control.admin.tables.views import table_urls
from control.admin.tenancy import tenant_of
from control.admin.usage import SizeField, attach_usage, format_with_quota, usage_of
from control.deployment import get_deployment
from control.models import Bucket, BucketPhase, Node, NodeState
from control.models.bucket import BucketCompression
from control.relations import bucket_relations
from control.services.accounts import limits
from control.services.buckets import buckets, public_access
from control.services.origin import AuditOrigin
from control.services.topology.failure_tolerance import current_policy
from control.sizes import format_limit, in_units
from control.statistics.bucket_usage import attach_object_counts, attach_savings, attach_upload_bytes, saving_of
from dataplane.contracts.buckets import Versioning
from dataplane.metadata.models import BucketStateRow, UploadRow


class BucketAddForm(ServiceForm):
    commits_in_steps = True
    enable_versioning = forms.BooleanField(
        required=False,
        label="Versioning",
        help_text="Keep old versions, so that overwritten and deleted objects can be restored.",
        widget=UnfoldBooleanSwitchWidget,
    )
    enable_lock = forms.BooleanField(
        required=False,
        label="Object lock",
        help_text="Allow versions to be protected from deletion. This enables versioning and cannot be disabled later.",
        widget=UnfoldBooleanSwitchWidget,
    )
    quota_bytes = SizeField(label="Size quota", help_text="For example, 10GiB. Leave empty for no limit.")
    quota_objects = forms.IntegerField(
        required=False,
        label="Object quota",
        help_text="Includes old versions and delete markers. Leave empty for no limit.",
        widget=UnfoldAdminIntegerFieldWidget,
    )

    class Meta:
        model = Bucket
        fields = ["name", "tenant", "region"]
        help_texts = {"name": "Use 3 to 63 lowercase letters, digits, hyphens and dots. New buckets are private."}

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        field: Any = self.fields["region"]
        local = Q(name=get_deployment().regional.region)
        served = Q(pk__in=Node.objects.exclude(state=NodeState.REMOVED).values("region"))
        field.queryset, field.initial = field.queryset.filter(local | served), field.queryset.filter(local).first()

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> Bucket:
        quota = {field: given[field] for field in limits.QUOTA_FIELDS}
        limits.check(quota)
        row = buckets.create(
            given["name"],
            tenant_id=given["tenant"].pk,
            region=given["region"].name,
            object_lock=given["enable_lock"],
            versioned=given["enable_versioning"],
            origin=origin,
            regional=get_deployment().regional,
        )
        row = buckets.set_quota(row, quota, origin=origin)
        enabled = BucketStateRow.objects.filter(pk=row.pk, versioning=Versioning.ENABLED)
        if given["enable_versioning"] and not enabled.exists():
            messages.warning(
                self.request, "Another request created this bucket without versioning. Enable it under Settings."
            )
        return row


class BucketChangeForm(ServiceForm):
    relations = forms.BooleanField(
        required=False,
        label="Relationships",
        help_text="Let relationships grant the tenant's apps access to this bucket.",
        widget=UnfoldBooleanSwitchWidget,
    )

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        self.fields["compression"].required = False
        self.initial["relations"] = bucket_relations.is_enabled(self.instance)
        if (stripe := current_policy(self.instance.region.name).target) is not None:
            self.fields["profile"].widget.attrs["placeholder"] = f"Automatic, currently {stripe.profile}"
        if tenant_of(self.request) is not None:  # The profile affects the capacity that all tenants share.
            profile = self.fields["profile"]
            profile.disabled = True
            profile.help_text = "The profile protects objects against drive failures. A super admin can change it."

    class Meta:
        model = Bucket
        fields = ["public_read", "compression", "profile"]
        labels = {"profile": "Erasure coding profile"}
        help_texts = {
            "public_read": "Let anyone download objects without signing in. A policy or ACL can also allow this.",
            "compression": (
                "Store new objects in less space. Clients see no difference, but the stored size reveals how "
                "repetitive an encrypted object is. The server default is off unless COMPRESS_OBJECTS is set."
            ),
            "profile": (
                "For example, 4+2 stores six shards, of which two can be lost. Leave empty to choose the profile by "
                "the number of drives."
            ),
        }

    def change(self, row: Bucket, given: dict[str, Any], origin: AuditOrigin) -> Bucket:
        if given["public_read"] and not row.public_read:
            consequence = "Anyone who can reach this server will be able to download its objects without signing in."
            require_confirmation(self.request, Confirmation(f"Make {row.name} public?", consequence, "Make public"))
        row = bucket_relations.set_enabled(row, on=given["relations"], origin=origin)
        row = buckets.set_compression(row, BucketCompression(given["compression"] or row.compression), origin=origin)
        row = buckets.set_profile(row, given["profile"] or buckets.DEFAULT_PROFILE, origin=origin)
        return buckets.set_public_access(row, allowed=given["public_read"], origin=origin)


class AccessFilter(admin.SimpleListFilter):
    title = "access"
    parameter_name = "access"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        return [("public", "Public"), ("private", "Private")]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Bucket]) -> QuerySet[Bucket]:
        if self.value() not in ("public", "private"):
            return queryset
        public = list(public_access.public_ids(queryset))
        return queryset.filter(pk__in=public) if self.value() == "public" else queryset.exclude(pk__in=public)


def _saving_label(row: Bucket) -> str | None:
    saved, usage = saving_of(row), usage_of(row)
    if saved is None or usage is None:
        return None
    if not saved:
        return "Nothing yet" if row.compression == BucketCompression.ON else None
    return f"{in_units(saved)} ({100 * saved // max(usage.bytes, saved)}%)"


def _settings_url(row: Bucket) -> str:
    return reverse("admin:control_bucket_change", args=[row.pk])


def _objects_url(row: Bucket) -> str:
    return _settings_url(row) if row.state == BucketPhase.CREATING else reverse(f"admin:{FOLDER}", args=[row.name])


@admin.register(Bucket)
class BucketAdmin(ConsoleAdmin):
    list_display = ("objects_link", "access", "size", "object_count", "tenant", "region", "created_at", "settings_link")
    list_display_links = None
    list_filter = ("state", "region", "tenant")
    list_select_related = ("tenant", "region")
    search_fields = ("name", "tenant__name")
    readonly_fields = ("name", "tenant", "region", "access", "lock", "compression", "state", "created_at")
    add_form_class = BucketAddForm
    change_form_class = BucketChangeForm
    removable = True
    deletion_warning = "The bucket is empty. Any tenant can then use its name."
    tenant_paths = ("tenant",)
    change_form_outer_before_template = "control/admin/bucket_tabs.html"

    class Media:
        css = {"all": ["control/settings.css"]}

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        row = kwargs.get("obj")
        tabs = [] if row is None else tab_links(row, "general")
        return super().render_change_form(request, context | {"tabs": tabs, "bucket": row}, *args, **kwargs)

    def get_urls(self) -> list[URLPattern]:
        overview = path("<int:pk>/overview/", self.admin_site.admin_view(self.overview), name="control_bucket_overview")
        return [
            overview,
            *member_urls(self),
            *object_urls(self),
            *settings_urls(self),
            *table_urls(self),
            *super().get_urls(),
        ]

    def overview(self, request: HttpRequest, pk: int) -> HttpResponse:
        """Show what a bucket holds, followed by its properties and charts."""
        if not self.has_view_permission(request):
            raise PermissionDenied
        if (row := self.get_object(request, str(pk))) is None:
            raise Http404("There is no such bucket.")
        attach_usage([row])
        attach_upload_bytes([row])
        attach_object_counts([row])
        attach_savings([row])
        facts = {
            "Size of all versions": self.size(row),
            "Saved by compression": _saving_label(row),
            "Objects": self.object_count(row, explains_versions=True),
            "Versioning": usage_of(row) and versioning_of(row).capitalize(),
            "Object lock": self.lock(row),
            "Tenant": row.tenant.name,
            "Region": row.region.name,
            "Standby": hasattr(row, "standby") and row.standby.region.name,
        }
        context = {
            "title": f"Overview of {row.name}",
            "bucket": row,
            "facts": facts,
            "tabs": tab_links(row, "overview"),
        }
        context = self.admin_site.each_context(request) | charts_of(request, row) | context
        return TemplateResponse(request, "control/admin/bucket_overview.html", context)

    def get_queryset(self, request: HttpRequest) -> QuerySet[Bucket]:
        return public_access.with_access_documents(super().get_queryset(request))

    def get_list_filter(self, request: HttpRequest) -> Any:
        return [AccessFilter, *super().get_list_filter(request)]

    def response_add(self, request: HttpRequest, obj: Bucket, post_url_continue: str | None = None) -> HttpResponse:
        """Open the new bucket's objects."""
        messages.success(request, f"The bucket {obj.name} was created.")
        return HttpResponseRedirect(_objects_url(obj))

    @admin.display(description="Name", ordering="name")
    def objects_link(self, row: Bucket) -> str:
        return format_html('<a class="anvil-link" href="{}">{}</a>', _objects_url(row), row.name)

    @admin.display(description="Actions")
    def settings_link(self, row: Bucket) -> str:
        return format_html(
            '<a class="anvil-link" href="{}" aria-label="Settings for {}">Settings</a>', _settings_url(row), row.name
        )

    def deleted_with(self, row: Bucket) -> list[QuerySet[Any]]:
        return [UploadRow.objects.filter(bucket_id=row.pk, completed=None)]

    def remove(self, row: Bucket, origin: AuditOrigin) -> None:
        buckets.delete(row, origin=origin, regional=get_deployment().regional)

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        listing = super().get_changelist_instance(request)
        listing.result_list = list(listing.result_list)
        attach_usage(listing.result_list)
        attach_upload_bytes(listing.result_list)
        attach_object_counts(listing.result_list)
        public_access.attach_public_objects(listing.result_list)
        return listing

    @label_column("Access", {"public": "warning"})
    def access(self, row: Bucket) -> str:
        return "public" if public_access.sources_of(row) else "private"

    @admin.display(description="Object lock")
    def lock(self, row: Bucket) -> str:
        return "Enabled" if row.object_lock else "Disabled"

    @admin.display(description="Objects")
    def object_count(self, row: Bucket, *, explains_versions: bool = False) -> str | None:
        if (usage := usage_of(row)) is None:
            return None
        current = getattr(row, "object_count", None)
        held = f"{usage.versions:,}" if current == usage.versions else count_label(usage.versions, "version")
        total = format_with_quota(held, row.quota_objects, "{:,}".format)
        if explains_versions and current != usage.versions:
            total += ", counting current objects, old versions and delete markers"
        return total if current in (None, usage.versions) else f"{current:,} ({total})"

    @admin.display(description="Size")
    def size(self, row: Bucket) -> str | None:
        usage = usage_of(row)
        if usage is None:
            return None
        parts = getattr(row, "upload_bytes", 0)
        total = format_with_quota(in_units(usage.bytes + parts), row.quota_bytes, format_limit)
        if not parts:
            return total
        link = '<span>{}, including <a class="anvil-link" href="{}">{} of unfinished uploads</a></span>'
        return format_html(link, total, reverse(f"admin:{UNFINISHED}", args=[row.name]), in_units(parts))
