"""Authorizes catalog calls in two steps.

First, the caller's grants or `s3tables` policies must allow the call. Second, the S3 rules must allow the corresponding
access to the table's metadata file, so that the catalog offers no way around a bucket policy.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from dataplane.access.actions import BUCKET_LIST, OBJECT_DELETE, OBJECT_LIST, OBJECT_READ, OBJECT_WRITE
from dataplane.access.decide import Decision, decide_table
from dataplane.access.policy.patterns import ConditionLookup
from dataplane.access.table_rights import TableRight
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.errors import AccessDenied
from dataplane.tables.names import DEFAULT_PREFIX, TableName
from s3gateway.authorization.condition_values import ExtraValues
from s3gateway.authorization.context import DeniedAccess, RequestContext
from s3gateway.authorization.stages import Authorization, ResourceAccess
from s3gateway.delegation.calls import DelegatedCalls

S3_EQUIVALENTS: Final = {
    OBJECT_LIST: ("ListObjectsV2", "s3:ListBucket"),
    OBJECT_READ: ("GetObject", "s3:GetObject"),
    OBJECT_WRITE: ("PutObject", "s3:PutObject"),
    OBJECT_DELETE: ("DeleteObject", "s3:DeleteObject"),
}


@dataclass(frozen=True, slots=True)
class GatewayCatalogAccess:
    """Implements `dataplane.tables.warehouse.CatalogAccess`."""

    principal: Principal
    bucket: BucketRecord
    values: ConditionLookup
    calls: DelegatedCalls
    context: RequestContext

    async def require(self, right: TableRight, subject: TableName | str, key: str = "") -> None:
        principal, bucket = self.principal, self.bucket
        arn = catalog_arn(bucket, subject, self.calls.services.settings.accountless_tenant)
        operation, action = S3_EQUIVALENTS[right.grant_action]
        decision = decide_table(principal, right, arn, grant_resource(bucket, key), self.values)
        if decision.allowed:
            async with self.calls.check_call(operation, bucket, key or DEFAULT_PREFIX) as call:
                denial = await file_denial(call.authorization, principal, bucket, right, key)
            if denial is None:
                return
            decision = denial
        self.context.denied = DeniedAccess(right.policy_actions[:1], arn, decision.reason.value)
        # The ARN would tell another tenant who owns the bucket.
        target = arn if principal.tenant_id == bucket.tenant_id else f"the warehouse {bucket.name!r} of another tenant"
        raise AccessDenied(
            f"{principal.actor} may not do this on {target}. It needs the grant {right.grant_action}, or a "
            f"policy that allows {', '.join(right.policy_actions)}. The bucket must also permit "
            f"{action} on the tables' files, and no policy may deny these actions."
        )


async def file_denial(
    authorization: Authorization, principal: Principal, bucket: BucketRecord, right: TableRight, key: str
) -> Decision | None:
    """Return the decision by which the S3 rules refuse a catalog call, or None if they permit it.

    Without a file, the default folder stands for the catalog. In its own tenant, only a Deny then matters.
    """
    _, action = S3_EQUIVALENTS[right.grant_action]
    if right.grant_action == OBJECT_LIST:
        access = ResourceAccess(BUCKET_LIST, (action,), bucket, known=ExtraValues(prefix=DEFAULT_PREFIX))
    else:
        access = ResourceAccess(right.grant_action, (action,), bucket, key or DEFAULT_PREFIX)
    needs_allow = bool(key) or principal.tenant_id != bucket.tenant_id
    if not (needs_allow or authorization.denies(access)) or await authorization.allows(access):
        return None
    assert authorization.decision is not None, "`allows` records its decision"
    return authorization.decision


def grant_resource(bucket: BucketRecord, key: str) -> str:
    return f"{bucket.name}/{key or DEFAULT_PREFIX}"


def catalog_arn(bucket: BucketRecord, subject: TableName | str, accountless_tenant: str) -> str:
    account = "" if bucket.tenant_name == accountless_tenant else bucket.tenant_name
    arn = f"arn:aws:s3tables:{bucket.region}:{account}:bucket/{bucket.name}"
    if isinstance(subject, TableName):
        return f"{arn}/table/{subject.namespace}/{subject.name}"
    return f"{arn}/namespace/{subject}" if subject else arn
