"""Single sign-on against a mock provider, which can send what a real one would not."""

from __future__ import annotations

import html
from collections.abc import Callable, Iterator
from datetime import timedelta
from typing import Any
from urllib.parse import parse_qsl, urlsplit

import jwt
import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from django.contrib import auth
from django.contrib.sessions.models import Session
from django.test import Client
from django.utils import timezone

from control.models import AdminUser, AuditEntry, ExternalIdentity
from control.services.accounts import unconfirmed_people
from control.services.auth_event_writer import AuthEventWriter
from control.sign_in_config import CALLBACK_PATH, DISCOVERY_PATH, START_PATH
from dataplane.telemetry.auth_events import AUTH_EVENTS
from tests.support import console
from tests.support.programs.open_id import OpenIdIssuer

pytestmark = pytest.mark.django_db(databases=["default", "regional"])
SetOptions = Callable[..., None]


@pytest.fixture(scope="module")
def running_issuer() -> Iterator[OpenIdIssuer]:
    with OpenIdIssuer() as issuer:
        yield issuer


@pytest.fixture
def issuer(running_issuer: OpenIdIssuer, set_options: SetOptions) -> OpenIdIssuer:
    url = running_issuer.url
    set_options(
        OIDC_ISSUER=url, OIDC_PLAIN_HTTP_ISSUERS=url, OIDC_CLIENT_ID="anvil", ADMIN_TRUSTED_ORIGINS="http://testserver"
    )
    running_issuer.metadata, running_issuer.documents = {}, {"/userinfo": {"sub": "1"}}
    running_issuer.error_status = 400
    return running_issuer


class SignIn:
    """A browser that has been sent to the provider, which will issue a token with these claims."""

    def __init__(self, issuer: OpenIdIssuer, next_url: str = "", **claims: Any) -> None:
        self.client = Client()
        self.query = dict(parse_qsl(urlsplit(self.client.get(START_PATH, {"next": next_url})["Location"]).query))
        usual = {"sub": "1", "aud": "anvil", "nonce": self.query["nonce"], "preferred_username": "bea"}
        claims = {name: value for name, value in {**usual, "groups": ["ops"], **claims}.items() if value is not None}
        self.tokens = {"access_token": "access", "token_type": "Bearer", "id_token": issuer.token(**claims)}
        issuer.documents["/token"] = self.tokens

    @property
    def user(self) -> Any:
        return auth.get_user(self.client)

    def finish(self, **query: str) -> str:
        return self.client.get(CALLBACK_PATH, {"code": "code", "state": self.query["state"], **query})["Location"]

    def accepted(self) -> AdminUser:
        assert self.finish() == "/admin/", self.client.get("/admin/login/").text
        return self.user

    def refused(self, **query: str) -> str:
        page = self.client.get(self.finish(**query))
        assert not self.user.is_authenticated
        return html.unescape(page.text)


@pytest.mark.parametrize(
    ("claims", "reason"),
    [
        ({"nonce": "another"}, "'nonce'"),
        ({"nonce": None}, "'nonce'"),
        ({"aud": "another"}, "'aud'"),
        ({"aud": "another", "azp": "anvil"}, "'aud'"),
        ({"aud": ["anvil", "another"], "azp": "another"}, "'azp'"),
        ({"iss": "https://id.example.com"}, "'iss'"),
        ({"lifetime_seconds": -600}, "expired"),
        ({"sub": ""}, "'sub'"),
        ({"key_id": "unknown"}, "invalid_key_id"),
        ({"groups": ["OPS", "operators"]}, "groups: OPS; operators"),
        ({"groups": "guests,ops"}, "is in no group"),
        ({"groups": None}, "reported no groups"),
    ],
)
def test_a_bad_token_is_refused(issuer: OpenIdIssuer, claims: dict[str, Any], reason: str) -> None:
    assert reason in SignIn(issuer, **claims).refused()
    assert not AdminUser.objects.exclude(issuer="").exists()


