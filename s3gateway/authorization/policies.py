"""Evaluates a request against the caller's policies and the bucket's policy, ACL and public access block.

An evaluator is created only if such rules exist. `dataplane.access` makes the final decision.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, Final

from dataplane.access.acl import Acl, Ownership, read_acl
from dataplane.access.decide import PolicyResult, evaluate_policies
from dataplane.access.key_scope import key_scope
from dataplane.access.policy.document import DENY_ALL, Policy, PolicyRequest
from dataplane.access.policy.parse import parse_policy
from dataplane.access.policy.scope import KeyScope, scope_of_policy
from dataplane.access.rules import NO_BLOCK, NO_RULES, BucketRules, PublicAccessBlock, read_public_access
from dataplane.contracts.buckets import BucketRecord, DocumentKind
from dataplane.contracts.identity import Entitlements
from dataplane.errors import MalformedPolicy
from dataplane.metadata.listings.key_ranges import NO_KEYS, KeyRanges, union
from dataplane.ports import Directory
from dataplane.runtime.parsed_documents import PARSED_DOCUMENTS
from s3gateway.authorization.condition_values import NO_EXTRA_VALUES, ConditionValues, ExtraValues
from s3gateway.http.client_address import origin_of
from s3gateway.settings import GatewaySettings

if TYPE_CHECKING:
    from s3gateway.authorization.context import RequestContext

logger = logging.getLogger("s3gateway.authorization.policies")

_KINDS: Final = frozenset((DocumentKind.POLICY, DocumentKind.ACL, DocumentKind.PUBLIC_ACCESS_BLOCK))
_SHORT_POLICY: Final = 2048


def has_rules(bucket: BucketRecord) -> bool:
    """Return whether the bucket has a policy, an ACL or a public access block."""
    return bool(bucket.documents) and not _KINDS.isdisjoint(bucket.documents)


async def read_policy(text: str, bucket: str) -> Policy:
    """Parse and cache a stored policy.

    A policy that this version cannot parse denies everything, because it may contain unknown Deny statements.
    """
    key = (read_policy, bucket, text)
    policy: Policy | None = PARSED_DOCUMENTS.get(key)
    if policy is None:
        try:
            policy = await parse_policy_async(text, bucket, accountless=True)
        except MalformedPolicy as error:
            logger.error("The policy of the bucket %r cannot be read, so it denies everything: %s", bucket, error)
            policy = DENY_ALL
        PARSED_DOCUMENTS.put(key, policy)
    return policy


async def parse_policy_async(text: str, bucket: str, *, accountless: bool) -> Policy:
    """Parse a policy, using a thread for a long one because it can take 100 ms. Raises `MalformedPolicy`."""
    if len(text) <= _SHORT_POLICY:
        return parse_policy(text, bucket, accountless=accountless)
    return await asyncio.to_thread(parse_policy, text, bucket, accountless=accountless)


async def fetch_public_access(directory: Directory, bucket: BucketRecord) -> PublicAccessBlock:
    """Read the public access block without using a cache, for requests that would make the bucket public."""
    text = await directory.read_document(bucket, DocumentKind.PUBLIC_ACCESS_BLOCK)
    return NO_BLOCK if text is None else read_public_access(text)


async def ownership_of(directory: Directory, bucket: BucketRecord) -> Ownership:
    """Return the bucket's object ownership setting.

    It is not part of `BucketRules`, and is looked up only if an ACL or another tenant's object is involved.
    """
    text = await directory.document(bucket, DocumentKind.OWNERSHIP)
    return Ownership(text) if text else Ownership.WRITER


async def enforced_owner(directory: Directory, bucket: BucketRecord) -> str:
    """Return the bucket's tenant if it owns all objects regardless of their writer, or "" otherwise."""
    return bucket.tenant_name if await ownership_of(directory, bucket) is Ownership.ENFORCED else ""


async def fetch_bucket_acl(directory: Directory, bucket: BucketRecord) -> Acl:
    """Read the bucket's effective ACL, bypassing the cache."""
    text = await directory.read_document(bucket, DocumentKind.ACL)
    if text is not None and await ownership_of(directory, bucket) is Ownership.ENFORCED:
        text = None
    return read_acl(text or "", bucket.tenant_name)


