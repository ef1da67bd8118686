"""The OpenID Connect authorization code flow with PKCE, state and nonce, on top of Authlib.

Nothing is cached: each sign-in reads the discovery document and the signing keys, so a key rotation applies at once.
"""

from __future__ import annotations

import io
import re
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from http.client import HTTPException
from typing import Any, NamedTuple, cast

import requests
from authlib.common.errors import AuthlibBaseError
from authlib.integrations.django_client import DjangoIntegration, DjangoOAuth2App
from authlib.integrations.requests_client import OAuth2Session
from django.http import HttpRequest
from joserfc.errors import JoseError
from requests.adapters import BaseAdapter

from control.iam import issuers
from control.iam.group_claims import groups_problem, read_groups
from control.models import ExternalIdentity
from control.services.accounts.external_users import ExternalPerson
from control.sign_in import oidc_grants
from control.sign_in.oidc_grants import RefreshGrant
from control.sign_in.provider_calls import CallLimit, ProviderUnavailable, RefreshRefused
from control.sign_in_config import OidcConfig
from dataplane.errors import AccessDenied

_CALLS = CallLimit("the identity provider")
_STATES = DjangoIntegration("oidc")
"""Keeps pending sign-ins in the session, because the callback may reach another node."""
_MAX_SUBJECT_CHARACTERS = 255
_OFFLINE_SCOPE = "offline_access"
_SCOPE_ERRORS = ("invalid_scope", "invalid_request", "unauthorized_client", "consent_required", "not_allowed")
"""The errors with which providers refuse offline access. Keycloak sends the last one when the code is redeemed."""
_PROVIDER_ERRORS = ("invalid_client", "unauthorized_client", "temporarily_unavailable", "server_error")
"""The errors that say nothing about the person."""
_DEX_REVOCATION = re.compile(r"Refresh token (is invalid or has already been claimed|expired)")
"""The descriptions with which older releases of Dex send `invalid_request` in place of `invalid_grant`."""
_NAME_CLAIMS = ("preferred_username", "email", "upn", "unique_name")
"""The claims that can name a person. AD FS sends only the last two by default."""


class VerifiedSignIn(NamedTuple):
    person: ExternalPerson
    next_url: str
    grant: RefreshGrant | None
    needs_consent: bool
    """Whether the provider withheld offline access, and has not been asked to prompt for consent."""


class OfflineAccessRefused(Exception):
    """The provider offers offline access, but not to this client or person. Repeat the sign-in without it."""

    def __init__(self, next_url: str) -> None:
        super().__init__(next_url)
        self.next_url = next_url


def authorization_url(
    request: HttpRequest, config: OidcConfig, next_url: str, *, consent: bool = False, offline: bool = True
) -> str:
    """Start a sign-in, and return the provider's URL for the browser. Raises `DomainError`.

    `offline` adds offline access to the configured scopes if the provider offers it.
    """
    with _provider(config) as client:
        offered = client.server_metadata.get("scopes_supported") or ()
        added = (
            [_OFFLINE_SCOPE] if offline and _OFFLINE_SCOPE in offered and _OFFLINE_SCOPE not in config.scopes else []
        )
        query = {"scope": " ".join((*config.scopes, *added)), **({"prompt": "consent"} if consent else {})}
        pending = client.create_authorization_url(config.redirect_uri, **query)
    client.save_authorize_data(
        request,
        redirect_uri=config.redirect_uri,
        next_url=next_url,
        consent=consent,
        added_offline=bool(added),
        **pending,
    )
    return str(pending["url"])


def verify_callback(request: HttpRequest, config: OidcConfig) -> VerifiedSignIn:
    """Redeem the callback's code, and return the person and the page that they asked for.

    Raises `DomainError` or `OfflineAccessRefused`.
    """
    # Authlib reports the callback's error text before it checks the state, which would let any link display a message.
    pending = _STATES.get_state_data(request.session, request.GET.get("state"))
    if pending is None:
        raise AccessDenied("This sign-in has expired or was started in another browser. Start it again.")
    with _provider(config) as client:
        issuer = client.server_metadata["issuer"]
        if request.GET.get("iss", issuer) != issuer:
            raise AccessDenied(f"The response is not from the issuer {issuer}. Start the sign-in again.")
        expected = {"iss": {"values": [issuer]}, "aud": {"values": [config.client_id]}}
        try:
            token = client.authorize_access_token(request, claims_options=expected)
        except AuthlibBaseError as error:
            if pending.get("added_offline") and (error.error in _SCOPE_ERRORS or pending.get("consent")):
                raise OfflineAccessRefused(pending["next_url"]) from error
            raise
        if "id_token" not in token:
            raise AccessDenied("The identity provider sent no ID token. It must allow this client the scope openid.")
        claims, groups = _claims(client, config, token)
    subject = _text(claims, "sub")
    if not 0 < len(subject) <= _MAX_SUBJECT_CHARACTERS:
        raise AccessDenied(f"The ID token's claim 'sub' must have 1 to {_MAX_SUBJECT_CHARACTERS} characters.")
    is_required, is_added = _OFFLINE_SCOPE in config.scopes, bool(pending.get("added_offline"))
    grant = _grant(config, token, is_offline=is_required or (is_added and _grants_offline_access(token)))
    needs_consent = grant is None and (is_required or is_added) and not pending.get("consent")
    return VerifiedSignIn(_person(claims, groups), pending["next_url"], grant, needs_consent)


