"""Runs the gateway's authorization on a simulated S3 request, using rows read directly from the databases."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, cast
from urllib.parse import quote, urlencode

from asgiref.sync import async_to_sync, sync_to_async

from control.deployment import get_deployment_or_none
from control.relations import checks
from control.services.buckets import bucket_documents
from dataplane.access import actions
from dataplane.access.decide import Decision, DecisionReason
from dataplane.access.policy.catalog import ACTIONS, ResourceType
from dataplane.access.rules import NO_RULES, BucketRules
from dataplane.contracts.buckets import BucketRecord, BucketState, DocumentKind, Versioning
from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.principals import Principal
from dataplane.errors import InvalidArgument, NoSuchKey
from dataplane.metadata.models import ObjectVersionRow
from dataplane.ports import Directory
from dataplane.relations.relationship import ObjectRef, Subject
from s3gateway.authorization.context import RequestContext
from s3gateway.authorization.policies import load_bucket_rules
from s3gateway.authorization.policy_actions import operation_actions, versioned_action
from s3gateway.authorization.stages import Authorization, AuthorizationServices, ResourceAccess
from s3gateway.http.errors import S3Error
from s3gateway.http.request import S3Request
from s3gateway.routing.spec import Operation, ResourceScope, SupportLevel
from s3gateway.routing.table import OPERATIONS
from s3gateway.settings import GatewaySettings

_PREFERRED_OPERATIONS: Final = ("ListObjectsV2", "GetObject", "PutObject", "DeleteObject")
"""The operations to prefer when several require the same action."""
_SECONDARY_ACTIONS: Final = {
    "s3:BypassGovernanceRetention": actions.OBJECT_BYPASS_GOVERNANCE,
    "s3:GetObjectVersionForReplication": actions.OBJECT_READ,
    "s3:ReplicateObject": actions.OBJECT_WRITE,
    "s3:ReplicateTags": actions.OBJECT_WRITE,
    "s3:ReplicateDelete": actions.OBJECT_DELETE,
}
"""Actions that are checked in addition to an operation's main action, and the grants that cover them."""


def gateway_settings(region: str) -> GatewaySettings:
    deployment = get_deployment_or_none()
    return GatewaySettings(region, () if deployment is None else deployment.regional.former_names)


@dataclass(frozen=True, slots=True)
class S3Action:
    name: str
    """The name of the action in policies, such as `s3:GetObject`."""
    right: str
    """The name of the matching right in grants, such as `object:read`."""
    operation: Operation | None = None
    """The operation that has this as its main action, if any."""
    names_version: bool = False

    @property
    def concerns_object(self) -> bool:
        return ACTIONS.get(self.name) is ResourceType.OBJECT


def s3_action(name: str) -> S3Action:
    """Look up an action by name, ignoring case. Raise `InvalidArgument` if no operation requires it."""
    rows = sorted(
        OPERATIONS, key=lambda row: (row.name not in _PREFERRED_OPERATIONS, row.support is SupportLevel.REFUSED)
    )
    for row in rows:
        own = operation_actions(row)[0]
        for spelled in (own, versioned_action(own)):
            if spelled.lower() == name.lower():
                right = actions.OBJECT_DELETE_VERSION if spelled == "s3:DeleteObjectVersion" else row.action
                return S3Action(spelled, right, row, names_version=spelled != own)
    for spelled, right in _SECONDARY_ACTIONS.items():
        if spelled.lower() == name.lower():
            return S3Action(spelled, right)
    raise InvalidArgument("action", name, "no operation asks for it; one that is known is s3:GetObject.")


