"""Makes the authorization decisions for all APIs, using only the data that the caller passes in.

For buckets and objects, the first matching rule applies:

1. Deny if the bucket policy or one of the caller's policies denies the request.
2. In the caller's own tenant, allow if a grant, one of the caller's policies or the bucket policy allows it.
3. In another tenant, allow if both the caller's grants or policies and the bucket's policy or ACL allow it.
4. Allow if the bucket is public through its ACL or its public read setting.
5. For reading an object or its ACL, allow if the object's ACL allows it.
6. Otherwise, deny.

A session policy or permissions boundary limits all of the caller's permissions. An object written by another tenant
belongs to that tenant, and the bucket owner's grants and policies give no read access to it. A relationship counts as a
grant.
"""

from __future__ import annotations

import enum
from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Final

from dataplane.access.acl import Acl, AclGroup, AclMatch, AclPermission, bucket_permission, match_acl, object_permission
from dataplane.access.actions import BUCKET_LIST, OBJECT_LIST, OBJECT_READ, WILDCARD
from dataplane.access.grants import covers_action, matches, overlaps_prefix
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import Policy, PolicyRequest
from dataplane.access.policy.patterns import ConditionLookup
from dataplane.access.rules import BucketRules
from dataplane.access.table_rights import TableRight
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.identity import IdentityPolicyResult, PrincipalKind
from dataplane.contracts.principals import Principal


class DecisionReason(enum.Enum):
    """The reason for a decision, for logs and auditing.

    It is never sent to the client, to avoid leaking information.
    """

    GRANTED = "a grant of the app"
    PUBLIC_READ = "the bucket is public"
    POLICY_ALLOWS = "the bucket's policy allows it"
    POLICY_DENIES = "the bucket's policy denies it"
    IDENTITY_ALLOWS = "a policy of the caller allows it"
    IDENTITY_DENIES = "a policy of the caller denies it"
    CAPPED = "a permissions boundary or session policy does not allow it"
    RELATED = "a relationship allows it"
    BUCKET_ACL = "the bucket's ACL allows it"
    OBJECT_ACL = "the object's ACL allows it"
    ANONYMOUS = "anonymous callers may only do what a bucket lets everyone do"
    FOREIGN_TENANT = "the bucket belongs to another tenant"
    FOREIGN_OBJECT = "the object belongs to another tenant, and its ACL does not allow it"
    NO_GRANT = "no grant of the app covers this"
    TRUSTED = "the role's trust policy allows it"
    UNTRUSTED = "the role does not exist, or its trust policy does not allow it"
    DISABLED = "the caller cannot authenticate"

    @property
    def is_denial(self) -> bool:
        """Whether the request was blocked by a Deny, boundary or session policy, rather than lacking a permission."""
        return self in (DecisionReason.POLICY_DENIES, DecisionReason.IDENTITY_DENIES, DecisionReason.CAPPED)


@dataclass(frozen=True, slots=True)
class Decision:
    allowed: bool
    reason: DecisionReason


@dataclass(frozen=True, slots=True)
class PolicyResult:
    """The result of evaluating a request against the bucket's rules and the caller's policies."""

    effect: Effect | None = None
    """The effect of the bucket policy, or None if it does not apply."""
    closed: bool = False
    """Whether the public access block overrides the bucket's public read setting."""
    reach: AclMatch | None = None
    """The way in which the bucket ACL admits the caller, alone or combined with the policy."""
    ignores_public_acls: bool = False
    standing: IdentityPolicyResult = IdentityPolicyResult.SILENT
    """The result of the caller's identity policies."""


@dataclass(frozen=True, slots=True)
class ObjectAccess:
    """A requested action on an object whose owner and ACL have been loaded."""

    action: str
    policy_action: str
    """The name of the action in policies."""
    resource: str
    owner: str
    """The name of the tenant that owns the object."""
    acl: Acl


NO_POLICY_RESULT: Final = PolicyResult()
"""The ruling used when the bucket has no rules and the caller has no policies."""