def test_the_token_must_be_signed_by_the_provider(issuer: OpenIdIssuer) -> None:
    assert "bad_signature" in SignIn(issuer, key=rsa.generate_private_key(65537, 2048)).refused()
    issuer.metadata["id_token_signing_alg_values_supported"] = ["RS256", "HS256", "none"]
    for algorithm, key in (("none", None), ("HS256", jwt.Key.from_secret("k" * 32))):
        attempt = SignIn(issuer)
        claims = jwt.decode(attempt.tokens["id_token"], options={"verify_signature": False})
        attempt.tokens["id_token"] = jwt.encode(claims, key, algorithm, {"kid": "first"})
        assert "Single sign-on failed" in attempt.refused()
    attempt = SignIn(issuer)
    del attempt.tokens["id_token"]
    assert "no ID token" in attempt.refused()


def test_the_state_belongs_to_one_browser_and_works_once(issuer: OpenIdIssuer) -> None:
    other, attempt = SignIn(issuer), SignIn(issuer)
    assert "another browser" in other.refused(state=attempt.query["state"])
    assert "Call this number" not in other.refused(state="", error="x", error_description="Call this number")
    assert "Not assigned" in other.refused(error="access_denied", error_description="Not assigned")
    attempt.accepted()
    assert attempt.finish().startswith("/admin/login/")


def test_the_issuer_is_compared_exactly_with_the_discovered_one(issuer: OpenIdIssuer, set_options: SetOptions) -> None:
    issuer.metadata["issuer"] = f"{issuer.url}/"
    assert "'iss'" in SignIn(issuer).refused()
    assert "not from the issuer" in SignIn(issuer, iss=f"{issuer.url}/").refused(iss=issuer.url)
    first = SignIn(issuer, iss=f"{issuer.url}/").accepted()
    set_options(OIDC_ISSUER=issuer.url + DISCOVERY_PATH)
    assert SignIn(issuer, iss=f"{issuer.url}/").accepted() == first


@pytest.mark.parametrize(
    ("path", "claims"),
    [
        ("groups", {"groups": "leads"}),
        ("groups", {"groups": ["staff", None, {}, "leads"]}),
        ("realm_access.roles", {"realm_access": {"roles": ["leads"]}}),
        ("https://example.com/app.roles", {"https://example.com/app": {"roles": ["leads"]}}),
    ],
)
def test_groups_are_found(issuer: OpenIdIssuer, set_options: SetOptions, path: str, claims: dict[str, Any]) -> None:
    set_options(OIDC_GROUPS_CLAIM=path)
    assert SignIn(issuer, **claims).accepted().role == "TenantAdmin"
    issuer.documents["/userinfo"] = {"sub": "2", **claims}
    assert SignIn(issuer, sub="2", groups=None).accepted().role == "TenantAdmin"
    assert "does not match" in SignIn(issuer, sub="3", groups=None).refused()


def test_sign_ins_and_refusals_are_audited(issuer: OpenIdIssuer) -> None:
    AUTH_EVENTS.drain(final=True)
    user = SignIn(issuer).accepted()
    SignIn(issuer, groups=[]).refused()
    AuthEventWriter().flush()
    assert f"provider: {user.issuer}" in AuditEntry.objects.get(action="auth.sign_in", actor="user:bea").summary
    assert "bea is in no group" in AuditEntry.objects.get(action="auth.sign_in_failed").summary


def test_a_name_or_address_never_selects_an_account(issuer: OpenIdIssuer) -> None:
    AdminUser.objects.update(email="ada@example.com")
    claims = {"preferred_username": "ada", "email": "ada@example.com", "groups": ["staff"]}
    first, second = (SignIn(issuer, sub=subject, **claims).accepted() for subject in "12")
    local = AdminUser.objects.get(username="ada")
    assert len({first, second, local}) == 3
    assert (first.role, local.role) == ("Member", "SuperAdmin")


