"""Strict filtering for list endpoints.

Unknown filters and invalid booleans are rejected, because an ignored filter returns every row and a script might then
act on all of them. Filters are named after response fields, not database joins.
"""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

from django_filters import BooleanFilter, ModelChoiceFilter
from django_filters.rest_framework import DjangoFilterBackend
from rest_framework.exceptions import ValidationError
from rest_framework.request import Request

from control.api.tenancy import visible_rows

PUBLIC_NAMES = {
    "app__name": "app_name",  # The `app` filter takes the app's ID.
    "app__tenant__name": "tenant",
    "bucket__name": "bucket",
    "bucket__tenant__name": "tenant",
    "cell__name": "cell",
    "iam_groups__name": "group",
    "node__node_id": "node",
    "region__name": "region",
    "tenant__name": "tenant",
}
BOOLEAN_VALUES = ("true", "false", "1", "0")


class StrictFilterBackend(DjangoFilterBackend):  # type: ignore[misc]
    def get_filterset_class(self, view: Any, queryset: Any = None) -> Any:
        filterset = super().get_filterset_class(view, queryset)
        if filterset is not None:
            filterset.base_filters = {
                PUBLIC_NAMES.get(name, name): each for name, each in filterset.base_filters.items()
            }
        return filterset

    def get_filterset(self, request: Request, queryset: Any, view: Any) -> Any:
        """Return the filter set with its times converted to UTC.

        PostgreSQL rejects some offsets that Python accepts.
        """
        filterset = super().get_filterset(request, queryset, view)
        if filterset is None:
            return None
        for each in filterset.filters.values():
            if isinstance(each, ModelChoiceFilter):  # Its error would tell which IDs other tenants have.
                each.queryset = visible_rows(request, each.queryset)
        if filterset.is_valid():
            given = filterset.form.cleaned_data
            for name, value in given.items():
                if isinstance(value, datetime):
                    given[name] = _to_utc(name, value)
        return filterset

    def filter_queryset(self, request: Request, queryset: Any, view: Any) -> Any:
        if view.action == "list":
            self._validate_params(request, queryset, view)
        return super().filter_queryset(request, queryset, view)

    def _validate_params(self, request: Request, queryset: Any, view: Any) -> None:
        filterset = self.get_filterset_class(view, queryset)
        filters = filterset.base_filters if filterset else {}
        paging = (view.paginator.cursor_query_param, view.paginator.page_size_query_param)
        known = sorted({*filters, *paging, *getattr(view, "own_parameters", ())})
        errors = {
            name: [f"Unknown filter; choose from {', '.join(known)}."]
            for name in request.query_params
            if name not in known
        }
        for name, each in filters.items():
            given = request.query_params.get(name, "").lower()
            if isinstance(each, BooleanFilter) and given and given not in BOOLEAN_VALUES:
                errors[name] = [f"{given!r} is neither true nor false."]
        if errors:
            raise ValidationError(errors)


def _to_utc(name: str, moment: datetime) -> datetime:
    try:
        return moment.astimezone(UTC)
    except OverflowError:
        raise ValidationError({name: [f"{moment.isoformat()} is not within the years 1 to 9999 in UTC."]}) from None
