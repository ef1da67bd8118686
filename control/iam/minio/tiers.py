"""The calls of `mc ilm tier`. Tiers belong to the region, so only the operator's tenant may make them."""

from __future__ import annotations

import json
from typing import Any, Final

from control.deployment import get_deployment
from control.iam.minio.call import AdminCall, without_empty
from control.iam.minio.fields import BodyFields
from control.services import tiers
from control.services.accounts.tenants import has_always_been_alone
from control.services.provisioning import DEFAULT_TENANT
from dataplane.contracts.minio_admin import MinioAdminError
from dataplane.contracts.minio_differences import MinioDifference
from dataplane.errors import AccessDenied, AlreadyExists, TierInUse
from dataplane.metadata.models import TierRow

_SECTIONS: Final = {"s3": "S3", "minio": "MinIO"}
_FIELDS: Final = {
    "url": "Endpoint",
    "region": "Region",
    "bucket": "Bucket",
    "prefix": "Prefix",
    "remote_class": "StorageClass",
    "access_key": "AccessKey",
}


def add_tier(call: AdminCall) -> None:
    _authorize(call)
    kind = call.fields.text("Type")
    settings = BodyFields(json.dumps(call.fields.document(kind) or {}).encode())
    if kind not in _SECTIONS or settings.flag("AWSRole") or settings.text("AWSRoleARN"):
        raise _unsupported()
    given = {name: settings.text(field) for name, field in {**_FIELDS, "secret_key": "SecretKey"}.items()}
    try:
        tiers.create(call.fields.text("Name"), given, origin=call.origin, minio_type=kind)
    except AlreadyExists as error:
        raise MinioAdminError(409, "XMinioAdminTierAlreadyExists", str(error)) from None


def list_tiers(call: AdminCall) -> list[dict[str, Any]]:
    _authorize(call)
    return [
        {
            "Version": "v1",
            "Type": tier.minio_type,
            "Name": tier.name,
            _SECTIONS[tier.minio_type]: without_empty(
                SecretKey="REDACTED", **{field: getattr(tier, name) for name, field in _FIELDS.items()}
            ),
        }
        for tier in TierRow.objects.all()
    ]


def tier_statistics(call: AdminCall) -> list[dict[str, Any]]:
    _authorize(call)
    found = []
    for tier in TierRow.objects.all():
        usage = tiers.usage(tier)
        totals = {"totalSize": usage.bytes, "numVersions": usage.versions, "numObjects": usage.versions}
        found.append({"Name": tier.name, "Type": tier.minio_type, "Stats": totals})
    return found


def edit_tier(call: AdminCall) -> None:
    tier = _named_tier(call)
    if not call.fields.has("access"):
        raise _unsupported()
    given = {"access_key": call.fields.text("access"), "secret_key": call.fields.text("secret")}
    tiers.update(tier, given, origin=call.origin)


def check_tier(call: AdminCall) -> None:
    tiers.check(_named_tier(call))


def remove_tier(call: AdminCall) -> None:
    try:
        tiers.delete(_named_tier(call), origin=call.origin, force=call.parameter("force") == "true")
    except TierInUse as error:
        raise MinioAdminError(400, "XMinioAdminTierBackendNotEmpty", str(error)) from None


def _named_tier(call: AdminCall) -> TierRow:
    _authorize(call)
    return tiers.get_tier(call.request.route.partition("/")[2])


def _authorize(call: AdminCall) -> None:
    """A tier can take over any tenant's data, so a tenant that no operator has named must be the only one."""
    name, operator = call.principal.tenant_name, get_deployment().operator_tenant
    if name != (operator or DEFAULT_TENANT):
        raise AccessDenied("Access Denied. Only the tenant that OPERATOR_TENANT names may manage tiers.")
    call.require()
    if not operator and not has_always_been_alone(name):
        raise AccessDenied(
            f"Tiers concern all tenants. Use `anvil admin tiers`, or set OPERATOR_TENANT={name} on all nodes."
        )


def _unsupported() -> MinioAdminError:
    return MinioAdminError(501, "NotImplemented", MinioDifference.TIERS.message)
