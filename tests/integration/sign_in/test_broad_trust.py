"""Sessions that an earlier release issued under a trust policy that admitted strangers."""

from __future__ import annotations

import time
from dataclasses import replace
from importlib import import_module

import pytest
from django.apps import apps
from django.db import connection

from control.iam import web_identity
from control.iam.call import IamCall, IamConfig
from control.iam.resource_types import IamResourceType
from control.models import IamRole, OpenIdProvider
from control.services.accounts import tenants
from dataplane.access.sessions import SessionClaims, open_claims
from dataplane.ports import AccountCall
from tests.support.console import KEY_RING, ORIGIN
from tests.support.identities import trust
from tests.support.session_tokens import is_accepted

pytestmark = pytest.mark.django_db(databases=["default", "regional"])
GITHUB = "token.actions.githubusercontent.com"


def trusting(address: str, subject: str) -> str:
    principal = {"Federated": f"arn:aws:iam::ours:oidc-provider/{address}"}
    return trust(principal, "sts:AssumeRoleWithWebIdentity", Condition={"StringLike": {f"{address}:sub": subject}})


def assume(role: IamRole, provider: OpenIdProvider) -> SessionClaims:
    request = AccountCall(
        service="sts",
        parameters={"RoleSessionName": "job"},
        principal=None,
        values=lambda _key: None,
        now_seconds=int(time.time()),
        request_id="",
    )
    issued = web_identity.assume(
        IamCall(request, IamResourceType.ROLE, IamConfig(KEY_RING)),
        web_identity.WebIdentityRequest(role, provider, "", None),
        {"iss": provider.url, "sub": "repo:ours/site:main", "aud": "app"},
    )
    return open_claims(KEY_RING, issued["Credentials"]["SessionToken"])


@pytest.mark.parametrize(
    ("address", "client_ids", "subject", "survives"),
    [
        (GITHUB, ["app"], "*", False),
        (GITHUB, ["app"], "repo:ours/*", True),
        ("id.example.com", [], "*", False),
        ("id.example.com", ["app"], "*", True),
    ],
)
def test_the_upgrade_ends_them_for_good(address: str, client_ids: list[str], subject: str, survives: bool) -> None:
    tenant = tenants.create("ours", origin=ORIGIN)
    provider = OpenIdProvider.objects.create(tenant=tenant, url=f"https://{address}", client_ids=client_ids)
    role = IamRole.objects.create(tenant=tenant, name="deploy", trust_policy=trusting(address, subject))
    with connection.schema_editor() as editor:
        import_module("control.migrations.0061_ended_access").mark_providers(apps, editor)
    role.trust_policy, provider.client_ids = trusting(address, "repo:ours/*"), ["app"]
    role.save()
    provider.save(update_fields=["client_ids"])

    new = assume(role, provider)
    old = replace(new, session=replace(new.session, source=replace(new.session.source, has_narrow_trust=False)))
    assert is_accepted(new)
    assert is_accepted(old) == survives