_GRANTED = Decision(True, DecisionReason.GRANTED)
_PUBLIC_READ = Decision(True, DecisionReason.PUBLIC_READ)
_POLICY_ALLOWS = Decision(True, DecisionReason.POLICY_ALLOWS)
_POLICY_DENIES = Decision(False, DecisionReason.POLICY_DENIES)
_IDENTITY_ALLOWS = Decision(True, DecisionReason.IDENTITY_ALLOWS)
_IDENTITY_DENIES = Decision(False, DecisionReason.IDENTITY_DENIES)
_CAPPED = Decision(False, DecisionReason.CAPPED)
_BUCKET_ACL = Decision(True, DecisionReason.BUCKET_ACL)
_OBJECT_ACL = Decision(True, DecisionReason.OBJECT_ACL)
_ANONYMOUS = Decision(False, DecisionReason.ANONYMOUS)
_FOREIGN_TENANT = Decision(False, DecisionReason.FOREIGN_TENANT)
_NO_GRANT = Decision(False, DecisionReason.NO_GRANT)
_FOREIGN_OBJECT = Decision(False, DecisionReason.FOREIGN_OBJECT)
_TRUSTED = Decision(True, DecisionReason.TRUSTED)
_UNTRUSTED = Decision(False, DecisionReason.UNTRUSTED)

_POLICY_MANAGEMENT_ACTIONS: Final = frozenset(
    action
    for verb in ("Get", "Put", "Delete")
    for action in (f"s3:{verb}BucketPolicy", f"s3vectors:{verb}VectorBucketPolicy")
)
LOG_SERVICE: Final = "logging.s3.amazonaws.com"


def evaluate_policies(rules: BucketRules, question: PolicyRequest, *, below: bool = False) -> PolicyResult:
    """Evaluate a request against the bucket's rules and the caller's policies.

    Set `below` for a request that lists its keys in the body, to test whether any key could be allowed. Each key must
    then be authorized separately.
    """
    principal = question.principal
    if principal is None or principal.policies is None:
        return _evaluate_bucket_rules(rules, question, below=below)
    identity_result = principal.policies.standing(question, below=below)
    if identity_result is IdentityPolicyResult.CAPPED:
        # The bucket policy can then allow the request only by naming this exact caller.
        question = replace(question, session_only=True)
    return replace(_evaluate_bucket_rules(rules, question, below=below), standing=identity_result)


def _evaluate_bucket_rules(rules: BucketRules, request: PolicyRequest, *, below: bool) -> PolicyResult:
    block = rules.block
    effect = _policy_effect(rules, request, below=below)
    found = None
    if effect is None:
        found, uncovered = _match_bucket_acl(rules, request)
        if uncovered and (
            found is None or _policy_effect(rules, replace(request, actions=uncovered), below=below) is None
        ):
            found = None
    return PolicyResult(effect, block.overrides_public_read, found, block.ignore_public_acls)


def _policy_effect(rules: BucketRules, request: PolicyRequest, *, below: bool) -> Effect | None:
    policy = rules.policy
    if policy is None:
        return None
    effect = policy.evaluate_any(request) if below else policy.evaluate(request)
    if effect is Effect.DENY and _cannot_be_locked_out(request):
        return None
    if effect is Effect.ALLOW and policy.is_public and rules.block.restrict_public_buckets and not request.own_tenant:
        return None
    return effect


def _match_bucket_acl(rules: BucketRules, request: PolicyRequest) -> tuple[AclMatch | None, list[str]]:
    """Return how the bucket ACL allows the actions that it covers, and the actions that it does not allow."""
    found: list[AclMatch] = []
    uncovered: list[str] = []
    writes = "s3:PutObject" in request.actions and not request.own_tenant
    for action in request.actions:
        if writes and action == "s3:PutObjectAcl":
            found.append(AclMatch.GROUP)  # The caller will own the object.
            continue
        permission = bucket_permission("s3:PutObject" if writes and action == "s3:PutObjectTagging" else action)
        acl_match = permission and match_acl(
            rules.acl, request.principal, permission, ignore_public=rules.block.ignore_public_acls
        )
        if acl_match:
            found.append(acl_match)
        else:
            uncovered.append(action)
    return min(found, default=None), uncovered