async def load_bucket_rules(directory: Directory, bucket: BucketRecord) -> BucketRules:
    found = {kind: await directory.document(bucket, kind) for kind in _KINDS & bucket.documents}
    policy, block = found.get(DocumentKind.POLICY), found.get(DocumentKind.PUBLIC_ACCESS_BLOCK)
    acl = found.get(DocumentKind.ACL)
    if acl is not None and await ownership_of(directory, bucket) is Ownership.ENFORCED:
        acl = None
    return BucketRules(
        None if policy is None else await read_policy(policy, bucket.name),
        NO_BLOCK if block is None else read_public_access(block),
        () if acl is None else read_acl(acl, bucket.tenant_name),
    )


class PolicyEvaluator:
    """Evaluates policies for one request whose caller has policies or whose bucket has access rules."""

    __slots__ = ("_context", "_now_seconds", "_rules", "_settings")

    def __init__(self, context: RequestContext, settings: GatewaySettings) -> None:
        self._context = context
        self._settings = settings
        self._now_seconds = time.time()
        self._rules: dict[int, BucketRules] = {}

    async def learn(self, directory: Directory, bucket: BucketRecord) -> None:
        """Load a bucket's access rules. This must precede any evaluation for a bucket that has rules."""
        self._rules[bucket.id] = await load_bucket_rules(directory, bucket)

    def rules(self, bucket: BucketRecord | None) -> BucketRules:
        return NO_RULES if bucket is None or not has_rules(bucket) else self._rules[bucket.id]

    def needs_existing_tags(self, bucket: BucketRecord, actions: Sequence[str]) -> bool:
        """Return whether any policy has a condition on the object's existing tags."""
        return any(policy.needs_existing_tags(actions) for policy in self._applicable_policies(bucket))

    def needs_request_tags(self, bucket: BucketRecord, actions: Sequence[str]) -> bool:
        """Return whether any policy has a condition on the tags in the request."""
        return any(policy.needs_request_tags(actions) for policy in self._applicable_policies(bucket))

    def _applicable_policies(self, bucket: BucketRecord) -> list[Policy | Entitlements]:
        principal = self._context.principal
        found = (self.rules(bucket).policy, None if principal is None else principal.policies)
        return [policy for policy in found if policy is not None]

    def evaluate(
        self,
        actions: Sequence[str],
        resource: str,
        bucket: BucketRecord | None,
        known: ExtraValues,
        *,
        below: bool = False,
    ) -> PolicyResult:
        """Return the ruling for the policy actions `actions` on a resource. See `evaluate_policies` for `below`."""
        return evaluate_policies(
            self.rules(bucket), self._policy_request(actions, resource, bucket, known), below=below
        )

    def scope(self, action: str, actions: Sequence[str], bucket: BucketRecord, shared: KeyRanges) -> KeyScope:
        """Return the keys on which the caller may perform the action. `shared` holds those allowed by relationships."""
        question = self._policy_request(actions, bucket.name, bucket, NO_EXTRA_VALUES)
        return key_scope(
            self._context.principal, action, bucket, rules=self.rules(bucket), question=question, shared=shared
        )

    def denied_keys(self, actions: Sequence[str], bucket: BucketRecord) -> KeyRanges:
        """Return an upper bound on the keys for which any policy denies the actions explicitly."""
        question = self._policy_request(actions, bucket.name, bucket, NO_EXTRA_VALUES)
        policy, principal = self.rules(bucket).policy, self._context.principal
        denied = NO_KEYS if policy is None else scope_of_policy(policy, question, bucket.name).denied
        if principal is None or principal.policies is None:
            return denied
        return union([*denied, *principal.policies.denied_keys(question, bucket.name)])

    def _policy_request(
        self, actions: Sequence[str], resource: str, bucket: BucketRecord | None, known: ExtraValues
    ) -> PolicyRequest:
        context = self._context
        request, principal, operation = context.request, context.principal, context.operation
        values = ConditionValues(
            request,
            principal,
            origin_of(request, self._settings.trusted_proxies),
            self._now_seconds,
            known,
            self._settings,
            "" if operation is None else operation.name,
            actions,
            bucket,
        )
        own_tenant = principal is not None and (bucket is None or principal.tenant_id == bucket.tenant_id)
        return PolicyRequest(principal, own_tenant, actions, resource, values)
