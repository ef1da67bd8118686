"""The ordered list of smoke checks. Later checks use resources that earlier ones created."""

from __future__ import annotations

from typing import Final

from anvil_site.smoke import object_checks, service_checks
from anvil_site.smoke.runner import Check

CHECKS: Final = (
    Check("the node is ready", service_checks.ready),
    Check("create a tenant and credentials", object_checks.credentials),
    Check("get an access token", object_checks.token),
    Check("create, list and delete buckets", object_checks.buckets),
    Check("put, get, head, list and delete objects", object_checks.objects),
    Check("upload in signed chunks", object_checks.signed_stream),
    Check("reserved keys are refused", object_checks.reserved_keys),
    Check("native API", object_checks.native_objects),
    Check("search by metadata", service_checks.metadata_search),
    Check("create text and vector indexes", service_checks.indexes),
    Check("relationships decide access", service_checks.relations),
    Check("watches deliver and resume", service_checks.watches),
    Check("PersonalDB", object_checks.personal_databases),
    Check("backup", service_checks.backups),
    Check("request ids and lag metrics", service_checks.observability),
)
