"""The admin console. It reads models directly and changes them only through `control.services`."""

from __future__ import annotations

from django.contrib import admin

from control.admin import (
    apps,
    buckets,
    encryption_keys,
    identity,
    personaldb,
    tenants,
    users,
)
from control.admin.destinations import remotes, tiers, webhooks
from control.admin.monitoring import audit
from control.admin.operations import tasks, topology

__all__ = [
    "apps",
    "audit",
    "buckets",
    "encryption_keys",
    "identity",
    "personaldb",
    "remotes",
    "tasks",
    "tenants",
    "tiers",
    "topology",
    "users",
    "webhooks",
]

admin.site.index_template = "control/admin/index.html"
admin.site.index_title = "Overview"