def _cannot_be_locked_out(request: PolicyRequest) -> bool:
    """Return whether a caller with full rights in the owning tenant is managing the policy itself.

    As for the AWS root user, the policy cannot deny this.
    """
    return (
        request.own_tenant
        and request.principal is not None
        and _POLICY_MANAGEMENT_ACTIONS.issuperset(request.actions)
        and _has_full_access(request.principal)
    )


def decide(
    principal: Principal | None,
    action: str,
    resource: str,
    bucket: BucketRecord | None,
    policy_result: PolicyResult = NO_POLICY_RESULT,
) -> Decision:
    """Decide whether a principal (None if anonymous) may perform an action on `*`, a bucket name or `bucket/key`.

    `bucket` is the bucket that contains the resource, or None if there is none, as for ListBuckets and CreateBucket.
    """
    if policy_result is not NO_POLICY_RESULT:
        if policy_result.effect is Effect.DENY:
            return _POLICY_DENIES
        if policy_result.standing is IdentityPolicyResult.DENIED:
            return _IDENTITY_DENIES
    if principal is None:
        return _bucket_decision(action, bucket, policy_result) or _ANONYMOUS
    has_grant = _has_grant(principal, action, resource)
    if has_grant and policy_result is NO_POLICY_RESULT and (bucket is None or bucket.tenant_id == principal.tenant_id):
        return _GRANTED  # This is the common case.
    own = _identity_decision(policy_result, has_grant=has_grant)
    return _combine_decisions(principal, action, bucket, policy_result, own)


def decide_administration(principal: Principal, action: str, arn: str, values: ConditionLookup) -> Decision:
    """Decide whether a principal may perform an action such as `iam:CreateUser` on an ARN in its own tenant.

    The only grant that allows this is `*` on `*`.
    """
    return _decide_identity(
        PolicyRequest(principal, True, (action,), arn, values), has_grant=_has_full_access(principal)
    )


def is_unrestricted(principal: Principal) -> bool:
    """Return whether `decide_administration` allows everything, so that the caller need not look up an ARN."""
    return principal.policies is None and _has_full_access(principal)


def decide_relation(principal: Principal, action: str, object_type: str, values: ConditionLookup) -> Decision:
    """Decide whether a principal may perform an action such as `relation:read` on its tenant's relationships.

    Grants name an object type. Policies name all of a tenant's relationships, because one call can span every type.
    """
    request = PolicyRequest(principal, True, (action,), relations_arn(principal), values)
    return _decide_identity(request, has_grant=_has_grant(principal, action, object_type))


def decide_table(principal: Principal, right: TableRight, arn: str, resource: str, values: ConditionLookup) -> Decision:
    """Decide whether the caller's own grants and policies allow a call to the Iceberg catalog.

    Policies name the namespace or table by `arn`, and grants name its files by `resource`, which is `bucket/key`.
    """
    has_grant = _has_grant(principal, right.grant_action, resource) or (
        right.grant_action == OBJECT_LIST and _has_grant(principal, BUCKET_LIST, resource.partition("/")[0])
    )
    return _decide_identity(PolicyRequest(principal, True, right.policy_actions, arn, values), has_grant=has_grant)


def relations_arn(principal: Principal) -> str:
    """Return the resource name that policies use for the relationships of the principal's tenant."""
    return f"arn:aws:relation::{principal.account}:relationships"


def _decide_identity(request: PolicyRequest, *, has_grant: bool) -> Decision:
    """Decide by the caller's own grants and policies alone."""
    identity_result = _identity_result(request)
    if identity_result is IdentityPolicyResult.DENIED:
        return _IDENTITY_DENIES
    return _identity_decision(PolicyResult(standing=identity_result), has_grant=has_grant)


