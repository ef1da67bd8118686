"""The ordered list of smoke checks. Later checks use resources that earlier ones created."""

from __future__ import annotations

from typing import Final

from anvil_site.smoke import object_checks, service_checks
from anvil_site.smoke.runner import SmokeCheck

CHECKS: Final = (
    SmokeCheck("the node is ready", service_checks.ready),
    SmokeCheck("create a tenant and credentials", object_checks.credentials),
    SmokeCheck("get an access token", object_checks.token),
    SmokeCheck("create, list and delete buckets", object_checks.buckets),
    SmokeCheck("put, get, head, list and delete objects", object_checks.objects),
    SmokeCheck("upload in signed chunks", object_checks.signed_stream),
    SmokeCheck("reserved keys are refused", object_checks.reserved_keys),
    SmokeCheck("native API", object_checks.native_objects),
    SmokeCheck("search by metadata", service_checks.metadata_search),
    SmokeCheck("create text and vector indexes", service_checks.indexes),
    SmokeCheck("relationships decide access", service_checks.relations),
    SmokeCheck("watches deliver and resume", service_checks.watches),
    SmokeCheck("PersonalDB", object_checks.personal_databases),
    SmokeCheck("backup", service_checks.backups),
    SmokeCheck("request ids and lag metrics", service_checks.observability),
)
