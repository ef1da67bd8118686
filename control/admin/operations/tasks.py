"""Console pages for the background tasks and leases of this node's region. Tasks can be retried or cancelled."""

from __future__ import annotations

import json
from typing import Any

from django import forms
from django.contrib import admin
from django.db.models import QuerySet
from django.http import HttpRequest
from django.utils.html import format_html
from unfold.widgets import UnfoldBooleanSwitchWidget

from control.admin.base import ConsoleAdmin, ServiceForm, label_column
from control.services.origin import AuditOrigin
from control.services.repair import tasks
from dataplane.metadata.models import LeaseRow, TaskRow

ERROR_SHOWN_CHARACTERS = 120


class StateFilter(admin.SimpleListFilter):
    title = "state"
    parameter_name = "state"

    def lookups(self, request: HttpRequest, model_admin: Any) -> list[tuple[str, str]]:
        return [(state.value, state.value) for state in tasks.TaskDisplayState]

    def queryset(self, request: HttpRequest, queryset: QuerySet[TaskRow]) -> QuerySet[TaskRow]:
        value = self.value()
        return queryset if value not in set(tasks.TaskDisplayState) else queryset.filter(tasks.state_filter(value))


class TaskChangeForm(ServiceForm):
    try_again = forms.BooleanField(
        required=False,
        widget=UnfoldBooleanSwitchWidget,
        help_text="Retry the task now and reset its attempt count. To cancel the task, delete it.",
    )

    class Meta:
        model = TaskRow
        fields: list[str] = []

    def change(self, row: TaskRow, given: dict[str, Any], origin: AuditOrigin) -> TaskRow:
        return tasks.requeue(row.pk, origin=origin) if given["try_again"] else row


@admin.register(TaskRow)
class TaskAdmin(ConsoleAdmin):
    list_display = ("id", "kind", "state", "attempts", "due", "error")
    list_filter = (StateFilter, "kind")
    search_fields = ("=key", "=id")
    readonly_fields = (
        "kind", "key", "state", "priority", "attempts", "created", "due", "holder", "work", "last_error",
    )  # fmt: skip
    ordering = ("id",)
    change_form_class = TaskChangeForm
    removable = True

    def render_delete_form(self, request: HttpRequest, context: dict[str, Any]) -> Any:
        response = super().render_delete_form(request, context)
        response.context_data["deletion_warning"] = (
            f"The task is cancelled. {tasks.cost_of_cancelling(context['object'])}"
        )
        return response

    def remove(self, row: TaskRow, origin: AuditOrigin) -> None:
        tasks.cancel(row.pk, origin=origin)

    @label_column("State", {"pending": "info", "running": "success", "waiting": "warning", "dead": "danger"})
    def state(self, task: TaskRow) -> str:
        return tasks.state_of(task).value

    @admin.display(description="Last error")
    def error(self, task: TaskRow) -> str:
        return (task.last_error or "").replace("`", "")[:ERROR_SHOWN_CHARACTERS]

    @admin.display(description="Payload")
    def work(self, task: TaskRow) -> str:
        return _pretty(task.redacted_payload)


@admin.register(LeaseRow)
class LeaseAdmin(ConsoleAdmin):
    list_display = ("name", "state", "holder", "token", "expires")
    search_fields = ("name", "holder")
    readonly_fields = ("name", "state", "holder", "token", "expires", "progress")
    ordering = ("name",)

    @label_column("State", {"held": "success", "free": "info"})
    def state(self, lease: LeaseRow) -> str:
        return "held" if tasks.is_held(lease) else "free"

    @admin.display(description="Progress")
    def progress(self, lease: LeaseRow) -> str:
        return _pretty(lease.cursor)


def _pretty(value: Any) -> str:
    if value is None:
        return "-"
    return format_html("<pre>{}</pre>", json.dumps(value, indent=2, sort_keys=True))
