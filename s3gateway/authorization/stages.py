"""Authorizes a request in stages, as more information about it becomes available.

    before_lookup   checks the URL against the caller's grants, the policies and the bucket's ACL
    with_object      also checks the owner, ACL and tags of the object that was found
    with_tags        also checks the tags in the request body

Each stage returns or raises AccessDenied. This module collects the inputs, and `dataplane.access` makes the decisions.
"""

from __future__ import annotations

import asyncio
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import TYPE_CHECKING, Final, Protocol

from dataplane.access import actions
from dataplane.access.acl import Ownership, object_permission, read_acl
from dataplane.access.decide import (
    NO_POLICY_RESULT,
    Decision,
    DecisionReason,
    ObjectAccess,
    PolicyResult,
    decide,
    decide_any_key,
    decide_object,
)
from dataplane.access.key_scope import key_scope
from dataplane.access.minio_rules import has_minio_policy
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.scope import ANY_KEY, KeyScope
from dataplane.access.rules import NO_BLOCK, NO_RULES, PublicAccessBlock
from dataplane.contracts.buckets import BucketRecord, Versioning
from dataplane.contracts.identity import IdentityPolicyResult
from dataplane.contracts.objects import ObjectVersion
from dataplane.contracts.principals import Grant, Principal
from dataplane.errors import MarkerNotAllowed, NotFound
from dataplane.metadata.listings.key_ranges import NO_KEYS, KeyRange, KeyRanges, difference
from s3gateway.authorization.condition_values import NO_EXTRA_VALUES, ExtraValues
from s3gateway.authorization.context import DeniedAccess
from s3gateway.authorization.policies import PolicyEvaluator, has_rules, ownership_of
from s3gateway.authorization.policy_actions import lock_actions, operation_actions, required_actions, versioned_action
from s3gateway.authorization.relationships import PERMISSIONS, RelationshipRights, Right, relationships_apply
from s3gateway.http.errors import S3Error
from s3gateway.http.headers import requested_version
from s3gateway.routing.spec import Operation, ResourceScope, SupportLevel

if TYPE_CHECKING:
    from dataplane.objects.partial_listing import VisibleKeys
    from dataplane.objects.reader import ObjectReader
    from dataplane.ports import Directory
    from dataplane.relations.port import PermissionSource
    from s3gateway.authorization.context import RequestContext
    from s3gateway.settings import GatewaySettings

_BUCKET_ACTIONS: Final = ((actions.BUCKET_LIST, "s3:ListBucket"), (actions.BUCKET_READ, "s3:GetBucketLocation"))
_OBJECT_ACTIONS: Final = (
    (actions.OBJECT_READ, "s3:GetObject"),
    (actions.OBJECT_WRITE, "s3:PutObject"),
    (actions.OBJECT_LIST, "s3:ListBucket"),
)
_ACL_REASONS: Final = (DecisionReason.BUCKET_ACL, DecisionReason.OBJECT_ACL)
_ABSENT: Final = ("NoSuchKey", "NoSuchVersion")
_ABSENT_OR_DELETED: Final = (*_ABSENT, "MethodNotAllowed")
_DECISIONS_PER_YIELD: Final = 16
"""The number of keys authorized before yielding to the event loop."""
_FILTERED: Final = ("ListObjects", "ListObjectsV2", "SearchObjects", "ListenNotification")
"""The operations that can omit results that the caller may not see."""
_BUCKET_PROBES: Final = ("HeadBucket", "GetBucketLocation")
"""The operations that clients call first. They are allowed for any caller that may see something in the bucket."""


@dataclass(frozen=True, slots=True)
class ResourceAccess:
    """An additional access that a handler must authorize, such as to a key in the body or the source of a copy."""

    action: str
    """The action as named in grants."""
    policy_actions: tuple[str, ...]
    """All corresponding actions as named in policies."""
    bucket: BucketRecord
    key: str | None = None
    known: ExtraValues | None = None
    """Condition values that are not in the URL or headers. None selects those of the request's own object."""

    @property
    def resource(self) -> str:
        return self.bucket.name if self.key is None else f"{self.bucket.name}/{self.key}"


