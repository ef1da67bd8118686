"""The state, the last error and the Test button that the pages of webhooks, remotes and tiers share."""

from __future__ import annotations

from typing import Any

from django.contrib import admin, messages
from django.core.exceptions import PermissionDenied
from django.http import Http404, HttpRequest, HttpResponse, HttpResponseRedirect
from django.urls import URLPattern, path, reverse
from django.utils.text import Truncator
from django.views.decorators.http import require_POST

from control.admin.base import ConsoleAdmin, label_column, origin_of
from control.admin.form_errors import error_text
from control.admin.tenancy import tenant_of
from control.services import destination_health
from control.services.destination_health import Destination, DestinationState
from dataplane.errors import DomainError

LISTED_ERROR_CHARACTERS = 120
_COLORS = {"working": "success", "failing": "danger", "paused": "info", "disabled": "warning"}


class DestinationAdmin(ConsoleAdmin):
    change_form_outer_before_template = "control/admin/destination_health.html"
    editable_by_tenants = False  # Only operators may choose where nodes send requests.
    test_description = ""
    """A sentence that says what the test does."""

    def get_urls(self) -> list[URLPattern]:
        view = self.admin_site.admin_view(require_POST(self.test_view))
        return [path("<int:pk>/test/", view, name=self._url_name("test")), *super().get_urls()]

    def get_row(self, request: HttpRequest, pk: int) -> Any:
        if (row := self.get_object(request, str(pk))) is None:
            raise Http404(f"There is no such {self.opts.verbose_name}.")
        return row

    def page_url(self, row: Destination, page: str = "change") -> str:
        return reverse(f"admin:{self._url_name(page)}", args=[row.pk])

    def may_test(self, request: HttpRequest, row: Destination) -> bool:
        """Let tenant admins test their own destinations, unless an operator has stopped all sending to them."""
        if tenant_of(request) is None:
            return self.has_change_permission(request, row)
        is_stopped = destination_health.health_of(row).state in (DestinationState.PAUSED, DestinationState.DISABLED)
        return not (self.shared_by_tenants or is_stopped) and self.has_view_permission(request, row)

    def test_view(self, request: HttpRequest, pk: int) -> HttpResponse:
        row = self.get_row(request, pk)
        if not self.may_test(request, row):
            raise PermissionDenied
        try:
            destination_health.check(row, request_id=origin_of(request).request_id)
        except DomainError as error:
            messages.error(request, error_text(error))
        else:
            messages.success(request, f"The {self.opts.verbose_name} {row} passed the test.")
        return HttpResponseRedirect(self.page_url(row))

    def render_change_form(self, request: HttpRequest, context: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        if (row := context["original"]) is not None:
            context = context | {
                "health": destination_health.health_of(row, for_tenant=tenant_of(request) is not None),
                "test_url": self.page_url(row, "test") if self.may_test(request, row) else "",
                "test_description": self.test_description,
            }
        return super().render_change_form(request, context, *args, **kwargs)

    @label_column("State", _COLORS)
    def state(self, row: Destination) -> str:
        return destination_health.health_of(row).state.value

    @admin.display(description="Problem")
    def current_error(self, row: Destination) -> str | None:
        state, error, _ = destination_health.health_of(row)
        shown = Truncator(error.replace("`", "")).chars(LISTED_ERROR_CHARACTERS)
        return shown if state is DestinationState.FAILING else None

    def _url_name(self, page: str) -> str:
        return f"{self.opts.app_label}_{self.opts.model_name}_{page}"