def test_losing_a_group_applies_to_all_sessions_at_the_next_sign_in(issuer: OpenIdIssuer) -> None:
    earlier = SignIn(issuer)
    earlier.accepted()
    assert earlier.client.get("/api/v1/tenants/").status_code == 200
    assert SignIn(issuer, groups=["staff"]).accepted().role == "Member"
    assert earlier.client.get("/api/v1/tenants/").status_code == 403
    assert AuditEntry.objects.filter(target="bea", reason="SIGN_IN_ROLES: staff=Member:acme").exists()
    assert earlier.user.is_authenticated
    SignIn(issuer, groups=[]).refused()
    assert not earlier.user.is_authenticated


def test_a_missing_tenant_or_disabled_account_is_explained(issuer: OpenIdIssuer, set_options: SetOptions) -> None:
    AdminUser.objects.filter(pk=SignIn(issuer).accepted().pk).update(is_active=False)
    assert "is disabled" in SignIn(issuer).refused()
    set_options(SIGN_IN_ROLES="ops=Member:acne")
    assert "'acne', which does not exist" in SignIn(issuer, sub="2").refused()


def test_a_session_ends_after_eight_hours_despite_use(issuer: OpenIdIssuer, monkeypatch: pytest.MonkeyPatch) -> None:
    attempt, start = SignIn(issuer), timezone.now()
    attempt.accepted()
    monkeypatch.setattr(timezone, "now", lambda: start + timedelta(hours=7, minutes=55))
    attempt.client.get(START_PATH)  # This saves the session.
    assert attempt.user.is_authenticated
    monkeypatch.setattr(timezone, "now", lambda: start + timedelta(hours=8, minutes=5))
    assert not attempt.user.is_authenticated


def test_abandoned_sign_ins_leave_nothing_behind(issuer: OpenIdIssuer, monkeypatch: pytest.MonkeyPatch) -> None:
    SignIn(issuer)
    local, later = SignIn(issuer), timezone.now() + timedelta(hours=9)
    local.client.post("/admin/login/", {"username": "ada", "password": console.PASSWORD})
    monkeypatch.setattr(timezone, "now", lambda: later)
    SignIn(issuer)
    assert local.user.is_authenticated
    assert Session.objects.count() == 2


def test_only_local_pages_follow_a_sign_in(issuer: OpenIdIssuer) -> None:
    assert SignIn(issuer, "/admin/control/bucket/?q=a&o=1").finish() == "/admin/control/bucket/?q=a&o=1"
    for url in ("https://example.com/", "//example.com/", "/\\example.com"):
        assert SignIn(issuer, url).finish() == "/admin/"


@pytest.mark.parametrize(
    ("metadata", "reason"),
    [
        ({"issuer": "https://id.example.com"}, "correct OIDC_ISSUER"),
        ({"token_endpoint": None}, "no HTTPS URL for token_endpoint"),
        ({"padding": "x" * 300_000}, "more than 262144 bytes"),
    ],
)
def test_failed_discovery_keeps_button_and_form(issuer: OpenIdIssuer, metadata: dict[str, Any], reason: str) -> None:
    issuer.metadata = metadata
    page = Client().get(START_PATH, follow=True).text
    assert reason in page and "Sign in with single sign-on" in page and 'name="password"' in page


@pytest.mark.parametrize("path", ["/token", "/certs", "/userinfo"])
@pytest.mark.parametrize("document", [None, ["text"], {"keys": [1], "id_token": 1}])
def test_a_malformed_response_is_no_server_error(issuer: OpenIdIssuer, path: str, document: Any) -> None:
    attempt = SignIn(issuer, groups=None)
    issuer.documents[path] = document
    assert "Try again" in attempt.refused()


def test_turning_single_sign_on_off_ends_its_sessions(issuer: OpenIdIssuer, set_options: SetOptions) -> None:
    attempt = SignIn(issuer)
    attempt.accepted()
    set_options(OIDC_ISSUER="", OIDC_CLIENT_ID="")
    assert not attempt.user.is_authenticated
    assert START_PATH not in attempt.client.get("/admin/login/").text
    assert attempt.client.get(START_PATH).status_code == 404


def with_refresh_token(issuer: OpenIdIssuer, **claims: Any) -> SignIn:
    attempt = SignIn(issuer, **claims)
    attempt.tokens["refresh_token"] = "refresh-secret"
    attempt.accepted()
    return attempt


