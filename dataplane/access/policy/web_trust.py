"""Finds the statements of a trust policy that would admit strangers through an OpenID Connect provider.

A shared issuer signs tokens for all of its customers, who can often choose the audience, so a statement must name the
customer. A provider without client IDs accepts any audience, so a statement must name the application. See
https://docs.aws.amazon.com/IAM/latest/UserGuide/id_roles_providers_oidc_secure-by-default.html, and for the forms
of subjects, Shared-Issuers.json in https://github.com/aws-samples/resource-control-policy-examples.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace
from typing import Final, NamedTuple

from dataplane.access.policy.catalog import normalize_key
from dataplane.access.policy.conditions import Effect, PolicyCondition, Quantifier
from dataplane.access.policy.document import Policy, PolicyStatement
from dataplane.access.policy.patterns import PolicyPattern

_ACTION: Final = "sts:AssumeRoleWithWebIdentity"
_OPERATORS: Final = frozenset(("StringEquals", "StringEqualsIgnoreCase", "StringLike"))
_NO_WILDCARDS: Final = r"(?!)"


class _Requirement(NamedTuple):
    """A condition that a statement must have, on any one of `claims`."""

    claims: Mapping[str, str]
    """For each claim, a regular expression for the part of a pattern's outline that must be literal.

    A name with a colon is a condition key of its own.
    """
    example: str


def _subject(literal_part: str, example: str) -> _Requirement:
    return _Requirement({"sub": literal_part}, example)


_GITHUB: Final = _subject(
    r"^[^*]*\b(repo:[^*/:@]+[/@]|repository(_owner)?(_id)?:[^*:]+[:/])", "repo:OWNER/REPOSITORY:*"
)
_ORGANIZATION: Final = _subject(r"^organization:[^*:]+:", "organization:NAME:*")
_TURBONOMIC_ISSUERS: Final = (
    "oidc.op1.openshiftapps.com/2c51blsaqa9gkjt0o9rt11mle8mmropu",
    "oidc.op1.openshiftapps.com/2f785sojlpb85i7402pk3qogugim5nfb",
    "rh-oidc.s3.us-east-1.amazonaws.com/22ejnvnnturfmt6km08idd0nt4hekbn7",
    "rh-oidc.s3.us-east-1.amazonaws.com/23e3sd27sju1hoou6ohfs68vbno607tr",
    "rh-oidc.s3.us-east-1.amazonaws.com/23ne21h005qjl3n33d8dui5dlrmv2tmg",
    "rh-oidc.s3.us-east-1.amazonaws.com/24jrf12m5dj7ljlfb4ta2frhrcoadm26",
)
_SHARED_ISSUERS: Final[Mapping[str, _Requirement]] = {
    "token.actions.githubusercontent.com": _GITHUB,
    "vstoken.actions.githubusercontent.com": _GITHUB,
    "oidc-configuration.audit-log.githubusercontent.com": _subject(_NO_WILDCARDS, "https://github.com/ENTERPRISE"),
    "gitlab.com": _subject(r"^(project_path:[^*/:]+/|project_id:[^*:]+:)", "project_path:GROUP/PROJECT:*"),
    "agent.buildkite.com": _ORGANIZATION,
    "app.terraform.io": _ORGANIZATION,
    "app.eu.terraform.io": _ORGANIZATION,
    "oidc.codefresh.io": _subject(r"^account:[^*:]+:", "account:ID:*"),
    "scalr.io": _subject(r"^account:[^*:]+:", "account:NAME:*"),
    "studio.datachain.ai/api": _subject(r"^credentials:[^*/]+/", "credentials:OWNER/*"),
    "tokens.cloud.shisho.dev": _subject(r"^job:[^*:]+:", "job:ORGANIZATION:*"),
    "proidc.upbound.io": _subject(r"^mcp:[^*/]+/", "mcp:ORGANIZATION/*"),
    "api.pulumi.com/oidc": _Requirement(
        {"sub": r"^pulumi:[^:]+:org:[^*:]+:", "aud": _NO_WILDCARDS}, "pulumi:deploy:org:NAME:*"
    ),
    "oidc.vercel.com": _Requirement({"sub": r"^owner:[^*:]+:", "aud": _NO_WILDCARDS}, "owner:TEAM:*"),
    "sandboxes.cloud": _Requirement({"aud": _NO_WILDCARDS}, "ORGANIZATION"),
    "cognito-identity.amazonaws.com": _Requirement({"aud": _NO_WILDCARDS}, "REGION:IDENTITY-POOL"),
    "accounts.google.com": _Requirement({"email": r"@[^*@]+$", "sub": _NO_WILDCARDS}, "*@example.com"),
    "sts.windows.net/33e01921-4d64-4f8c-a055-5bdaffd5e33d": _Requirement(
        {"sts:RoleSessionName": _NO_WILDCARDS}, "MicrosoftSentinel_WORKSPACE-ID"
    ),
    **dict.fromkeys(_TURBONOMIC_ISSUERS, _subject(r"^system:serviceaccount:[^*:]+:", "system:serviceaccount:TENANT:*")),
}
_APPLICATION: Final = _Requirement(dict.fromkeys(("aud", "oaud", "azp", "app_id"), _NO_WILDCARDS), "CLIENT-ID")


def shared_issuer_problems(policy: Policy) -> Iterator[str]:
    """Yield a description of each way in which the policy trusts all customers of a shared issuer."""
    for statement in policy.statements:
        for address in trusted_providers(statement):
            if (requirement := _shared_issuer(address)) and not _meets(statement, address, requirement):
                yield (
                    f"{address} issues tokens to all of its customers, so a statement that trusts it must say whose "
                    f"tokens it means. Add a condition such as {_example(address, requirement)}."
                )


def application_problem(statement: PolicyStatement, address: str) -> str | None:
    """Describe what the statement lacks if the provider at `address` has no client IDs, or return None."""
    if _meets(statement, address, _APPLICATION):
        return None
    return (
        f"The provider {address} has no client IDs. Add one with `aws iam add-client-id-to-open-id-connect-provider`, "
        f"or add a condition such as {_example(address, _APPLICATION)}."
    )


def effective_trust(policy: Policy, address: str, *, has_client_ids: bool) -> Policy:
    """Return the policy without the Allow statements that are too broad for the provider at `address`."""
    requirements = list(filter(None, (_shared_issuer(address), None if has_client_ids else _APPLICATION)))
    kept = (
        statement
        for statement in policy.statements
        if address not in trusted_providers(statement) or all(_meets(statement, address, each) for each in requirements)
    )
    return replace(policy, statements=tuple(kept))


def depends_on_claim(policy: Policy, address: str, claim: str) -> bool:
    key = normalize_key(_key(address, claim))
    return any(condition.key == key for statement in policy.statements for condition in statement.conditions)


def trusted_providers(statement: PolicyStatement) -> list[str]:
    """Return the addresses of the providers whose users the statement allows to assume the role."""
    if statement.effect is not Effect.ALLOW or not statement.matches_action(_ACTION):
        return []
    names = (name.partition(":")[2].partition("/") for name in statement.principals.named)
    return sorted(address for kind, _, address in names if kind == "oidc-provider")


def _shared_issuer(address: str) -> _Requirement | None:
    return _SHARED_ISSUERS.get(address.lower().rstrip("/"))


def _meets(statement: PolicyStatement, address: str, requirement: _Requirement) -> bool:
    return any(
        condition.key == normalize_key(_key(address, claim)) and _restricts(condition, literal_part)
        for claim, literal_part in requirement.claims.items()
        for condition in statement.conditions
    )


def _key(address: str, claim: str) -> str:
    return claim if ":" in claim else f"{address}:{claim}"


def _restricts(condition: PolicyCondition, literal_part: str) -> bool:
    if condition.operator_name not in _OPERATORS:
        return False
    # `IfExists` and `ForAllValues` admit a token without the claim, but every token has a subject.
    if (condition.if_exists or condition.quantifier is Quantifier.ALL) and not condition.key.endswith(":sub"):
        return False
    return all(pattern.is_fixed or re.search(literal_part, _outline(pattern)) for pattern in condition.wanted)


def _outline(pattern: PolicyPattern) -> str:
    """Return the pattern's text with `*` in place of each wildcard and variable."""
    return "".join(token if isinstance(token, str) else "*" for token in pattern.tokens)


def _example(address: str, requirement: _Requirement) -> str:
    return f'{{"StringLike": {{"{_key(address, next(iter(requirement.claims)))}": "{requirement.example}"}}}}'
