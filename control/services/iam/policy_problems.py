"""Finds stored policies that do not work as written: they are unreadable or mistaken, or trust too much."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import partial
from typing import NamedTuple

from django.db.models import F, QuerySet

from control.models import BucketDocument, IamInlinePolicy, IamPolicy, IamPolicyVersion, IamRole, OpenIdProvider, Tenant
from control.services.iam import policy_mistakes
from dataplane.access.policy.conditions import Effect
from dataplane.access.policy.document import Policy
from dataplane.access.policy.identity import parse_identity_policy, parse_service_policy, parse_trust_policy
from dataplane.access.policy.key_support import unsupported_keys
from dataplane.access.policy.parse import parse_policy
from dataplane.access.policy.web_trust import application_problem, shared_issuer_problems, trusted_providers
from dataplane.contracts.buckets import DocumentKind
from dataplane.errors import MalformedPolicy
from dataplane.metadata.models import VectorBucketRow

_CHUNK_SIZE = 200
_CONSEQUENCES = {
    Effect.DENY: "Until you correct it, this Deny applies whatever the key's value would be.",
    Effect.ALLOW: "Until you correct it, this Allow allows nothing.",
}
_parse_identity = partial(parse_identity_policy, stored=True)


class PolicyProblem(NamedTuple):
    tenant: str
    policy: str
    """A label that identifies the policy within its tenant, such as `trust policy of the role reader`."""
    key: str
    """The condition key, or "" if the problem is not about one key."""
    problem: str


def all_problems() -> Iterator[PolicyProblem]:
    """Yield the problems of every policy in force. Vector buckets are checked only in this region."""
    yield from check_managed_policies(IamPolicy.objects.all())
    yield from check_inline_policies(IamInlinePolicy.objects.all())
    yield from check_trust_policies(IamRole.objects.all())
    yield from _check_bucket_policies()
    yield from _check_vector_bucket_policies()


def check_managed_policies(policies: QuerySet[IamPolicy]) -> Iterator[PolicyProblem]:
    """Yield the problems of each policy's default version, which applies to both attachments and boundaries."""
    versions = IamPolicyVersion.objects.filter(policy__in=policies, number=F("policy__default_version"))
    for tenant, name, text in versions.values_list("policy__tenant__name", "policy__name", "text").iterator(
        _CHUNK_SIZE
    ):
        yield from _problems(tenant, f"policy {name}", text, _parse_identity)


def check_inline_policies(policies: QuerySet[IamInlinePolicy]) -> Iterator[PolicyProblem]:
    for row in policies.select_related("app__tenant", "group__tenant", "role__tenant").iterator(_CHUNK_SIZE):
        for kind, owner in (("app", row.app), ("group", row.group), ("role", row.role)):
            if owner is not None:
                name = f"inline policy {row.name} of the {kind} {owner.name}"
                yield from _problems(owner.tenant.name, name, row.text, _parse_identity)


def check_trust_policies(roles: QuerySet[IamRole]) -> Iterator[PolicyProblem]:
    parse = partial(parse_trust_policy, accountless=True, stored=True)
    for tenant, name, text in roles.values_list("tenant__name", "name", "trust_policy").iterator(_CHUNK_SIZE):
        label = f"trust policy of the role {name}"
        yield from _problems(tenant, label, text, parse, trust=True)
        with suppress(MalformedPolicy):  # It is reported above.
            for problem in _broad_trust(tenant, parse(text)):
                yield PolicyProblem(tenant, label, "", f"An Allow is too broad, so it admits nobody. {problem}")


def _broad_trust(tenant: str, policy: Policy) -> Iterator[str]:
    yield from shared_issuer_problems(policy)
    without_client_ids = OpenIdProvider.objects.filter(tenant__name=tenant, client_ids=[])
    for statement in policy.statements:
        for address in trusted_providers(statement):
            problem = application_problem(statement, address)
            if problem and without_client_ids.filter(url__endswith=f"://{address}").exists():
                yield problem


def _check_bucket_policies() -> Iterator[PolicyProblem]:
    rows = BucketDocument.objects.filter(kind=DocumentKind.POLICY)
    for tenant, name, text in rows.values_list("bucket__tenant__name", "bucket__name", "text").iterator(_CHUNK_SIZE):
        parse = partial(parse_policy, bucket=name, accountless=True)
        yield from _problems(tenant, f"policy of the bucket {name}", text, parse)


def _check_vector_bucket_policies() -> Iterator[PolicyProblem]:
    parse = partial(parse_service_policy, service="s3vectors", stored=True)
    rows = VectorBucketRow.objects.exclude(policy=None).order_by("tenant_id", "name")
    for tenant_id, name, text in rows.values_list("tenant_id", "name", "policy").iterator(_CHUNK_SIZE):
        for problem in _problems("", f"policy of the vector bucket {name}", text or "", parse):
            tenant = Tenant.objects.filter(pk=tenant_id).values_list("name", flat=True).first()
            yield problem._replace(tenant=tenant or f"#{tenant_id}")


def _problems(
    tenant: str, name: str, text: str, parse: Callable[[str], Policy], *, trust: bool = False
) -> Iterator[PolicyProblem]:
    try:
        policy = parse(text)
    except MalformedPolicy as error:
        yield PolicyProblem(tenant, name, "", f"This version cannot read it, so it denies everything: {error}")
        return
    for found in unsupported_keys(policy.statements, trust=trust):
        yield PolicyProblem(tenant, name, found.key, f"{found} {_CONSEQUENCES[found.effect]}")
    for mistake in policy_mistakes.find(text):
        yield PolicyProblem(tenant, name, "", mistake)
