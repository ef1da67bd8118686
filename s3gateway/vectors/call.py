"""Provides the context of an S3 Vectors operation, which looks up its bucket or index and authorizes the caller.

A caller without permission cannot find out whether a resource exists.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from dataplane.access.decide import decide_resource
from dataplane.access.policy.document import DENY_ALL, Policy
from dataplane.access.policy.identity import parse_service_policy, restrict_unsupported_keys
from dataplane.access.policy.patterns import ConditionLookup
from dataplane.access.policy.principals import caller_arn
from dataplane.contracts.principals import Principal
from dataplane.errors import AccessDenied, InvalidArgument, MalformedPolicy, NoSuchResource
from dataplane.runtime.parsed_documents import cached_parser
from dataplane.search.vectors.store import VectorStore
from dataplane.search.vectors.values import VectorBucket, VectorIndex
from dataplane.usage.quotas import QuotaReservation
from s3gateway.vectors.parameters import VectorParameters, abbreviate

SERVICE: Final = "s3vectors"
_ARN: Final = re.compile(r"arn:[a-z0-9-]+:s3vectors:[a-z0-9-]*:([^:/]*):bucket/([a-z0-9.-]+)(?:/index/([a-z0-9.-]+))?")


@dataclass(frozen=True, slots=True)
class VectorCall:
    action: str
    """The policy action, such as `s3vectors:QueryVectors`."""
    parameters: VectorParameters
    principal: Principal
    values: ConditionLookup
    """The request's values for policy condition keys."""
    region: str
    store: VectorStore
    reserve_quota: Callable[[int], QuotaReservation] | None = None
    """Reserves this many bytes of the tenant's quota. None for read-only calls."""

    @property
    def tenant_id(self) -> int:
        return self.principal.tenant_id

    def arn(self, bucket: str, index: str = "") -> str:
        path = f"bucket/{bucket}/index/{index}" if index else f"bucket/{bucket}"
        return f"arn:aws:{SERVICE}:{self.region}:{self.principal.account}:{path}"

    def require(self, resource: str, policy: str | None = None, *, action: str = "") -> None:
        """Raise `AccessDenied` unless the caller may perform the action on the resource."""
        action = action or self.action
        principal = self.principal
        decision = decide_resource(
            principal, action, resource, self.values, None if policy is None else read_vector_policy(policy)
        )
        if not decision.allowed:
            raise AccessDenied(
                f"User: {caller_arn(principal)} is not authorized to perform: {action} on resource: {resource} because "
                f"{decision.reason.value}"
            )

    def require_account(self) -> None:
        """Authorize an action that applies to the whole account instead of one bucket."""
        self.require(f"arn:aws:{SERVICE}:{self.region}:{self.principal.account}:bucket/*")

    async def bucket(self, new_index: str = "") -> VectorBucket:
        """Authorize the call and return the bucket that it names. `new_index` names an index to be created in it."""
        name = self.bucket_name()
        resource = self.arn(name, new_index)
        try:
            found = await self.store.buckets.bucket(self.tenant_id, name)
        except NoSuchResource:
            self.require(resource)
            raise
        self.require(resource, found.policy)
        return found

    async def index(self, *extra_actions: str) -> VectorIndex:
        """Authorize the call and return the index that it names.

        `extra_actions` lists further actions that it requires.
        """
        bucket, name = self._index_name()
        resource = self.arn(bucket, name)
        try:
            found = await self.store.buckets.index(self.tenant_id, bucket, name)
        except NoSuchResource:
            self.require(resource)
            raise
        for action in ("", *extra_actions):
            self.require(resource, found.policy, action=action)
        return found

    def bucket_name(self) -> str:
        if "vectorBucketArn" in self.parameters:
            return self.names_of("vectorBucketArn")[0]
        return self.parameters.name("vectorBucketName")

    def _index_name(self) -> tuple[str, str]:
        if "indexArn" not in self.parameters:
            return self.bucket_name(), self.parameters.name("indexName")
        bucket, index = self.names_of("indexArn")
        if not index:
            raise InvalidArgument("indexArn", abbreviate(self.parameters.value("indexArn")), "it names no index")
        return bucket, index

    def names_of(self, parameter: str) -> tuple[str, str]:
        """Return the bucket and the index (or "") of an ARN parameter. Raises `AccessDenied` for another account."""
        arn = self.parameters.text(parameter)
        match = _ARN.fullmatch(arn)
        if match is None:
            reason = f"it must be like {self.arn('my-vectors', 'my-index')}"
            raise InvalidArgument(parameter, abbreviate(arn), reason)
        account, bucket, index = match.groups()
        if account not in (self.principal.account, self.principal.tenant_name):
            raise AccessDenied(f"{arn} belongs to another account")
        return bucket, index or ""


@cached_parser
def read_vector_policy(policy: str) -> Policy:
    """Parse a stored vector bucket policy. A policy that this release cannot parse denies everything."""
    try:
        return restrict_unsupported_keys(parse_service_policy(policy, SERVICE, stored=True))
    except MalformedPolicy:
        return DENY_ALL