@pytest.mark.parametrize("userinfo", [{"sub": "1"}, {"error": "invalid_token"}])
def test_groups_and_name_can_be_only_in_the_id_token(issuer: OpenIdIssuer, userinfo: dict[str, str]) -> None:
    issuer.documents["/userinfo"] = userinfo
    attempt = with_refresh_token(issuer, preferred_username=None, upn="bea@corp.example")
    assert (attempt.user.username, attempt.user.role) == ("bea@corp.example", "SuperAdmin")
    assert b"refresh-secret" not in bytes(ExternalIdentity.objects.get().sealed_grant)
    attempt.tokens["id_token"] = issuer.token(sub="1", aud="anvil", groups="leads")
    console.check_providers()
    assert attempt.user.role == "TenantAdmin"
    attempt.tokens["id_token"] = issuer.token(sub="1", aud="anvil")
    console.check_providers()
    assert not attempt.user.is_authenticated
    assert SignIn(issuer).accepted().role == "SuperAdmin"


@pytest.mark.parametrize(
    ("scopes", "response", "keeps_access"),
    [
        ("offline_access", {"error": "invalid_grant"}, False),
        ("offline_access", {"error": "invalid_request", "error_description": "Refresh token expired."}, False),
        ("offline_access", {"error": "invalid_request", "error_description": "No refresh token is found."}, True),
        ("profile", {"error": "invalid_grant"}, True),
        ("offline_access", {"error": "invalid_client"}, True),
        ("offline_access", {"access_token": "access", "token_type": "Bearer"}, True),
        ("offline_access", ["text"], True),
        ("offline_access", None, True),
    ],
)
def test_only_a_revoked_offline_token_ends_access(
    issuer: OpenIdIssuer, set_options: SetOptions, scopes: str, response: Any, keeps_access: bool
) -> None:
    set_options(OIDC_SCOPES=scopes)
    attempt = with_refresh_token(issuer)
    issuer.documents["/token"] = response
    console.check_providers()
    assert attempt.user.is_authenticated == bool(ExternalIdentity.objects.get().problem) == keeps_access


def test_a_refresh_token_is_not_sent_to_another_provider(issuer: OpenIdIssuer, set_options: SetOptions) -> None:
    with_refresh_token(issuer)
    with OpenIdIssuer() as other:
        set_options(OIDC_ISSUER=other.url, OIDC_PLAIN_HTTP_ISSUERS=other.url)
        console.check_providers()
        assert other.asked == 1, "only the discovery document"


def test_consent_for_offline_access_is_requested_once(issuer: OpenIdIssuer, set_options: SetOptions) -> None:
    set_options(OIDC_SCOPES="offline_access")
    attempt = SignIn(issuer)
    attempt.query = dict(parse_qsl(urlsplit(attempt.finish()).query))
    assert attempt.query["prompt"] == "consent"
    attempt.tokens["id_token"] = issuer.token(sub="1", aud="anvil", groups="ops", nonce=attempt.query["nonce"])
    assert "no refresh token" in attempt.client.get(f"/admin/control/adminuser/{attempt.accepted().pk}/access/").text


@pytest.mark.parametrize(
    ("response", "is_offline"),
    [({}, True), ({"scope": "openid"}, False), ({"scope": "openid", "ext_expires_in": 3600}, True)],
)
def test_offline_access_is_requested_if_offered(
    issuer: OpenIdIssuer, response: dict[str, Any], is_offline: bool
) -> None:
    assert "offline_access" not in SignIn(issuer).query["scope"]
    issuer.metadata["scopes_supported"] = ["openid", "offline_access"]
    attempt = SignIn(issuer)
    assert attempt.query["scope"] == "openid profile email offline_access"
    attempt.tokens.update(response, refresh_token="refresh-secret")
    attempt.accepted()
    issuer.documents["/token"] = {"error": "invalid_grant"}
    console.check_providers()
    assert attempt.user.is_authenticated != is_offline