def _identity_result(request: PolicyRequest) -> IdentityPolicyResult:
    policies = None if request.principal is None else request.principal.policies
    return IdentityPolicyResult.SILENT if policies is None else policies.standing(request)


def decide_resource(
    principal: Principal, action: str, arn: str, values: ConditionLookup, policy: Policy | None
) -> Decision:
    """Decide access to a resource that has its own policy.

    The rules of `decide_administration` apply, but the resource policy can also allow the action, and its Deny takes
    precedence.
    """
    own = decide_administration(principal, action, arn, values)
    request = PolicyRequest(principal, True, (action,), arn, values)
    effect = None if policy is None else policy.evaluate(request)
    if effect is Effect.DENY and not _cannot_be_locked_out(request):
        return _POLICY_DENIES
    return _POLICY_ALLOWS if effect is Effect.ALLOW and not own.allowed and not own.reason.is_denial else own


def decide_assume_role(question: PolicyRequest, trust: Policy | None) -> Decision:
    """Decide whether the caller may assume the role in `question`. `trust` is None if the role does not exist.

    The trust policy must allow every action. That is sufficient for a web identity, and for a caller in the role's
    tenant that the policy names by ARN. Other callers also need their own tenant to allow the first action,
    `sts:AssumeRole`.
    """
    principal = question.principal
    assert principal is not None, "anonymous callers assume no role"
    is_web_identity = principal.kind is PrincipalKind.WEB_IDENTITY
    if trust is None or trust.evaluate(replace(question, own_tenant=is_web_identity)) is not Effect.ALLOW:
        return _UNTRUSTED
    if is_web_identity:
        return _TRUSTED
    if _identity_result(question) is IdentityPolicyResult.DENIED:
        return _IDENTITY_DENIES
    own = decide_administration(principal, question.actions[0], question.resource, question.values)
    if own.allowed or own.reason.is_denial:
        return own
    return _TRUSTED if question.own_tenant and trust.evaluate(question) is Effect.ALLOW else own


def decide_log_delivery(
    rules: BucketRules, resources: Sequence[str], values: ConditionLookup, *, same_owner: bool
) -> Decision:
    """Decide whether the logging service may write to a target bucket.

    `resources` are the names by which a policy may refer to the log objects. A Deny for any of them takes precedence.
    The ACL applies only if the source bucket has the same owner.
    """
    policy = rules.policy
    requests = (PolicyRequest(None, False, ("s3:PutObject",), resource, values, LOG_SERVICE) for resource in resources)
    effects = set() if policy is None else {policy.evaluate(request) for request in requests}
    if Effect.DENY in effects:
        return _POLICY_DENIES
    if Effect.ALLOW in effects:
        return _POLICY_ALLOWS
    writing = (AclPermission.WRITE, AclPermission.FULL_CONTROL)
    by_acl = any(grant.grantee == AclGroup.LOG_DELIVERY and grant.permission in writing for grant in rules.acl)
    return _BUCKET_ACL if same_owner and by_acl else _NO_GRANT


def _has_full_access(principal: Principal) -> bool:
    return any(grant.action == grant.resource == WILDCARD for grant in principal.grants)


def decide_any_key(
    principal: Principal | None, action: str, bucket: BucketRecord, policy_result: PolicyResult = NO_POLICY_RESULT
) -> Decision:
    """Decide whether a principal may perform an action on at least one key in a bucket.

    This is the first check for requests that list their keys in the body.
    """
    if principal is None:
        return _bucket_decision(action, bucket, policy_result) or _ANONYMOUS
    own = _identity_decision(policy_result, has_grant=_has_grant_below(principal, action, bucket))
    return _combine_decisions(principal, action, bucket, policy_result, own)


