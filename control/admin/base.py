"""Base classes for console pages, which make changes through services and show service errors on the form.

Only this module uses django-unfold's `ModelAdmin`, so that falling back to the stock admin remains possible.
"""

from __future__ import annotations

import copy
import re
import uuid
from collections.abc import Callable, Iterable
from typing import Any, TypeVar, cast

from django import forms
from django.conf import settings
from django.contrib import messages
from django.contrib.admin import ModelAdmin as StockModelAdmin
from django.contrib.admin.utils import get_fields_from_path
from django.db import connection, models, router, transaction
from django.db.models import Max
from django.http import HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import reverse
from django.utils.decorators import method_decorator
from django.utils.html import format_html
from django.utils.text import capfirst
from django.views.decorators.csrf import csrf_protect
from unfold.admin import ModelAdmin
from unfold.contrib.filters.admin import AutocompleteSelectFilter
from unfold.decorators import display
from unfold.widgets import UnfoldAdminPasswordWidget

from control.admin.confirmation import ConfirmationRequired, assuming_consent, confirmation_page, digest_of
from control.admin.deleted_rows import describe_deleted
from control.admin.form_errors import add_service_error, error_text
from control.admin.rehearsal import rehearse
from control.admin.tenancy import TenantScopedAdmin
from control.models import AdminUser, App, AuditEntry, Tenant
from control.request_ids import request_id_of
from control.services.origin import AuditOrigin
from dataplane.errors import Conflict, DomainError, NoSuchResource

DisplayMethod = TypeVar("DisplayMethod", bound=Callable[..., str])

MAX_LISTED_CHOICES = 100
"""The number of tenants or apps above which forms and filters offer a search instead of listing them all."""
_SECRET_COLUMN = re.compile(r"password|sealed|hash|digest|^url(__|$)")


def origin_of(request: HttpRequest) -> AuditOrigin:
    user = cast(AdminUser, request.user)
    return AuditOrigin(actor=f"user:{user.get_username()}", request_id=request_id_of(request))


def label_column(
    description: str, colors: dict[str, str], *, ordering: str | None = None
) -> Callable[[DisplayMethod], DisplayMethod]:
    """Return a decorator that shows a column's values as coloured labels: `success`, `info`, `warning` or `danger`."""
    return cast(
        Callable[[DisplayMethod], DisplayMethod], display(description=description, label=colors, ordering=ordering)
    )


def secret_key_field(help_text: str, *, required: bool) -> forms.CharField:
    """Return a form field for the secret key of another object store."""
    widget = UnfoldAdminPasswordWidget(attrs={"autocomplete": "new-password"})
    return forms.CharField(max_length=256, required=required, widget=widget, help_text=help_text)


def count_label(number: int, what: str) -> str:
    return f"{number:,} {what}{'' if number == 1 else 's'}"


def related_rows_link(
    owner: models.Model, model: str, rows: models.QuerySet[Any], what: str, *, field: str = ""
) -> str:
    """Return a link to the rows of `model` that belong to `owner`, labelled with their count.

    `field` names the foreign key if it differs from the owner's model name.
    """
    url = reverse(f"admin:control_{model}_changelist")
    query = f"{field or owner._meta.model_name}__id__exact={owner.pk}"
    return format_html('<a href="{}?{}">{}</a>', url, query, count_label(rows.count(), what))


def _forbid_framing(response: HttpResponse) -> HttpResponse:
    """Undo Unfold's `SAMEORIGIN`. A console below a path shares its origin with pages that tenants upload."""
    response["X-Frame-Options"] = settings.X_FRAME_OPTIONS
    return response


class _NonAtomicAdmin(StockModelAdmin):  # type: ignore[type-arg]
    """An admin whose change and delete views are not wrapped in a transaction.

    A service that spans both databases commits step by step, and a later failure in the view must not roll back its
    first step. `ServiceForm` opens the transaction for all other changes.
    """

    @method_decorator(csrf_protect)
    def changeform_view(
        self,
        request: HttpRequest,
        object_id: str | None = None,
        form_url: str = "",
        extra_context: dict[str, Any] | None = None,
    ) -> Any:
        try:
            return self._changeform_view(request, object_id, form_url, extra_context)  # type: ignore[attr-defined]
        except ConfirmationRequired as required:
            return confirmation_page(request, required.confirmation)

    @method_decorator(csrf_protect)
    def delete_view(
        self, request: HttpRequest, object_id: str, extra_context: dict[str, Any] | None = None
    ) -> HttpResponse:
        try:
            return self._delete_view(request, object_id, extra_context)  # type: ignore[attr-defined,no-any-return]
        except DomainError as error:
            messages.error(request, error_text(error))
            name = f"admin:{self.opts.app_label}_{self.opts.model_name}_change"
            return HttpResponseRedirect(reverse(name, args=[object_id]))