class SimulatedRequest:
    """A simulated S3 request without headers. `path` is the object key or the prefix of a listing."""

    def __init__(
        self,
        principal: Principal,
        action: S3Action,
        bucket_name: str,
        bucket: BucketRecord | None,
        path: str,
        *,
        ip: str,
        region: str,
    ) -> None:
        self._action = action
        self._rows = _UncachedSources(bucket, path if action.concerns_object else "", region)
        self.is_partial = False
        """Whether a listing shows only objects shared through relationships. It is set by `decide`."""
        query = {"prefix": path} if path and not action.concerns_object else {}
        if action.names_version:
            query["versionId"] = (self.version and self.version.version_id) or "null"
        key = path if action.concerns_object else ""
        method = "GET" if action.operation is None else action.operation.method
        request = S3Request(
            method, quote(f"/{bucket_name}/{key}").encode(), urlencode(query).encode(), {}, client_host=ip
        )
        self.context = RequestContext(
            "", request, action.operation, bucket_name, key, principal=principal, bucket=bucket
        )

    @property
    def version(self) -> ObjectVersion | None:
        """The current version of the object, if this region has one."""
        return self._rows.version

    def document(self, kind: DocumentKind) -> str | None:
        return self._rows.documents.get(kind)

    def rules(self) -> BucketRules:
        bucket = self.context.bucket
        return NO_RULES if bucket is None else async_to_sync(load_bucket_rules)(cast(Directory, self._rows), bucket)

    def decide(self) -> Decision:
        return async_to_sync(self._decide)()

    async def authorization(self) -> Authorization:
        """Return the gateway's authorization for this request, with the bucket's rules loaded."""
        authorization = Authorization(self.context, cast(AuthorizationServices, self._rows))
        if self.context.bucket is not None:
            await authorization.load_rules(self.context.bucket)
        return authorization

    async def _decide(self) -> Decision:
        """Run the gateway's authorization stages and return the final decision."""
        action, context = self._action, self.context
        authorization = await self.authorization()
        if action.operation is not None:
            with suppress(S3Error):
                await self._run_stages(authorization, action.operation)
        elif context.bucket is None:
            raise InvalidArgument("resource", context.bucket_name, f"{action.name} needs a bucket that exists.")
        else:
            access = ResourceAccess(action.right, (action.name,), context.bucket, context.key)
            await authorization.allows(access)
            if self.version is not None:
                await authorization.may_access_version(access, self.version)
        assert authorization.decision is not None, "every stage makes a decision"
        return authorization.decision

    async def _run_stages(self, authorization: Authorization, operation: Operation) -> None:
        await authorization.before_lookup()
        if authorization.visible is not None:
            self.is_partial = True
            authorization.decision = Decision(True, DecisionReason.RELATED)
        if operation.tags_in_body:
            await authorization.with_tags({})
        if operation.scope is ResourceScope.OBJECT and self.version is not None:
            await authorization.with_object(self.version)


class _UncachedSources:
    """The parts of the directory, the engine and the relationships that `Authorization` reads, without caches."""

    def __init__(self, bucket: BucketRecord | None, key: str, region: str) -> None:
        self.settings = gateway_settings(region)
        self.directory = self.objects = self.permissions = self
        kinds = (DocumentKind.POLICY, DocumentKind.ACL, DocumentKind.PUBLIC_ACCESS_BLOCK, DocumentKind.OWNERSHIP)
        self.documents = {} if bucket is None else {kind: bucket_documents.get(bucket.id, kind) for kind in kinds}
        self.version = _current_version(bucket, key) if bucket is not None and key else None

    async def document(self, _bucket: BucketRecord, kind: DocumentKind) -> str | None:
        return self.documents.get(kind)

    async def bucket_state(self, bucket: BucketRecord) -> BucketState:
        """Describe a versioned bucket, because a question about versions is meant for one."""
        return BucketState(bucket.id, Versioning.ENABLED, bucket.object_lock, False, 0, None)

    async def head(self, _bucket: BucketRecord, key: str, _version_id: str | None) -> ObjectVersion:
        if self.version is None:
            raise NoSuchKey(key)
        return self.version

    async def held(
        self, tenant_id: int, subject: Subject, things: Sequence[ObjectRef], names: Collection[str]
    ) -> list[frozenset[str]]:
        return await sync_to_async(checks.held_permissions)(tenant_id, subject, things, names)

    async def permitted_objects(
        self, tenant_id: int, subject: Subject, name: str, *, types: Sequence[str], id_prefix: str, limit: int
    ) -> list[ObjectRef]:
        find = sync_to_async(checks.permitted_objects)
        return await find(tenant_id, subject, name, types=types, id_prefix=id_prefix, limit=limit)


def _current_version(bucket: BucketRecord, key: str) -> ObjectVersion | None:
    rows = ObjectVersionRow.objects.filter(bucket_id=bucket.id, key=key, is_current=True, delete_marker=False)
    row = rows.only("version_id", "size", "etag", "created", "user_metadata", "tags", "owner", "acl").first()
    if row is None:
        return None
    return ObjectVersion(
        bucket.id,
        key,
        row.version_id,
        row.size,
        row.etag,
        row.created,
        user_metadata=row.user_metadata or {},
        tags=row.tags or {},
        owner=row.owner or "",
        acl=row.acl or "",
    )