def decide_object(
    principal: Principal | None,
    access: ObjectAccess,
    bucket: BucketRecord,
    policy_result: PolicyResult = NO_POLICY_RESULT,
) -> Decision:
    """Decide access to a specific object, taking its owner and ACL into account in addition to `decide`."""
    decision = decide(principal, access.action, access.resource, bucket, policy_result)
    denied = decision is _POLICY_DENIES or decision is _IDENTITY_DENIES
    if denied or (decision.allowed and access.owner == bucket.tenant_name):
        return decision
    permission = object_permission((access.policy_action,))
    if permission is None:
        return _FOREIGN_OBJECT if decision.allowed and _is_withheld(principal, access, policy_result) else decision
    own = _NO_GRANT
    if principal is not None:
        own = _identity_decision(policy_result, has_grant=_has_grant(principal, access.action, access.resource))
        if own.allowed and principal.tenant_name == access.owner:
            return own
    acl_match = match_acl(access.acl, principal, permission, ignore_public=policy_result.ignores_public_acls)
    if acl_match is AclMatch.GROUP or (acl_match is AclMatch.TENANT and own.allowed):
        return _OBJECT_ACL
    return _FOREIGN_OBJECT if decision.allowed else decision


def _is_withheld(principal: Principal | None, access: ObjectAccess, policy_result: PolicyResult) -> bool:
    """Return whether the owner of a foreign object withholds something that no ACL permission stands for.

    Tags, retention, legal hold and anything else that a `Get` action returns need the owner's consent to read the
    object. Other actions, such as deleting, are up to the bucket's owner.
    """
    if not access.policy_action.startswith("s3:Get") or (principal and principal.tenant_name == access.owner):
        return False
    return match_acl(access.acl, principal, AclPermission.READ, ignore_public=policy_result.ignores_public_acls) is None


def _identity_decision(policy_result: PolicyResult, *, has_grant: bool) -> Decision:
    """Return the decision of the caller's own grants and policies."""
    if policy_result is NO_POLICY_RESULT:
        return _GRANTED if has_grant else _NO_GRANT
    if policy_result.standing is IdentityPolicyResult.CAPPED:
        return _CAPPED
    if has_grant:
        return _GRANTED
    return _IDENTITY_ALLOWS if policy_result.standing is IdentityPolicyResult.ALLOWED else _NO_GRANT


def _combine_decisions(
    principal: Principal, action: str, bucket: BucketRecord | None, policy_result: PolicyResult, own: Decision
) -> Decision:
    """Combine `own`, the decision of the caller's grants and policies, with the bucket's rules.

    As in AWS, neither `own` nor the bucket policy alone is sufficient for cross-tenant access.
    """
    if bucket is None or bucket.tenant_id == principal.tenant_id:
        return own if own.allowed else _bucket_decision(action, bucket, policy_result) or own
    if policy_result.reach is AclMatch.TENANT and own.allowed:
        return _BUCKET_ACL
    by_bucket = _bucket_decision(action, bucket, policy_result)
    if by_bucket is None:
        return _FOREIGN_TENANT
    return own if by_bucket is _POLICY_ALLOWS and not own.allowed else by_bucket


def _has_grant(principal: Principal, action: str, resource: str) -> bool:
    for grant in principal.grants:  # noqa: SIM110  on the hot path
        if matches(grant, action, resource):
            return True
    return False


def _has_grant_below(principal: Principal, action: str, bucket: BucketRecord) -> bool:
    below = f"{bucket.name}/"
    return any(
        covers_action(grant.action, action) and overlaps_prefix(grant.resource, below) for grant in principal.grants
    )


def _bucket_decision(action: str, bucket: BucketRecord | None, policy_result: PolicyResult) -> Decision | None:
    """Return a decision if the bucket's public read setting, ACL or policy allows the action without a grant."""
    if bucket is not None and bucket.public_read and action == OBJECT_READ and not policy_result.closed:
        return _PUBLIC_READ
    if policy_result.reach is AclMatch.GROUP:
        return _BUCKET_ACL
    return _POLICY_ALLOWS if policy_result.effect is Effect.ALLOW else None