class AuthorizationServices(Protocol):
    """The part of `s3gateway.services.GatewayServices` that authorization uses for lookups."""

    @property
    def directory(self) -> Directory: ...
    @property
    def objects(self) -> ObjectReader: ...
    @property
    def settings(self) -> GatewaySettings: ...
    @property
    def permissions(self) -> PermissionSource | None: ...


class Authorization:
    """The authorization state of one request. Each stage reads the caller, operation and resource from the context."""

    _evaluator: PolicyEvaluator | None = None
    _known: ExtraValues = NO_EXTRA_VALUES
    """The condition values of the object that the URL names."""
    _awaits_acl = False
    """Whether only the object's ACL can still allow the request."""
    lists_usable = False
    """Whether a bucket listing must be limited to the buckets that the caller may use."""
    visible: VisibleKeys | None = None
    """The folders and keys that an object listing may show, or None if it is unrestricted."""
    decision: Decision | None = None
    """The most recent decision, for `policy explain`."""
    _related: RelationshipRights | None = None
    """The rights found through relationships, or None if they have not been queried."""

    def __init__(self, context: RequestContext, sources: AuthorizationServices) -> None:
        self._context = context
        self._sources = sources

    # ------------------------------------------------------------ the stages

    async def before_lookup(self) -> None:
        """Authorize the request by its URL.

        Raises AccessDenied unless the caller may perform the operation's `action` or one of its `other_actions`, or the
        object's ACL could still allow the request.
        """
        context = self._context
        operation, bucket = context.operation, context.bucket
        assert operation is not None, "it is found before the caller"
        self._awaits_acl = False
        if self._policies(bucket) is not None and bucket is not None and operation.scope is ResourceScope.OBJECT:
            required = required_actions(operation, context.request)
            tags = await self.existing_tags(bucket, context.key, requested_version(context.request), required)
            self._known = ExtraValues(existing_tags=tags)
        if operation.name == "DeleteObject" and bucket is not None and "versionId" in context.request.query:
            version_id = requested_version(context.request)
            if version_id or (version_id is not None and await self.keeps_versions(bucket)):
                operation = replace(operation, action=actions.OBJECT_DELETE_VERSION)
        refused = self._decide_by_url(operation)
        if refused is not None:
            await self._try_fallbacks(operation, refused)

    async def with_object(self, version: ObjectVersion) -> None:
        """Authorize the request against the version found, whose tags may have changed since the first stage."""
        context = self._context
        bucket = context.bucket
        assert bucket is not None, "it is found before its objects"
        same_tags = self._evaluator is None or self._known.existing_tags == version.tags
        if same_tags and not self._awaits_acl and version.owner in (bucket.tenant_name, ""):
            return
        operation = context.operation
        assert operation is not None, "it is found before the bucket"
        self._known = ExtraValues(existing_tags=version.tags)
        access = ResourceAccess(operation.action, required_actions(operation, context.request), bucket, context.key)
        if not await self.may_access_version(access, version):
            raise S3Error("AccessDenied")
        self._awaits_acl = False

    def forget_object(self) -> None:
        """Make the next `with_object` decide afresh, because the ACL of one version does not apply to another."""
        self._awaits_acl = True

    async def with_tags(self, tags: Mapping[str, str]) -> None:
        """Authorize an operation that has `tags_in_body`.

        `before_lookup` defers to this if policies depend on tags.
        """
        operation, bucket = self._context.operation, self._context.bucket
        if operation is None or bucket is None:
            return
        required = required_actions(operation, self._context.request)
        if self._needs_request_tags(bucket, required):
            known = replace(self._known, request_tags=tags)
            await self.require(ResourceAccess(operation.action, required, bucket, self._context.key, known))

    def after_handler(self) -> None:
        """Raise AccessDenied if the decision depended on the object's ACL and the handler never checked it."""
        if self._awaits_acl:
            raise S3Error("AccessDenied")

    def mask_not_found(self, failure: S3Error) -> None:
        """Raise AccessDenied instead of a not-found error if the caller may not learn which keys exist."""
        operation = self._context.operation
        if (
            failure.code in (_ABSENT_OR_DELETED if self._awaits_acl else _ABSENT)
            and operation is not None
            and (operation.action == actions.OBJECT_READ or self._awaits_acl)
            and not self.may_see_not_found()
        ):
            raise S3Error("AccessDenied") from None

    # ------------------------------------------------------------ what a handler asks besides

    def may(self, access: ResourceAccess) -> bool:
        """Return whether grants, policies, ACLs or already queried relationships allow the access."""
        bucket, resource = access.bucket, access.resource
        ruling = self._evaluate(access.policy_actions, resource, bucket, known=access.known)
        allowed = self._allows(decide(self._caller(access.action, resource), access.action, resource, bucket, ruling))
        if not allowed:
            self._note_denial(access.policy_actions, resource)
        return allowed

    def denies(self, access: ResourceAccess) -> bool:
        """Return whether a policy explicitly denies the access, as opposed to nothing allowing it."""
        ruling = self._evaluate(access.policy_actions, access.resource, access.bucket, known=access.known)
        decision = decide(self._context.principal, access.action, access.resource, access.bucket, ruling)
        return decision.reason in (DecisionReason.POLICY_DENIES, DecisionReason.IDENTITY_DENIES)

    def denied_keys(self, access: ResourceAccess) -> KeyRanges:
        """Return an upper bound on the keys that a Deny statement covers. The key of `access` is ignored."""
        evaluator = self._policies(access.bucket)
        return NO_KEYS if evaluator is None else evaluator.denied_keys(access.policy_actions, access.bucket)

    async def allows(self, access: ResourceAccess) -> bool:
        """Return whether the access is allowed, querying relationships if `may` does not allow it."""
        return self.may(access) or (await self._query_relationships([access]) and self.may(access))

    async def require(self, access: ResourceAccess) -> None:
        """Raise AccessDenied unless `allows` permits the access."""
        if not await self.allows(access):
            raise S3Error("AccessDenied")

    async def allows_each(self, accesses: Sequence[ResourceAccess]) -> list[bool]:
        """Return whether each access is allowed, querying relationships in one batch. All must be to one bucket."""
        allowed: list[bool] = []
        for index, access in enumerate(accesses):
            if self.evaluates_policies and index % _DECISIONS_PER_YIELD == 0:
                await asyncio.sleep(0)  # Evaluating a long policy for each key is slow.
            allowed.append(self.may(access))
        if not await self._query_relationships(
            [access for access, known in zip(accesses, allowed, strict=True) if not known]
        ):
            return allowed
        return [known or self.may(access) for access, known in zip(accesses, allowed, strict=True)]

    async def scope(self, access: ResourceAccess, prefix: str) -> KeyScope:
        """Return the keys under `prefix` that the caller might be allowed to access.

        `allows_each` and `may_access_version` make the decision for each key.
        """
        scope = self._scope(access, NO_KEYS)
        related = self._relationships(access.bucket)
        if related is None or not difference((KeyRange.below(prefix),), scope.sure):
            return scope
        shared = await related.readable(access.bucket, prefix)
        return ANY_KEY if shared is None else self._scope(access, shared)

    async def may_access_version(self, access: ResourceAccess, version: ObjectVersion) -> bool:
        """Return whether access to an object version is allowed, taking its owner and ACL into account."""
        bucket, resource = access.bucket, access.resource
        if await ownership_of(self._sources.directory, bucket) is Ownership.ENFORCED:
            return self.may(access)
        owner = version.owner or bucket.tenant_name
        caller, acl = self._caller(access.action, resource), read_acl(version.acl, owner)
        # Each action has its own rule for owner and ACL, so each is decided separately.
        for name in access.policy_actions:
            ruling = self._evaluate((name,), resource, bucket, known=access.known)
            if not self._allows(
                decide_object(caller, ObjectAccess(access.action, name, resource, owner, acl), bucket, ruling)
            ):
                self._note_denial((name,), resource)
                return False
        return bool(access.policy_actions)

    def may_use_bucket(self, bucket: BucketRecord) -> bool:
        """Return whether the caller may list the bucket or access any of its objects.

        This considers the caller's own grants and policies, and relationships if `load_usable_buckets` was called.
        Public access does not count. Bucket policies and ACLs are not loaded, because there may be thousands of
        buckets.
        """
        principal, bucket = self._context.principal, replace(bucket, public_read=False)
        as_minio = has_minio_policy(principal)
        known = ExtraValues(prefix="", delimiter="/") if as_minio else NO_EXTRA_VALUES
        return any(
            decide(
                self._caller(action, bucket.name),
                action,
                bucket.name,
                None,
                self._evaluate((name,), bucket.name, None, known=known),
            ).allowed
            for action, name in _BUCKET_ACTIONS
        ) or any(
            decide_any_key(principal, action, bucket, self._evaluate((name,), bucket.name, None, below=True)).allowed
            for action, name in (() if as_minio else _OBJECT_ACTIONS)
        )

    def may_see_not_found(self) -> bool:
        """Return whether the caller may learn that the key does not exist, which requires permission to list it."""
        context = self._context
        principal, bucket = context.principal, context.bucket
        if bucket is None:
            return False
        resource, below = bucket.name, f"{bucket.name}/{context.key}"
        ruling = self._evaluate(("s3:ListBucket",), resource, bucket, known=ExtraValues(prefix=context.key))
        return (
            decide(principal, actions.BUCKET_LIST, resource, bucket, ruling).allowed
            or decide(self._caller(actions.OBJECT_LIST, below), actions.OBJECT_LIST, below, bucket, ruling).allowed
        )

    async def keeps_versions(self, bucket: BucketRecord) -> bool:
        """Return whether versioning was ever enabled. If not, deleting the `null` version is an ordinary deletion."""
        return (await self._sources.objects.bucket_state(bucket)).versioning is not Versioning.UNVERSIONED

    async def existing_tags(
        self, bucket: BucketRecord, key: str, version_id: str | None, policy_actions: Sequence[str]
    ) -> Mapping[str, str]:
        """Return the object's tags, or no tags if it does not exist or no policy condition depends on them."""
        evaluator = self._policies(bucket)
        if evaluator is None or not evaluator.needs_existing_tags(bucket, policy_actions):
            return {}
        try:
            return (await self._sources.objects.head(bucket, key, version_id)).tags
        except NotFound, MarkerNotAllowed:
            return {}

    # ------------------------------------------------------------ policies

    async def load_rules(self, bucket: BucketRecord) -> None:
        """Load a bucket's access rules. Call this after every bucket lookup, before authorizing any access to it."""
        if has_rules(bucket):
            evaluator = self._policies(bucket)
            assert evaluator is not None, "the bucket has rules"
            await evaluator.learn(self._sources.directory, bucket)

    @property
    def evaluates_policies(self) -> bool:
        """Whether policies or ACLs apply, which makes decisions slower."""
        return self._evaluator is not None

    def public_access(self, bucket: BucketRecord) -> PublicAccessBlock:
        return NO_BLOCK if self._evaluator is None else self._evaluator.rules(bucket).block

    def _policies(self, bucket: BucketRecord | None) -> PolicyEvaluator | None:
        """Return the policy evaluator, or None in the usual case that neither the bucket nor the caller has rules."""
        principal = self._context.principal
        if (principal is None or principal.policies is None) and (bucket is None or not has_rules(bucket)):
            return None
        if self._evaluator is None:
            self._evaluator = PolicyEvaluator(self._context, self._sources.settings)
        return self._evaluator

    def _evaluate(
        self,
        policy_actions: Sequence[str],
        resource: str,
        bucket: BucketRecord | None,
        *,
        known: ExtraValues | None = None,
        below: bool = False,
    ) -> PolicyResult:
        evaluator = self._policies(bucket)
        if evaluator is None:
            return NO_POLICY_RESULT
        return evaluator.evaluate(policy_actions, resource, bucket, known or self._known, below=below)

    def _scope(self, access: ResourceAccess, shared: KeyRanges) -> KeyScope:
        bucket, evaluator = access.bucket, self._policies(access.bucket)
        if evaluator is None:
            return key_scope(
                self._context.principal, access.action, bucket, rules=NO_RULES, question=None, shared=shared
            )
        return evaluator.scope(access.action, access.policy_actions, bucket, shared)

    def _needs_request_tags(self, bucket: BucketRecord, policy_actions: Sequence[str]) -> bool:
        evaluator = self._policies(bucket)
        return evaluator is not None and evaluator.needs_request_tags(bucket, policy_actions)

    # ------------------------------------------------------------ decisions

    def _caller(self, action: str, resource: str) -> Principal | None:
        """Return the principal, with an extra grant if relationships allow the action.

        It counts like any other grant.
        """
        principal = self._context.principal
        if principal is None or self._related is None or not self._related.is_allowed(action, resource):
            return principal
        return replace(principal, grants=(*principal.grants, Grant(action, resource)))

    def _allows(self, decision: Decision) -> bool:
        self.decision, self._context.denied = decision, None
        if decision.reason in _ACL_REASONS:
            self._context.by_acl = True
        return decision.allowed

    def _note_denial(self, policy_actions: tuple[str, ...], resource: str) -> None:
        reason = self.decision.reason.value if self.decision and not self.decision.allowed else ""
        self._context.denied = DeniedAccess(policy_actions, resource, reason)

    def _decide_by_url(self, operation: Operation) -> PolicyResult | None:
        """Return None if the request may proceed, or the policy ruling so that other ways to allow it can be tried."""
        context = self._context
        principal, bucket = context.principal, context.bucket
        if operation.signed_in_body:
            return None
        if operation.per_key:
            return self._decide_any_key(operation)
        if operation.scope is ResourceScope.OBJECT:
            resource = f"{context.bucket_name}/{context.key}"
        elif operation.scope is ResourceScope.BUCKET:
            resource = context.bucket_name
        else:
            resource = actions.WILDCARD
        ruling = NO_POLICY_RESULT
        if self._evaluator is not None:
            required = required_actions(operation, context.request)
            if operation.name == "CreateBucket" and has_minio_policy(principal):
                required += lock_actions(context.request)
            if operation.tags_in_body and bucket is not None and self._needs_request_tags(bucket, required):
                return None
            ruling = self._evaluate(required, resource, bucket)
        decision = self.decision = decide(principal, operation.action, resource, bucket, ruling)
        if decision.allowed:
            context.by_acl = decision.reason is DecisionReason.BUCKET_ACL
            return None
        for action in operation.other_actions:
            if self._allows(decide(principal, action, resource, bucket, ruling)):
                return None
        if operation.action == actions.BUCKET_LIST and operation.scope is ResourceScope.BUCKET:
            # An app that may list only `bucket/team/*` may list the bucket with a prefix below `team/`.
            prefix = context.request.query.get("prefix")
            if prefix and self._allows(decide(principal, actions.OBJECT_LIST, f"{resource}/{prefix}", bucket, ruling)):
                return None
        # MinIO's clients ask for the region before anything else, even if they may list only one folder.
        if (
            operation.name == "GetBucketLocation"
            and bucket is not None
            and not decision.reason.is_denial
            and decide_any_key(principal, actions.OBJECT_LIST, bucket, ruling).allowed
        ):
            return None
        if operation.per_bucket and principal is not None and decision.reason is not DecisionReason.IDENTITY_DENIES:
            self.lists_usable = True
            return None
        return ruling

    def _decide_any_key(self, operation: Operation) -> PolicyResult | None:
        """Return None if the caller may act on some keys of the bucket, or the policy ruling otherwise.

        The keys may name versions, which have a separate policy action, so either action is enough.
        """
        bucket = self._context.bucket
        ruling = NO_POLICY_RESULT
        if bucket is not None:
            (name,) = operation_actions(operation)
            for policy_action in dict.fromkeys((name, versioned_action(name))):
                ruling = self._evaluate((policy_action,), bucket.name, bucket, below=True)
                for action in (operation.action, *operation.other_actions):
                    if decide_any_key(self._context.principal, action, bucket, ruling).allowed:
                        return None
        return ruling

    async def _try_fallbacks(self, operation: Operation, ruling: PolicyResult) -> None:
        """Try the tenant's relationships and then defer to the object's ACL, or raise AccessDenied.

        This runs only for requests that would otherwise be denied, so it adds no cost to the others. If ACLs do not
        apply, the request is denied without looking up the object.
        """
        context = self._context
        if await self._relationships_allow(operation, ruling):
            return
        path = context.key or context.request.query.get("prefix")
        resource = f"{context.bucket_name}/{path}" if path else context.bucket_name or actions.WILDCARD
        self._note_denial(required_actions(operation, context.request), resource)
        if (
            operation.scope is not ResourceScope.OBJECT
            or operation.support is not SupportLevel.SERVED
            or context.bucket is None
            or ruling.effect is Effect.DENY
            or object_permission(required_actions(operation, context.request)) is None
            or await ownership_of(self._sources.directory, context.bucket) is Ownership.ENFORCED
        ):
            raise S3Error("AccessDenied")
        self._awaits_acl = True

    # ------------------------------------------------------------ relationships

    def _relationships(self, bucket: BucketRecord) -> RelationshipRights | None:
        """Return the request's relationship cache, or None if relationships do not apply to this caller and bucket."""
        principal, permissions = self._context.principal, self._sources.permissions
        if permissions is None or principal is None or not relationships_apply(bucket, principal):
            return None
        if self._related is None:
            self._related = RelationshipRights(permissions, principal)
        return self._related

    async def load_usable_buckets(self, buckets: Sequence[BucketRecord]) -> None:
        """Find the buckets in which relationships let the caller see anything, for later use by `may_use_bucket`."""
        governed = [(bucket, related) for bucket in buckets if (related := self._relationships(bucket)) is not None]
        if governed:
            await governed[0][1].load_buckets(bucket for bucket, _ in governed)

    async def listed(self, keys: Collection[str]) -> Collection[str]:
        """Return those of the keys that relationships currently allow the caller to list."""
        bucket = self._context.bucket
        assert bucket is not None and self._related is not None, "`visible` comes from there"
        return await self._related.listed(bucket, keys)

    async def _query_relationships(self, refused: Sequence[ResourceAccess]) -> bool:
        """Return whether relationships allow any of the refused accesses, which must all be to one bucket."""
        related = self._relationships(refused[0].bucket) if refused else None
        return related is not None and await related.learn(
            refused[0].bucket, {(access.action, access.key or "") for access in refused}
        )

    async def _relationships_allow(self, operation: Operation, ruling: PolicyResult) -> bool:
        """Return whether relationships allow the resource in the URL, or might allow keys in the body."""
        context = self._context
        bucket, query = context.bucket, context.request.query
        if (
            bucket is None
            or ruling.effect is Effect.DENY
            or ruling.standing in (IdentityPolicyResult.DENIED, IdentityPolicyResult.CAPPED)
        ):
            return False
        required = [action for action in (operation.action, *operation.other_actions) if action in PERMISSIONS]
        related = self._relationships(bucket) if required else None
        if related is None:
            return False
        if operation.per_key:
            return True
        rights: list[Right] = [(action, context.key) for action in required]
        prefix = query.get("prefix") if operation.action == actions.BUCKET_LIST else ""
        if prefix:
            rights.append((actions.OBJECT_LIST, prefix))
        # A caller that may list a key may also learn that it does not exist.
        if await related.learn(bucket, rights, named_key=context.key or None):
            for action, key in rights:
                resource = f"{bucket.name}/{key}" if key else bucket.name
                if self._allows(decide(self._caller(action, resource), action, resource, bucket, ruling)):
                    return True
        if operation.name in _FILTERED and len(query.get("delimiter")) <= 1:
            self.visible = await related.visible(bucket, prefix)
            return self.visible is not None
        if operation.name in _BUCKET_PROBES:
            await related.load_buckets([bucket])
            return related.is_allowed(actions.BUCKET_LIST, bucket.name)
        return False
