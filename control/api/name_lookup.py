"""Looks up resources by `TENANT/NAME`, the notation that the console and the audit trail use."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from rest_framework import serializers
from rest_framework.generics import get_object_or_404

from control.models import App

if TYPE_CHECKING:
    from rest_framework.generics import GenericAPIView

    Base = GenericAPIView[Any]
else:
    Base = object


class NameLookupMixin(Base):
    """A view set mixin that finds a tenant's resource by ID or by `TENANT/NAME`.

    Set `lookup_value_regex` to `id_or_name_regex(...)`.
    """

    def get_object(self) -> Any:
        tenant, slash, name = str(self.kwargs["pk"]).partition("/")
        if not slash:
            return super().get_object()
        row = get_object_or_404(self.filter_queryset(self.get_queryset()), tenant__name=tenant, name=name)
        self.check_object_permissions(self.request, row)
        return row


def id_or_name_regex(*actions: str, name: str = "[^/]+") -> str:
    """Return a URL regex that matches an ID or `TENANT/NAME`.

    Names whose last segment is one of `actions` do not match, because they would be ambiguous with the action routes.
    """
    return rf"[^/.]+|[^/]+/{name}(?<!/{')(?<!/'.join(actions)})"


class AppField(serializers.PrimaryKeyRelatedField[App]):
    """A reference to an app, given as its ID or as `TENANT/NAME`. Responses contain the ID."""

    def to_internal_value(self, data: Any) -> Any:
        if not isinstance(data, str) or "/" not in data:
            return super().to_internal_value(data)  # type: ignore[arg-type]  # stubs take it for what comes out
        tenant, _, name = data.partition("/")
        queryset = self.get_queryset()
        assert queryset is not None
        found = queryset.filter(tenant__name=tenant, name=name).first()
        if found is None:
            raise serializers.ValidationError(f"There is no app {data!r}.")
        return found
