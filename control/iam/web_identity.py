"""Implements AssumeRoleWithWebIdentity, an unsigned call that is authenticated by an OpenID Connect token.

Source: https://docs.aws.amazon.com/STS/latest/APIReference/API_AssumeRoleWithWebIdentity.html.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import jwt

from control.iam import sts
from control.iam.call import IamCall, IamResult
from control.iam.group_claims import groups_problem, read_groups
from control.iam.providers import provider_arn
from control.iam.session_tags import SessionAttributes, check_source_identity, check_transitive
from control.models import IamRole, OpenIdProvider
from control.services.accounts import external_identities
from dataplane.access.decide import decide_assume_role
from dataplane.access.policy.document import PolicyRequest
from dataplane.access.policy.web_trust import depends_on_claim, effective_trust
from dataplane.contracts.identity import PrincipalKind, SessionSource
from dataplane.contracts.principals import Principal
from dataplane.errors import AccessDenied, ExpiredToken, InvalidToken

ALGORITHMS = ("RS256", "RS384", "RS512", "ES256", "ES384", "ES512")
TAGS_CLAIM = "https://aws.amazon.com/tags"
SOURCE_IDENTITY_CLAIM = "https://aws.amazon.com/source_identity"
MAX_TOKEN_CHARACTERS = 20_000
_CLAIMS = ("sub", "azp", "amr", "email")
"""The token claims that are available as condition keys of the same name."""
_LEEWAY_SECONDS = 300
"""The clock skew allowed at the start and end of a token's validity, as on AWS."""


@dataclass(frozen=True, slots=True)
class WebIdentityRequest:
    """The requested role, the unverified token, and the provider that the token names as its issuer."""

    role: IamRole
    provider: OpenIdProvider
    token: str
    key_id: str | None


def resolve_request(call: IamCall) -> WebIdentityRequest:
    """Look up the requested role and the token's provider, without verifying the token.

    Raises `InvalidToken` if the token is malformed or the role's tenant has no such provider.
    """
    token = call.text("WebIdentityToken").strip()  # SDKs send the token file with its trailing newline.
    arn = call.text("RoleArn")
    if len(token) > MAX_TOKEN_CHARACTERS:
        raise InvalidToken(f"it has more than {MAX_TOKEN_CHARACTERS} characters")
    try:
        key_id = jwt.get_unverified_header(token).get("kid")
        issuer = str(jwt.decode(token, options={"verify_signature": False}).get("iss", ""))
    except jwt.PyJWTError as error:
        raise InvalidToken(f"it is no JSON Web Token: {error}") from error
    role = sts.find_role(arn, call.deployment.accountless_tenant)
    if role is None:
        raise _access_denied()
    provider = OpenIdProvider.objects.filter(tenant=role.tenant, url__in=[issuer, issuer.rstrip("/")]).first()
    if provider is None:
        raise InvalidToken(f"no OpenID Connect provider of the account is its issuer {issuer[:200]!r}")
    return WebIdentityRequest(role, provider, token, key_id if isinstance(key_id, str) else None)


def verify(request: WebIdentityRequest, key: jwt.PyJWK | None) -> dict[str, Any]:
    """Verify the token and return its claims. Raises `ExpiredToken` or `InvalidToken`."""
    if key is None:
        raise InvalidToken("its issuer has no key of the id that it names")
    if (algorithm := jwt.get_unverified_header(request.token).get("alg")) not in ALGORITHMS:
        raise InvalidToken(f"its algorithm is not allowed; use one of {', '.join(ALGORITHMS)}")
    try:
        claims: dict[str, Any] = jwt.decode(
            request.token,
            jwt.Key.load(key.key, algorithm),
            leeway=_LEEWAY_SECONDS,
            options={"require": ["exp", "iss", "sub"], "verify_aud": False},
        )
    except jwt.ExpiredSignatureError as error:
        raise ExpiredToken from error
    except (jwt.PyJWTError, ValueError, TypeError) as error:
        raise InvalidToken(str(error) or type(error).__name__) from error
    accepted, named_clients = request.provider.client_ids, (*_texts(claims.get("azp")), *_texts(claims.get("aud")))
    if accepted and set(named_clients).isdisjoint(accepted):
        named = ", ".join(named_clients)[:200]
        raise InvalidToken(
            f"Incorrect token audience: {named!r} is no client id of the provider {request.provider.url}"
        )
    return claims


