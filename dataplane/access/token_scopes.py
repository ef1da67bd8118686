"""Restricts an app's policy-based permissions to the scopes of its bearer token.

Grants are narrowed when the token is accepted, but identity and bucket policies can also allow requests. This module
denies anything outside the token's scopes, regardless of what else allows it.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Final

from dataplane.access import actions
from dataplane.access.grants import covers_action, matches, overlaps_prefix
from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.scope import KeyScope
from dataplane.contracts.identity import Entitlements, IdentityPolicyResult
from dataplane.contracts.principals import Grant, Principal
from dataplane.metadata.listings.key_ranges import ALL_KEYS, NO_KEYS, KeyRanges, difference

_LIST_BUCKET: Final = "s3:ListBucket"
_LIST_BUCKETS: Final = "s3:ListAllMyBuckets"
_RELATION: Final = "relation:"
_SCOPE_ACTIONS: Final[Mapping[str, str]] = {
    "s3:CreateBucket": actions.BUCKET_CREATE,
    "s3:DeleteBucket": actions.BUCKET_DELETE,
    "s3:GetBucketLocation": actions.BUCKET_READ,
    "s3:GetBucketVersioning": actions.BUCKET_READ,
    "s3:PutBucketVersioning": actions.BUCKET_WRITE,
    "s3:GetBucketMetadataTableConfiguration": actions.BUCKET_READ,
    "s3:CreateBucketMetadataTableConfiguration": actions.BUCKET_WRITE,
    "s3:DeleteBucketMetadataTableConfiguration": actions.BUCKET_WRITE,
    "s3:GetObject": actions.OBJECT_READ,
    "s3:GetObjectVersion": actions.OBJECT_READ,
    "s3:GetObjectTagging": actions.OBJECT_READ,
    "s3:GetObjectVersionTagging": actions.OBJECT_READ,
    "s3:PutObject": actions.OBJECT_WRITE,
    "s3:PutObjectTagging": actions.OBJECT_WRITE,
    "s3:AbortMultipartUpload": actions.OBJECT_WRITE,
    "s3:DeleteObject": actions.OBJECT_DELETE,
    "s3:DeleteObjectVersion": actions.OBJECT_DELETE_VERSION,
    _LIST_BUCKET: actions.BUCKET_LIST,
    _LIST_BUCKETS: actions.BUCKET_LIST,
}
"""The scope action required for each policy action that the native API uses. Only `*` covers the others."""


@dataclass(frozen=True, slots=True)
class ScopedPolicies:
    """An app's identity policies, restricted to the scopes of its bearer token. Implements `Entitlements`."""

    scopes: tuple[Grant, ...]
    policies: Entitlements | None

    def standing(self, question: PolicyRequest, /, *, below: bool = False) -> IdentityPolicyResult:
        own = IdentityPolicyResult.SILENT if self.policies is None else self.policies.standing(question, below=below)
        if question.actions[0].startswith(_RELATION):
            # Scopes name object types, which policies do not know. Only the token's grants can allow these actions.
            return IdentityPolicyResult.SILENT if own is IdentityPolicyResult.ALLOWED else own
        if own is IdentityPolicyResult.DENIED or all(
            self._covers(question, action, below=below) for action in question.actions
        ):
            return own
        # Callers that may not list all buckets are shown those that they may use: a denial would hide them too.
        return IdentityPolicyResult.CAPPED if _LIST_BUCKETS in question.actions else IdentityPolicyResult.DENIED

    def scope(self, question: PolicyRequest, bucket: str, granted: KeyScope, /) -> KeyScope:
        own = granted if self.policies is None else self.policies.scope(question, bucket, granted)
        return own.demote(difference(ALL_KEYS, granted.sure))

    def denied_keys(self, question: PolicyRequest, bucket: str, /) -> KeyRanges:
        """Return the keys that the app's policies may explicitly deny. The token's scopes do not affect the result."""
        return NO_KEYS if self.policies is None else self.policies.denied_keys(question, bucket)

    def needs_existing_tags(self, actions: Sequence[str]) -> bool:
        return self.policies is not None and self.policies.needs_existing_tags(actions)

    def needs_request_tags(self, actions: Sequence[str]) -> bool:
        return self.policies is not None and self.policies.needs_request_tags(actions)

    def _covers(self, request: PolicyRequest, action: str, *, below: bool) -> bool:
        needed, resource = _SCOPE_ACTIONS.get(action, action), request.resource
        if any(matches(scope, needed, resource) for scope in self.scopes):
            return True
        if action == _LIST_BUCKET:
            needed = actions.OBJECT_LIST
            if not below:  # Key scopes allow a listing within their prefix.
                prefix = request.values("s3:prefix")
                wanted = f"{resource}/{prefix[0] if isinstance(prefix, tuple) else ''}"
                return any(matches(scope, needed, wanted) for scope in self.scopes)
        return below and any(
            covers_action(scope.action, needed) and overlaps_prefix(scope.resource, f"{resource}/")
            for scope in self.scopes
        )


def restrict_to_scopes(principal: Principal, grants: tuple[Grant, ...]) -> Principal:
    """Return the principal restricted to `grants`, the effective scopes of its token."""
    return replace(principal, grants=grants, policies=ScopedPolicies(grants, principal.policies))
