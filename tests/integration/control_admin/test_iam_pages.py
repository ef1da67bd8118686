"""Groups, roles and policies of IAM, made and changed in the console by the services of the IAM API."""

from __future__ import annotations

import io
import json
import re
from typing import Any
from urllib.parse import urlencode

import pytest
from django.core.management import call_command
from django.core.management.base import CommandError
from django.test import Client
from django.urls import reverse

from control.models import App, AuditEntry, IamGroup, IamInlinePolicy, IamPolicy, IamRole
from control.services.accounts import apps, tenants
from dataplane.metadata.models import VectorBucketRow
from tests.support.console import KEY_RING, ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])

READS = json.dumps(
    {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:GetObject", "Resource": "*"}]}
)
TRUST = json.dumps(
    {
        "Version": "2012-10-17",
        "Statement": [{"Effect": "Allow", "Principal": {"AWS": "acme"}, "Action": "sts:AssumeRole"}],
    }
)


def page(name: str, *args: object) -> str:
    return reverse(f"admin:control_{name}", args=args)


@pytest.fixture
def app() -> App:
    return apps.create(tenants.create("acme", origin=ORIGIN), "web", key_ring=KEY_RING, origin=ORIGIN).credential.app


@pytest.fixture
def policy(client: Client, app: App) -> IamPolicy:
    client.post(page("iampolicy_add"), {"tenant": app.tenant_id, "name": "reads", "document": READS})
    return IamPolicy.objects.get(name="reads")


def saved(client: Client, url: str, **fields: Any) -> str:
    """The page after a form that was taken."""
    answer = client.post(url, fields, follow=True)
    assert answer.redirect_chain, answer.content.decode()
    return answer.content.decode()


def test_group_has_apps_and_policies(client: Client, app: App, policy: IamPolicy) -> None:
    saved(client, page("iamgroup_add"), tenant=app.tenant_id, name="staff")
    group = IamGroup.objects.get(name="staff")
    change = page("iamgroup_change", group.pk)
    saved(client, change, name="crew", members=[app.pk], attached=[policy.pk, "aws/AmazonS3ReadOnlyAccess"])
    group.refresh_from_db()
    assert group.name == "crew"
    assert list(group.apps.all()) == [app]
    assert {each.name for each in group.policies.all()} == {"reads", "AmazonS3ReadOnlyAccess"}
    assert "crew" in client.get(page("app_change", app.pk)).content.decode()
    refused = client.post(page("iamgroup_delete", group.pk), {"post": "yes"}, follow=True).content.decode()
    assert "2 attached policies" in refused
    saved(client, change, name="crew")
    saved(client, page("iamgroup_delete", group.pk), post="yes")
    assert not IamGroup.objects.exists()
    assert "user:ada" in AuditEntry.objects.filter(action="iam_group.add").values_list("actor", flat=True)


def test_changed_document_is_a_new_version(client: Client, policy: IamPolicy) -> None:
    change, more = page("iampolicy_change", policy.pk), READS.replace("GetObject", "PutObject")
    saved(client, change, document=more, version="1")
    policy.refresh_from_db()
    assert (policy.default_version, policy.versions.get(number=2).text) == (2, more)
    saved(client, change, document=more, version="1")
    policy.refresh_from_db()
    assert policy.default_version == 1
    unused = page("iampolicyversion_delete", policy.versions.get(number=2).pk)
    saved(client, unused, post="yes")
    assert policy.versions.count() == 1


def test_refused_policy_stays_in_the_form(client: Client, policy: IamPolicy) -> None:
    wrong = READS.replace("Allow", "Perhaps <b>")
    answer = client.post(page("iampolicy_change", policy.pk), {"document": wrong, "version": "1"}).content.decode()
    assert "Invalid effect: Perhaps &lt;b&gt;" in answer
    assert "Perhaps &lt;b&gt;&quot;" in answer
    assert policy.versions.count() == 1


def test_role_is_made_changed_and_deleted(client: Client, app: App, policy: IamPolicy) -> None:
    saved(client, page("iamrole_add"), tenant=app.tenant_id, name="reader", trust=TRUST)
    role = IamRole.objects.get(name="reader")
    fields = {"description": "Reads.", "max_session_seconds": "7200", "trust": TRUST}
    saved(client, page("iamrole_change", role.pk), **fields, attached=[policy.pk], bounded="aws/AmazonS3FullAccess")
    role.refresh_from_db()
    assert (role.description, role.max_session_seconds, list(role.policies.all())) == ("Reads.", 7200, [policy])
    assert role.boundary is not None
    saved(client, page("iamrole_change", role.pk), **fields)
    saved(client, page("iamrole_delete", role.pk), post="yes")
    assert not IamRole.objects.exists()


def test_inline_policy_begins_at_its_owner(client: Client, app: App) -> None:
    add = f"{page('iaminlinepolicy_add')}?{urlencode({'owner': 'app acme/web'})}"
    assert add.replace("&", "&amp;") in client.get(page("app_change", app.pk)).content.decode()
    assert 'value="app acme/web"' in client.get(add).content.decode()
    shown = saved(client, add, owner="app acme/web", name="own", text=READS)
    assert ">own</a>" in shown
    row = IamInlinePolicy.objects.get(app=app)
    saved(client, page("iaminlinepolicy_change", row.pk), text=READS.replace("Get", "Put"))
    row.refresh_from_db()
    assert "PutObject" in row.text
    client.post(page("iaminlinepolicy_delete", row.pk), {"post": "yes"})
    assert not IamInlinePolicy.objects.exists()


def test_policies_of_an_app(client: Client, app: App, policy: IamPolicy) -> None:
    saved(client, page("app_change", app.pk), enabled="on", attached=[policy.pk])
    assert list(app.policies.all()) == [policy]
    client.post(page("iampolicy_delete", policy.pk), {"post": "yes"})
    assert IamPolicy.objects.filter(pk=policy.pk).exists(), "it is in use"


def test_viewer_reads_only(viewer_client: Client, policy: IamPolicy, app: App) -> None:
    assert "s3:GetObject" in viewer_client.get(page("iampolicy_change", policy.pk)).content.decode()
    assert viewer_client.post(page("iampolicy_change", policy.pk), {"document": READS}).status_code == 403
    assert viewer_client.post(page("iaminlinepolicy_add"), {"owner": "app acme/web"}).status_code == 403


def test_access_check_names_what_decides(client: Client, viewer_client: Client, app: App) -> None:
    asked = {"who": "app acme/web", "action": "s3:GetObject", "resource": "photos/<b>cat"}
    refused = client.get(page("access_check"), asked).content.decode()
    assert "no grant of the app covers this" in refused
    assert 'value="photos/&lt;b&gt;cat"' in refused
    tried = viewer_client.post(page("access_check"), {**asked, "policy": READS}).content.decode()
    assert "a policy of the caller allows it" in tried
    assert "the policy to try" in tried
    assert not app.inline_policies.exists()
    for wrong in ({"who": "app acme/nobody"}, {"action": "s3:Fly"}, {"policy": "{"}):
        assert 'role="alert"' in client.post(page("access_check"), {**asked, **wrong}).content.decode()


def test_stored_policies_with_unsupported_keys_are_reported(client: Client, app: App, policy: IamPolicy) -> None:
    call_command("policies_check", stdout=io.StringIO())
    condition = {"Condition": {"StringEquals": {"s3:<b>old</b>": "x"}}}
    denial = json.dumps({"Statement": {"Effect": "Deny", "Action": "s3:*", "Resource": "*", **condition}})
    trust = json.dumps({"Statement": {**json.loads(TRUST)["Statement"][0], **condition}})
    of_vectors = {"Effect": "Deny", "Principal": "*", "Action": "s3vectors:*", "Resource": "*", **condition}
    policy.versions.update(text=denial)
    rows = {
        "iampolicy": policy,
        "iaminlinepolicy": IamInlinePolicy.objects.create(app=app, name="own", text=denial),
        "iamrole": IamRole.objects.create(tenant=app.tenant, name="reader", trust_policy=trust),
    }
    VectorBucketRow.objects.create(
        tenant_id=app.tenant_id, name="vectors", policy=json.dumps({"Statement": of_vectors})
    )
    for model, row in rows.items():
        for url in (page(f"{model}_changelist"), page(f"{model}_change", row.pk)):
            shown = client.get(url).content.decode()
            assert "does not work as written" in shown
            assert "<b>old</b>" not in shown

    output = io.StringIO()
    with pytest.raises(CommandError) as caught:
        call_command("policies_check", "--format", "json", stdout=output)
    found = json.loads(output.getvalue())
    assert caught.value.returncode == 1
    assert {(each["tenant"], each["key"]) for each in found} == {("acme", "s3:<b>old</b>")}
    assert [each["policy"] for each in found] == [
        "policy reads",
        "inline policy own of the app web",
        "trust policy of the role reader",
        "policy of the vector bucket vectors",
    ]
    assert "this Deny applies whatever" in found[0]["problem"]


@pytest.mark.parametrize(
    ("denied", "missing"),
    [
        ({"s3:GetObject": "hr", "s3:DeleteObject": "hr"}, ["s3:GetObjectVersion", "s3:DeleteObjectVersion"]),
        ({"s3:GetObject": "hr", "s3:GetObjectVersion": "other"}, ["s3:GetObjectVersion"]),
        ({"s3:GetObject": "hr", "s3:GetObjectVersion": "hr", "s3:Delete*": "hr"}, []),
    ],
)
def test_a_deny_that_omits_versions_gets_a_warning(
    client: Client, app: App, policy: IamPolicy, denied: dict[str, str], missing: list[str]
) -> None:
    statements = [
        {"Effect": "Deny", "Action": action, "Resource": f"arn:aws:s3:::{bucket}/*"}
        for action, bucket in denied.items()
    ]
    text = json.dumps({"Version": "2012-10-17", "Statement": statements})
    inline = IamInlinePolicy.objects.create(app=app, name="limits", text=text)
    for shown in (
        saved(client, page("iampolicy_change", policy.pk), document=text, version="1"),
        client.get(page("iaminlinepolicy_change", inline.pk)).text,
    ):
        assert re.findall(r"Add (\S+) to the statement", shown) == missing


def test_stored_roles_that_trust_too_much_are_reported(app: App) -> None:
    for name, address in (("builds", "token.actions.githubusercontent.com"), ("staff", "id.example.com")):
        client_ids = ["app"] if name == "builds" else []
        app.tenant.open_id_providers.create(url=f"https://{address}", client_ids=client_ids)
        principal = {"Federated": f"arn:aws:iam::acme:oidc-provider/{address}"}
        trust = json.dumps({"Statement": {"Effect": "Allow", "Principal": principal, "Action": "sts:*"}})
        IamRole.objects.create(tenant=app.tenant, name=name, trust_policy=trust)
    output = io.StringIO()
    with pytest.raises(CommandError):
        call_command("policies_check", "--format", "json", stdout=output)
    found = {each["policy"]: each["problem"] for each in json.loads(output.getvalue())}
    assert "repo:OWNER/REPOSITORY:*" in found["trust policy of the role builds"]
    assert "has no client IDs" in found["trust policy of the role staff"]