@pytest.mark.parametrize("query", [{"error": "invalid_scope"}, {}], ids=["authorization", "token"])
def test_a_client_without_offline_access_still_signs_in(issuer: OpenIdIssuer, query: dict[str, str]) -> None:
    issuer.metadata["scopes_supported"] = ["openid", "offline_access"]
    attempt = SignIn(issuer)
    issuer.documents["/token"] = {"error": "not_allowed"}
    attempt.query = dict(parse_qsl(urlsplit(attempt.finish(**query)).query))
    assert "offline_access" not in attempt.query["scope"]
    id_token = issuer.token(sub="1", aud="anvil", groups="ops", nonce=attempt.query["nonce"])
    issuer.documents["/token"] = {**attempt.tokens, "id_token": id_token}
    attempt.accepted()


def is_active_after(user: AdminUser, **age: int) -> bool:
    """Run a check, let the time pass, and run another."""
    console.check_providers()
    console.age_provider_checks(timedelta(**age))
    console.check_providers()
    user.refresh_from_db()
    return user.is_active


def test_a_person_without_a_refresh_token_must_sign_in_monthly(issuer: OpenIdIssuer) -> None:
    user = SignIn(issuer, groups=["staff"]).accepted()
    ExternalIdentity.objects.all().delete()  # Accounts from before the background check have no such row.
    assert is_active_after(user, days=29)
    assert "bea" in unconfirmed_people.notices()[0] and not unconfirmed_people.problems()
    SignIn(issuer, groups=["staff"]).accepted()
    assert is_active_after(user, days=29)
    assert not is_active_after(user, days=2)
    assert not user.app.enabled
    assert SignIn(issuer, groups=["staff"]).accepted().app.enabled


@pytest.mark.parametrize("response", [None, {"error": "invalid_client"}])
def test_no_outage_is_long_enough_to_suspend(issuer: OpenIdIssuer, response: Any) -> None:
    user = with_refresh_token(issuer).user
    issuer.documents["/token"] = response
    assert is_active_after(user, days=400)
    assert "bea" in unconfirmed_people.problems()[0]


def test_a_day_of_refusals_suspends_if_others_are_confirmed(issuer: OpenIdIssuer) -> None:
    """Dex gives the same response for a person who has left and for an outage of its own source."""
    user = with_refresh_token(issuer).user
    issuer.documents["/token"], issuer.error_status = {"error": "invalid_request"}, 500
    assert is_active_after(user, hours=23)
    assert "refuses the refresh token" in unconfirmed_people.problems()[0]
    assert is_active_after(user, hours=2)
    with_refresh_token(issuer, sub="2")
    issuer.documents["/token"] = {"error": "invalid_request"}
    assert not is_active_after(user, hours=0)
    assert AdminUser.objects.get(subject="2").is_active


@pytest.mark.parametrize(
    ("claims", "reason"),
    [
        ({"_claim_names": {"groups": "src1"}}, "more than 200 groups"),
        ({"hasgroups": True}, "more than 200 groups"),
        ({"groups": [{"name": "ops"}]}, "nor a list of names"),
    ],
)
def test_unknown_groups_are_not_taken_for_none(issuer: OpenIdIssuer, claims: dict[str, Any], reason: str) -> None:
    attempt = with_refresh_token(issuer)
    attempt.tokens["id_token"] = issuer.token(sub="1", aud="anvil", **claims)
    assert is_active_after(attempt.user, days=2)
    assert reason in unconfirmed_people.problems()[0]
    assert reason in SignIn(issuer, **{"groups": None, **claims}).refused()
    assert attempt.user.role == "SuperAdmin"


def test_the_people_of_a_removed_provider_are_suspended(issuer: OpenIdIssuer, set_options: SetOptions) -> None:
    user = with_refresh_token(issuer).user
    set_options(OIDC_ISSUER="", OIDC_CLIENT_ID="")
    assert is_active_after(user, hours=24) and not unconfirmed_people.problems(), "another node may still have it"
    assert is_active_after(user, hours=2)
    assert "no longer configured" in unconfirmed_people.problems()[0]
    assert not is_active_after(user, days=30)
    assert not unconfirmed_people.problems()
    assert AdminUser.objects.get(username="ada").is_active