def look_up(config: OidcConfig, identity: ExternalIdentity) -> ExternalPerson | None:
    """Redeem the person's refresh token and return their current groups, or None if the provider has revoked it.

    Raises `DomainError` if the provider's response proves neither.
    """
    grant = oidc_grants.load(identity)
    with _provider(config) as client:
        if (client.server_metadata["issuer"], config.client_id) != (identity.issuer, grant.client_id):
            raise AccessDenied("The refresh token is for another issuer or client. The person must sign in again.")
        try:
            token = client.fetch_access_token(grant_type="refresh_token", refresh_token=grant.token, scope=None)
        except AuthlibBaseError as error:
            _require_revocation(error)
            # A revoked token is kept, so that the next check repeats a suspension that was interrupted.
            if oidc_grants.swap(identity, grant if grant.is_offline else None) and grant.is_offline:
                return None
            raise AccessDenied("The refresh token has ended with the person's session at the provider.") from error
        # Save a rotated token before anything else can fail, because the old one is already invalid.
        oidc_grants.swap(identity, replace(grant, token=_text(token, "refresh_token") or grant.token))
        id_claims = client.parse_refreshed_id_token(token, grant.claims)
        token["userinfo"] = id_claims or grant.claims
        claims, groups = _claims(client, config, token, expects_groups=grant.has_groups_in_id_token)
    if id_claims is None and grant.has_groups_in_id_token and groups is None:
        raise AccessDenied("The provider accepts the refresh token, but reports groups only at a sign-in.")
    return _person(claims, groups)


def _require_revocation(error: AuthlibBaseError) -> None:
    """Raise a `DomainError` unless the response to a refresh says that the token is no longer valid."""
    if error.error == "invalid_grant" or (
        error.error == "invalid_request" and _DEX_REVOCATION.match(str(error.description))
    ):
        return
    reason = str(error)[:300].rstrip(": ")
    if error.error in _PROVIDER_ERRORS:
        raise ProviderUnavailable(
            f"The provider refuses the client ({reason}). Check OIDC_CLIENT_SECRET and its log."
        ) from error
    raise RefreshRefused(f"The provider refuses the refresh token ({reason}). Its log has the reason.") from error


def _claims(
    client: DjangoOAuth2App, config: OidcConfig, token: Any, *, expects_groups: bool = False
) -> tuple[dict[str, Any], tuple[str, ...] | None]:
    """Return the ID token's claims and groups, completed from the userinfo endpoint if necessary.

    AD FS can refuse that request, which is harmless if the ID token has the groups or is expected to have them.
    """
    claims, path = dict(token["userinfo"]), config.groups_claim
    groups = read_groups(claims, path)
    if (groups is None or not _username(claims)) and client.server_metadata.get("userinfo_endpoint"):
        try:
            userinfo = client.userinfo(token=token)
        except requests.HTTPError:
            if groups is None and not expects_groups and not groups_problem(claims, path):
                raise
        else:
            claims, groups = {**userinfo, **claims}, read_groups(userinfo, path) if groups is None else groups
    if not groups and (problem := groups_problem(claims, path)):
        raise AccessDenied(problem)
    return claims, groups


def _person(claims: Mapping[str, Any], groups: tuple[str, ...] | None) -> ExternalPerson:
    subject = claims["sub"]
    return ExternalPerson(claims["iss"], subject, _username(claims) or subject, _text(claims, "email"), groups or ())


def _grants_offline_access(token: Mapping[str, Any]) -> bool:
    """Return whether the provider granted the requested scope. Entra ID, known by `ext_expires_in`, omits it."""
    return _OFFLINE_SCOPE in (_text(token, "scope") or _OFFLINE_SCOPE).split() or "ext_expires_in" in token