class ServiceForm(forms.ModelForm):  # type: ignore[type-arg]
    """A form that calls a service as its last validation step, so that service errors appear next to the input.

    `is_valid()` therefore writes to the database. The admin calls it once per POST. `create` and `change` run in one
    transaction. If they ask for confirmation, they are first rehearsed, so that a refusal comes before the question.

    A change form saves all of its fields, so it could undo a change that was made after it was opened. To detect this,
    the page submits a digest of the initial values in the hidden input `seen`.
    """

    request: HttpRequest
    commits_in_steps = False
    """Whether the service must commit its own transactions, and completes or undoes them itself."""

    def __init__(self, *arguments: Any, **options: Any) -> None:
        super().__init__(*arguments, **options)
        if not self.instance._state.adding:
            # After Back, a browser would otherwise restore old values into a page that has the current digest.
            for field in self.fields.values():
                field.widget.attrs.setdefault("autocomplete", "off")

    def create(self, given: dict[str, Any], origin: AuditOrigin) -> models.Model:
        raise PermissionError(f"{self._meta.model.__name__} rows cannot be created manually")

    def change(self, row: Any, given: dict[str, Any], origin: AuditOrigin) -> models.Model:
        raise PermissionError(f"{self._meta.model.__name__} rows cannot be changed manually")

    def seen_digest(self) -> str:
        """Return the digest for the page. A redisplayed form keeps its digest, because it also keeps its old values."""
        return "" if self.instance._state.adding else self.data.get("seen") or self._initial_digest()

    def check_conflict(self, locked_row: models.Model | None = None) -> None:
        """Raise `ValidationError` if saving would overwrite a change that was made after the form was opened.

        This does not lock the row, because each service has its own lock order. To detect a change that an API makes
        during the request too, `change` can take its service's lock and repeat the check with `locked_row`.
        """
        current = self if locked_row is None else type(self)(self.data, instance=locked_row)
        seen = self.data.get("seen")
        # Submitting the stored values overwrites nothing.
        if seen and seen != current._initial_digest() and current.has_changed():
            message = format_html(
                "Your changes were not saved, because this {} was changed after you opened this form. "
                '<a class="underline" href="{}">Load the current values</a> and make your changes again.',
                self.instance._meta.verbose_name,
                self.request.get_full_path(),
            )
            raise forms.ValidationError(message, code="conflict")

    def _initial_digest(self) -> str:
        """Return a digest of the stored editable values."""
        values = {}
        for name, field in self.fields.items():
            if not field.disabled and not isinstance(field.widget, forms.PasswordInput):
                value = self.initial.get(name)
                values[name] = sorted(map(str, value)) if isinstance(value, list) else value
        return digest_of(values)

    def full_clean(self) -> None:
        """Ask for optional secrets again after an error. The page omits them, so a retry would silently lose them."""
        super().full_clean()
        if self.errors:
            for name, field in self.fields.items():
                if isinstance(field.widget, forms.PasswordInput) and not field.required and self.cleaned_data.get(name):
                    self.add_error(name, "Enter this value again. Secrets are cleared after an error.")

    def _post_clean(self) -> None:
        # Skip super(), because the service checks names, uniqueness and limits with better messages.
        try:
            self.check_conflict()
            if not self.errors:
                self.instance = self._call_service() if self.commits_in_steps else self._save_atomically()
        except DomainError as error:
            add_service_error(self, error)
        except forms.ValidationError as error:
            self.add_error(None, error)

    def _save_atomically(self) -> models.Model:
        try:
            with transaction.atomic(), transaction.atomic(using=router.db_for_write(self._meta.model)):
                if self.data.get("seen") and not self.instance._state.adding:
                    self.check_conflict(self._wait_for_other_forms())
                return self._call_service()
        except ConfirmationRequired:
            with assuming_consent(self.request):
                rehearse(self._call_service)
            raise

    def _wait_for_other_forms(self) -> models.Model:
        """Let one form at a time save the row, and return its current values."""
        opts, pk = self.instance._meta, self.instance.pk
        with connection.cursor() as cursor:
            cursor.execute("SELECT pg_advisory_xact_lock(hashtextextended(%s, 0))", [f"form/{opts.label}/{pk}"])
        current: models.Model | None = self._meta.model._default_manager.filter(pk=pk).first()
        if current is None:
            raise NoSuchResource(str(opts.verbose_name), str(self.instance))
        return current

    def _call_service(self) -> models.Model:
        if self.instance._state.adding:  # An unsaved row may already have a primary key.
            return self.create(self.cleaned_data, origin_of(self.request))
        return self.change(copy.copy(self.instance), self.cleaned_data, origin_of(self.request))

    def save(self, commit: bool = True) -> Any:
        return self.instance

    def save_m2m(self) -> None:
        """Do nothing, because the service has already saved all relations."""


