"""Formats bucket usage in this node's region together with quotas, and provides a form field for sizes."""

from __future__ import annotations

import logging
from typing import Any

from django import forms
from django.core.exceptions import ValidationError
from django.db import DatabaseError, InterfaceError
from django.db.models import Sum
from django.template.defaultfilters import filesizeformat
from unfold.widgets import UnfoldAdminTextInputWidget

from control.admin.base import counted
from control.deployment import installed
from control.models import Tenant
from control.sizes import parse_size, spell_size
from control.statistics.bucket_usage import SILENCE, learn_usage, usage_of
from dataplane.metadata.models import BucketUsageRow

__all__ = ["SizeField", "beside", "learn_usage", "usage_of", "usage_of_tenant"]

logger = logging.getLogger(__name__)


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
        return spell_size(value) if isinstance(value, int) else value


def usage_of_tenant(tenant: Tenant) -> str | None:
    """Format the tenant's usage in this region with its quota. Return None if the database is unavailable."""
    ours = list(tenant.buckets.filter(region__name=installed().regional.region).values_list("pk", flat=True))
    try:
        held = BucketUsageRow.objects.filter(pk__in=ours).aggregate(versions=Sum("versions"), bytes=Sum("bytes"))
    except (DatabaseError, InterfaceError):
        logger.warning(SILENCE, exc_info=True)
        return None
    versions = beside(counted(held["versions"] or 0, "version"), tenant.quota_objects, "{:,}".format)
    return f"{beside(filesizeformat(held['bytes'] or 0), tenant.quota_bytes, filesizeformat)}; {versions}"


def beside(held: object, quota: int | None, spelled: Any) -> str:
    return str(held) if quota is None else f"{held} of {spelled(quota)} allowed"