def _grant(config: OidcConfig, token: Mapping[str, Any], *, is_offline: bool) -> RefreshGrant | None:
    if not _text(token, "refresh_token"):
        return None
    claims = token["userinfo"]
    return RefreshGrant(
        token=token["refresh_token"],
        client_id=config.client_id,
        claims={name: claims[name] for name in ("iss", "sub", "aud", "azp", "nonce") if name in claims},
        is_offline=is_offline,
        has_groups_in_id_token=read_groups(claims, config.groups_claim) is not None,
    )


def _username(claims: Mapping[str, Any]) -> str:
    return next(filter(None, (_text(claims, name) for name in _NAME_CLAIMS)), "")


def _text(claims: Mapping[str, Any], name: str) -> str:
    value = claims.get(name)
    return value if isinstance(value, str) and value.isprintable() else ""


@contextmanager
def _provider(config: OidcConfig) -> Iterator[DjangoOAuth2App]:
    """Yield a client for the provider, and translate the errors of its calls to `DomainError`."""
    try:
        with _CALLS.slot():
            yield _client(config, _discover(config))
    except (AuthlibBaseError, JoseError) as error:
        raise AccessDenied(
            f"Single sign-on failed ({str(error)[:300].rstrip(': ')}). Try again, or contact your administrator."
        ) from error
    except (OSError, HTTPException, ValueError, KeyError, TypeError) as error:
        reason = "it did not respond in time" if isinstance(error, TimeoutError) else str(error)[:300]
        raise ProviderUnavailable(
            f"The identity provider {config.issuer} is unavailable ({reason}). "
            "Try again later, or sign in with a local account."
        ) from error


def _discover(config: OidcConfig) -> dict[str, Any]:
    metadata = issuers.fetch_json(config.discovery_url, plain=config.plain_http, private=True)
    schemes = ("https://", "http://") if config.plain_http else ("https://",)
    for name in ("issuer", "authorization_endpoint", "token_endpoint", "jwks_uri"):
        if not _text(metadata, name).startswith(schemes):
            raise ValueError(f"its discovery document has no HTTPS URL for {name}")
    # An explicit discovery URL may be an internal address of a provider whose issuer is its public address.
    if config.url != config.discovery_url and metadata["issuer"].rstrip("/") != config.issuer:
        raise ValueError(f"its discovery document names the issuer {metadata['issuer']}; correct OIDC_ISSUER")
    return metadata


def _client(config: OidcConfig, metadata: dict[str, Any]) -> DjangoOAuth2App:
    settings = {"scope": " ".join(config.scopes), "code_challenge_method": "S256"}
    methods = metadata.get("token_endpoint_auth_methods_supported") or ()
    if config.client_secret and "client_secret_post" in methods and "client_secret_basic" not in methods:
        settings["token_endpoint_auth_method"] = "client_secret_post"  # noqa: S105 - the name of a method
    client: Any = DjangoOAuth2App(
        _STATES, client_id=config.client_id, client_secret=config.client_secret, client_kwargs=settings
    )
    client.client_cls = partial(_http_session, config.plain_http)
    client.server_metadata.update(metadata)
    return cast("DjangoOAuth2App", client)


def _http_session(plain_http: bool, **settings: Any) -> OAuth2Session:
    session = OAuth2Session(**settings)
    session.trust_env = False
    session.headers["Accept-Encoding"] = "identity"
    for scheme in ("https://", "http://"):
        session.mount(scheme, _IssuerTransport(plain_http))
    return session


class _IssuerTransport(BaseAdapter):
    """Sends Authlib's requests with the proxy, certificate authorities and limits of all other requests to issuers."""

    def __init__(self, plain_http: bool) -> None:
        super().__init__()
        self._plain_http = plain_http

    def send(self, request: Any, *args: Any, **kwargs: Any) -> requests.Response:
        reply = issuers.fetch(
            request.url,
            plain=self._plain_http,
            private=True,
            method=request.method,
            headers=request.headers,
            body=request.body,
        )
        # Dex sends this when the source of its users no longer accepts a person. Authlib reads no error from a 500.
        if reply.status == 500 and re.search(rb'"error":\s*"invalid_request"', reply.body):
            reply = reply._replace(status=400)
        if reply.status not in (200, 400, 401, 403):  # These statuses can have an OAuth error in the body.
            raise ValueError(f"{request.url[:200]} returned the status {reply.status}")
        response = requests.Response()
        response.request, response.url, response.status_code = request, request.url, reply.status
        response.headers["Content-Type"] = reply.content_type
        response.raw = io.BytesIO(reply.body)
        return response

    def close(self) -> None:
        """Do nothing, because each request closes its own connection."""