class ConsoleAdmin(TenantScopedAdmin, ModelAdmin, _NonAtomicAdmin):
    """The base class of the console's model admins.

    It is read-only unless a subclass sets `add_form_class` or `change_form_class`, or sets `removable` and implements
    `remove`.
    """

    add_form_class: type[ServiceForm] | None = None
    change_form_class: type[ServiceForm] | None = None
    removable = False
    deletion_warning = ""
    """The consequences of deleting a row, shown on the confirmation page."""
    change_form_before_template: Any = "control/admin/form_digest.html"  # Unfold declares these two as None.
    change_form_outer_before_template: Any = None
    delete_confirmation_template = "control/admin/delete_confirmation.html"
    actions = None  # Bulk actions are disabled, because each change needs its own service call and audit entry.
    list_per_page = 50
    show_full_result_count = False
    list_filter_submit = True

    def changelist_view(self, request: HttpRequest, extra_context: dict[str, Any] | None = None) -> Any:
        title = {"title": capfirst(self.opts.verbose_name_plural)}  # This replaces "Select bucket to change".
        return _forbid_framing(super().changelist_view(request, title | (extra_context or {})))

    def changeform_view(self, request: HttpRequest, *arguments: Any, **options: Any) -> Any:
        return _forbid_framing(super().changeform_view(request, *arguments, **options))

    def lookup_allowed(self, lookup: str, value: Any, request: HttpRequest) -> bool:
        """Refuse filters such as `?password__startswith=`, which would reveal a hidden column piece by piece."""
        return not _SECRET_COLUMN.search(lookup) and super().lookup_allowed(lookup, value, request)

    def get_autocomplete_fields(self, request: HttpRequest) -> list[str]:
        return [field.name for field in self.opts.fields if self._has_many_choices(request, field)]

    def get_list_filter(self, request: HttpRequest) -> Any:
        return [
            (each, AutocompleteSelectFilter)
            if isinstance(each, str) and self._has_many_choices(request, get_fields_from_path(self.model, each)[-1])
            else each
            for each in super().get_list_filter(request)
        ]

    def _has_many_choices(self, request: HttpRequest, field: Any) -> bool:
        if field.related_model not in (App, Tenant):
            return False
        rows = self.admin_site.get_model_admin(field.related_model).get_queryset(request)
        return bool(rows.order_by()[MAX_LISTED_CHOICES:].exists())

    def get_changelist_instance(self, request: HttpRequest) -> Any:
        listing = super().get_changelist_instance(request)
        if not (listing.query or listing.has_active_filters):
            listing.full_result_count = listing.result_count  # This hides "Show all" on an unfiltered list.
        return listing

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        hidden_buttons = {"show_save_and_continue": False, "show_save_and_add_another": False}
        return super().render_change_form(request, context | hidden_buttons, *args, **kwargs)

    def get_deleted_objects(self, objs: Any, request: HttpRequest) -> Any:
        """Describe what goes with the row. Its service, and not Django, decides what prevents the deletion."""
        return describe_deleted(objs[0], self.deleted_with(objs[0])), {}, set(), []

    def render_delete_form(self, request: HttpRequest, context: dict[str, Any]) -> Any:
        row = context["object"]
        context |= {"deletion_warning": self.deletion_warning_for(row), "seen": digest_of(context["deleted_objects"])}
        try:
            context["rewritten"] = self.check_removal(row, origin_of(request))
        except DomainError as error:
            context["refusal"] = error_text(error)
        return super().render_delete_form(request, context)

    def deletion_warning_for(self, row: Any) -> str:
        return self.deletion_warning

    def deleted_with(self, row: Any) -> Iterable[models.QuerySet[Any]]:
        """Return the rows that `remove` deletes besides those that refer to `row`."""
        return ()

    def check_removal(self, row: Any, origin: AuditOrigin) -> list[str]:
        """Raise the error that `remove` would raise, or return the buckets and identities whose rules it rewrites.

        This rehearses the removal. Override it if `remove` is slow or has effects outside the databases.
        """

        def remove() -> list[str]:
            marked = AuditOrigin(origin.actor, request_id=uuid.uuid4().hex)
            last = AuditEntry.objects.aggregate(last=Max("pk", default=0))["last"]
            self.remove(copy.copy(row), marked)
            entries = AuditEntry.objects.filter(pk__gt=last, request_id=marked.request_id, after__has_key="former_name")
            # The names in other tenants' rules are not this tenant's to see.
            own = entries.filter(tenant__in=Tenant.objects.filter(pk=getattr(row, "tenant_id", 0)).values("name"))
            return sorted(set(own.values_list("target", flat=True)))

        return rehearse(remove) or []

    def remove(self, row: Any, origin: AuditOrigin) -> None:
        raise PermissionError(f"{self.model.__name__} rows cannot be deleted manually")

    def form_class_for(self, request: HttpRequest, obj: models.Model | None) -> type[ServiceForm] | None:
        return self.change_form_class if obj is not None else self.add_form_class

    def get_form(
        self, request: HttpRequest, obj: models.Model | None = None, change: bool = False, **kwargs: Any
    ) -> Any:
        form_class = self.form_class_for(request, obj)
        if form_class is not None and self._may_write(request, obj):
            kwargs["form"] = form_class
            kwargs["fields"] = list(form_class.base_fields)
            form: Any = super().get_form(request, obj, change, **kwargs)
            form.request = request  # The form class is created for each request.
            return form
        return super().get_form(request, obj, change, **kwargs)

    def get_fields(self, request: HttpRequest, obj: models.Model | None = None) -> Any:
        shown = self.get_readonly_fields(request, obj) if obj is not None else ()
        return [*self._editable(request, obj), *shown]

    def get_readonly_fields(self, request: HttpRequest, obj: models.Model | None = None) -> Any:
        editable = self._editable(request, obj)
        return [name for name in self.readonly_fields if name not in editable]

    def has_add_permission(self, request: HttpRequest) -> bool:
        return self.add_form_class is not None and super().has_add_permission(request)

    def has_change_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return self.change_form_class is not None and super().has_change_permission(request, obj)

    def has_delete_permission(self, request: HttpRequest, obj: Any = None) -> bool:
        return self.removable and super().has_delete_permission(request, obj)

    def save_model(self, request: HttpRequest, obj: Any, form: Any, change: bool) -> None:
        """Do nothing, because the form's service has already saved the object."""

    def delete_model(self, request: HttpRequest, obj: Any) -> None:
        seen = request.POST.get("seen")
        if seen and seen != digest_of(describe_deleted(obj, self.deleted_with(obj))):
            raise Conflict(
                f"Nothing was deleted, because what belongs to this {self.opts.verbose_name} has changed since you "
                "were asked. Choose Delete again to see the current list."
            )
        self.remove(obj, origin_of(request))

    def log_deletions(self, request: HttpRequest, queryset: Any) -> Any:
        """Do nothing. Django would add the deletion to the row's history before the service can refuse it."""

    def _editable(self, request: HttpRequest, obj: models.Model | None) -> list[str]:
        form_class = self.form_class_for(request, obj)
        return list(form_class.base_fields) if form_class and self._may_write(request, obj) else []

    def _may_write(self, request: HttpRequest, obj: models.Model | None) -> bool:
        return self.has_add_permission(request) if obj is None else self.has_change_permission(request, obj)
