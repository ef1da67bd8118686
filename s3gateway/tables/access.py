"""Authorizes catalog calls in two steps.

First, the caller's grants or `s3tables` policies must allow the call. Second, the S3 rules must allow the corresponding
access to the table's metadata file, so that the catalog offers no way around a bucket policy.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from dataplane.access.actions import BUCKET_LIST, OBJECT_DELETE, OBJECT_LIST, OBJECT_READ, OBJECT_WRITE
from dataplane.access.decide import decide_table
from dataplane.access.policy.patterns import ConditionLookup
from dataplane.access.table_rights import TableRight
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.errors import AccessDenied
from dataplane.tables.names import DEFAULT_PREFIX, TableName
from s3gateway.authorization.condition_values import ExtraValues
from s3gateway.authorization.stages import ResourceAccess
from s3gateway.delegation.calls import DelegatedCalls

_S3_EQUIVALENTS: Final = {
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

    async def require(self, right: TableRight, subject: TableName | str, key: str = "") -> None:
        arn, resource = self._arn(subject), f"{self.bucket.name}/{key or DEFAULT_PREFIX}"
        if not decide_table(self.principal, right, arn, resource, self.values).allowed or not await self._s3_allows(
            right, key
        ):
            raise AccessDenied(
                f"{self.principal.actor} may not do this on {arn}. It needs the grant {right.grant_action}, or a "
                f"policy that allows {', '.join(right.policy_actions)}. The bucket must also permit "
                f"{_S3_EQUIVALENTS[right.grant_action][1]} on the tables' files, and no policy may deny these actions."
            )

    async def _s3_allows(self, right: TableRight, key: str) -> bool:
        """Without a file, the default folder stands for the catalog. In its own tenant, only a Deny then matters."""
        operation, action = _S3_EQUIVALENTS[right.grant_action]
        if right.grant_action == OBJECT_LIST:
            access = ResourceAccess(BUCKET_LIST, (action,), self.bucket, known=ExtraValues(prefix=DEFAULT_PREFIX))
        else:
            access = ResourceAccess(right.grant_action, (action,), self.bucket, key or DEFAULT_PREFIX)
        async with self.calls.check_call(operation, self.bucket, key or DEFAULT_PREFIX) as call:
            if key or self.principal.tenant_id != self.bucket.tenant_id:
                return await call.authorization.allows(access)
            return not call.authorization.denies(access)

    def _arn(self, subject: TableName | str) -> str:
        bucket = self.bucket
        account = "" if bucket.tenant_name == self.calls.services.settings.accountless_tenant else bucket.tenant_name
        arn = f"arn:aws:s3tables:{bucket.region}:{account}:bucket/{bucket.name}"
        if isinstance(subject, TableName):
            return f"{arn}/table/{subject.namespace}/{subject.name}"
        return f"{arn}/namespace/{subject}" if subject else arn
