"""Formats bucket usage in this node's region together with quotas, and provides a form field for sizes."""

from __future__ import annotations

import logging
from typing import Any

from django import forms
from django.core.exceptions import ValidationError
from django.db import DatabaseError, InterfaceError
from django.db.models import Sum
from unfold.widgets import UnfoldAdminTextInputWidget

from control.admin.base import count_label
from control.deployment import get_deployment
from control.models import Tenant
from control.sizes import format_limit, format_shortest_size, in_units
from control.statistics.bucket_usage import USAGE_UNAVAILABLE, attach_usage, usage_of, usage_rows
from dataplane.metadata.models import VectorIndexRow
from dataplane.runtime.sizes import parse_size

__all__ = ["SizeField", "attach_usage", "format_tenant_usage", "format_with_quota", "usage_of"]

logger = logging.getLogger("control.admin.usage")


class SizeField(forms.CharField):
    """A form field for a size such as `10GiB`. Empty input becomes None."""

    def __init__(self, **options: Any) -> None:
        super().__init__(required=False, widget=UnfoldAdminTextInputWidget, **options)

    def to_python(self, value: Any) -> Any:
        text = super().to_python(value)
        if not text:
            return None
        try:
            return parse_size(text)
        except ValueError as error:
            raise ValidationError(f"{text} {error}.") from error

    def prepare_value(self, value: Any) -> Any:
        return format_shortest_size(value) if isinstance(value, int) else value


def format_tenant_usage(tenant: Tenant) -> str | None:
    """Format the tenant's usage in this region with its quota. Return None if the database is unavailable."""
    bucket_ids = list(tenant.buckets.filter(region__name=get_deployment().regional.region).values_list("pk", flat=True))
    try:
        usage = usage_rows(bucket_ids).aggregate(versions=Sum("versions"), bytes=Sum("bytes"))
        vectors = VectorIndexRow.objects.filter(bucket__tenant_id=tenant.pk).aggregate(bytes=Sum("stored_bytes"))
    except DatabaseError, InterfaceError:
        logger.warning(USAGE_UNAVAILABLE, exc_info=True)
        return None
    versions = format_with_quota(count_label(usage["versions"] or 0, "version"), tenant.quota_objects, "{:,}".format)
    size = format_with_quota(
        in_units((usage["bytes"] or 0) + (vectors["bytes"] or 0)), tenant.quota_bytes, format_limit
    )
    of_vectors = f", including {in_units(vectors['bytes'])} of vectors" if vectors["bytes"] else ""
    return f"{size}{of_vectors}; {versions}"


def format_with_quota(held: object, quota: int | None, formatter: Any) -> str:
    return str(held) if quota is None else f"{held} of {formatter(quota)} allowed"
