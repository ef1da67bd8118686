"""Formats usage together with quotas, and provides a form field for sizes."""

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
from control.statistics.bucket_usage import (
    USAGE_UNAVAILABLE,
    attach_usage,
    coverage,
    held_elsewhere,
    own_usage_rows,
    usage_of,
)
from dataplane.metadata.models import VectorIndexRow
from dataplane.runtime.sizes import parse_size

__all__ = ["SizeField", "attach_usage", "format_tenant_usage", "format_with_quota", "in_own_region", "usage_of"]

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
    """Format the tenant's usage in all regions with its quota. Return None if the database is unavailable."""
    rows = own_usage_rows(tenant)
    try:
        usage = rows.aggregate(versions=Sum("versions"), bytes=Sum("bytes"))
        vectors = VectorIndexRow.objects.filter(bucket__tenant_id=tenant.pk).aggregate(bytes=Sum("stored_bytes"))
    except DatabaseError, InterfaceError:
        logger.warning(USAGE_UNAVAILABLE, exc_info=True)
        return None
    elsewhere, covered = held_elsewhere(tenant), coverage()
    count = count_label((usage["versions"] or 0) + elsewhere.versions, "version")
    versions = format_with_quota(count, tenant.quota_objects, "{:,}".format)
    total_bytes = (usage["bytes"] or 0) + (vectors["bytes"] or 0) + elsewhere.bytes
    size = format_with_quota(in_units(total_bytes), tenant.quota_bytes, format_limit)
    of_vectors = f", including {in_units(vectors['bytes'])} of vectors{in_own_region()}" if vectors["bytes"] else ""
    return f"{size}{covered}{of_vectors}; {versions}"


def in_own_region() -> str:
    """Return the words that follow a figure of this node's region, or "" if there is no other."""
    deployment = get_deployment()
    return f" in {deployment.regional.region}" if deployment.other_regions else ""


def format_with_quota(held: object, quota: int | None, formatter: Any) -> str:
    return str(held) if quota is None else f"{held} of {formatter(quota)} allowed"