def assume(call: IamCall, asked: WebIdentityRequest, claims: Mapping[str, Any]) -> IamResult:
    """Issue credentials for the role if its trust policy admits the identity that the claims describe."""
    role, provider = asked.role, asked.provider
    issuer, subject = str(claims["iss"]), str(claims["sub"])
    call.identify_caller(f"web-identity:{subject}", tenant=role.tenant.name, issuer=issuer, subject=subject)
    account = call.deployment.account_of(role.tenant.name)
    address = provider.url.partition("://")[2]
    principal = Principal(
        tenant_id=role.tenant_id,
        tenant_name=role.tenant.name,
        app_id=provider.pk,
        app_name=address,
        access_key="",
        kind=PrincipalKind.WEB_IDENTITY,
        accountless=not account,
    )
    attributes = _session_attributes(claims)
    claim_values = {f"{address}:{name}": _texts(claims[name]) for name in _CLAIMS if name in claims}
    audience = _texts(claims.get("azp")) or _texts(claims.get("aud"))
    claim_values[f"{address}:aud"] = claim_values[f"{address}:app_id"] = audience
    claim_values[f"{address}:oaud"] = _texts(claims.get("aud"))
    groups_claim = call.deployment.groups_claims.get(provider.url.rstrip("/"), "groups")
    if groups := read_groups(claims, groups_claim):
        claim_values[f"{address}:groups"] = groups
    values = sts.trust_values(call.values, role, attributes, claim_values)
    actions = attributes.actions("sts:AssumeRoleWithWebIdentity")
    arn = f"arn:aws:iam::{account}:role{role.path}{role.name}"
    _require_trust(
        call, asked, PolicyRequest(principal, True, actions, arn, values), groups_problem(claims, groups_claim)
    )
    person = external_identities.session_stamp(issuer, subject, token_issued_at=int(claims.get("iat", 0)))
    source = SessionSource(provider_id=provider.pk, person=person, has_narrow_trust=True)
    result = sts.role_session(call, role, attributes, source, max_seconds=role.max_session_seconds)
    return {
        **result,
        "SubjectFromWebIdentityToken": subject,
        "Audience": next(iter(audience), ""),
        "Provider": provider_arn(account, provider.url),
    }


def _require_trust(call: IamCall, asked: WebIdentityRequest, question: PolicyRequest, groups_doubt: str | None) -> None:
    """Raise `AccessDenied` unless a statement that is narrow enough for the provider admits the caller."""
    trust = sts.trust_policy_of(asked.role, call.deployment.accountless_tenant)
    if trust is None or not decide_assume_role(question, trust).allowed:
        raise _access_denied()
    address = asked.provider.url.partition("://")[2]
    if groups_doubt and depends_on_claim(trust, address, "groups"):  # Unknown groups would evade a Deny.
        raise AccessDenied(f"Not authorized to perform sts:AssumeRoleWithWebIdentity. {groups_doubt}")
    narrowed = effective_trust(trust, address, has_client_ids=bool(asked.provider.client_ids))
    if not decide_assume_role(question, narrowed).allowed:
        raise AccessDenied(
            f"Not authorized to perform sts:AssumeRoleWithWebIdentity: the role would trust every customer or every "
            f"application of {address}. `anvil policy check` tells its administrator what to add."
        )


def _session_attributes(claims: Mapping[str, Any]) -> SessionAttributes:
    """Return the session tags and source identity in the claims.

    Raises `InvalidToken` for malformed tags, and `InvalidArgument` for values that AssumeRole would also reject.
    """
    given = claims.get(TAGS_CLAIM, {})
    tags = given.get("principal_tags", {}) if isinstance(given, dict) else None
    if not isinstance(tags, dict) or len(tags) > 50:
        raise InvalidToken(f"its claim {TAGS_CLAIM} has no principal_tags, or more than 50")
    found = {str(key)[:128]: _texts(values) for key, values in tags.items()}
    transitive = check_transitive(_texts(given.get("transitive_tag_keys")), found)
    return SessionAttributes(found, transitive, check_source_identity(str(claims.get(SOURCE_IDENTITY_CLAIM, ""))))


def _texts(given: Any) -> tuple[str, ...]:
    listed = given if isinstance(given, list) else [] if given is None else [given]
    return tuple(str(one)[:256] for one in listed)


def _access_denied() -> AccessDenied:
    return AccessDenied("Not authorized to perform sts:AssumeRoleWithWebIdentity")
