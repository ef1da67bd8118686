"""As whom the console asks the store: an app or role of the tenant, and for a viewer only as far as it lists."""

from __future__ import annotations

from functools import partial

import pytest

from control.deployment import RegionalServices
from control.directory.lookups import DjangoDirectory
from control.models import AdminUser, IamRole, Role
from control.object_access.identities import get_identity, list_identities, signing_key
from control.services.accounts import admin_users, apps, credentials, grants
from control.services.accounts.credentials import IssuedCredential
from control.services.origin import AuditOrigin
from dataplane.access.decide import DecisionReason, decide, evaluate_policies
from dataplane.access.policy.document import PolicyRequest
from dataplane.access.rules import NO_RULES
from dataplane.contracts.buckets import BucketRecord
from dataplane.contracts.principals import Principal
from dataplane.crypto.keys import KeyRing
from dataplane.errors import NoSuchResource
from tests.integration.control.test_directory import create, in_thread

pytestmark = pytest.mark.usefixtures("region")


@pytest.fixture
def person(issued: IssuedCredential, origin: AuditOrigin) -> AdminUser:
    return admin_users.create("vic", password="correct-horse-battery", role=Role.READ_ONLY_VIEWER, origin=origin)


def reason(principal: Principal, bucket: BucketRecord, action: str, name: str) -> DecisionReason:
    question = PolicyRequest(principal, True, (name,), f"{bucket.name}/key", lambda _: None)
    return decide(principal, action, question.resource, bucket, evaluate_policies(NO_RULES, question)).reason


async def test_viewer_lists_what_the_app_may_list_and_reads_nothing(
    issued: IssuedCredential,
    key_ring: KeyRing,
    regional: RegionalServices,
    origin: AuditOrigin,
    person: AdminUser,
) -> None:
    app = issued.credential.app
    await in_thread(lambda: grants.grant(app, action="*", resource="*", origin=origin))
    directory = DjangoDirectory(key_ring=key_ring, regional=regional)
    try:
        bucket = await create(directory, issued)
        found = {}
        for role in (Role.READ_ONLY_VIEWER, Role.SUPER_ADMIN):
            person = await in_thread(partial(admin_users.update, person, role=role, origin=origin))
            identity = await in_thread(lambda: get_identity(app.tenant_id, f"app:{app.name}"))
            key = signing_key(identity, person, region=regional.region, key_ring=key_ring, seconds=60)
            session = await directory.session(key.access_key, key.token)
            assert session is not None
            assert session.principal.actor == f"app:{app}/vic"
            found[role] = (
                reason(session.principal, bucket, "bucket:list", "s3:ListBucket"),
                reason(session.principal, bucket, "object:read", "s3:GetObject"),
                reason(session.principal, bucket, "object:write", "s3:PutObject"),
                reason(session.principal, bucket, "object:delete", "s3:DeleteObject"),
            )
    finally:
        directory.close()
    assert found[Role.SUPER_ADMIN] == (DecisionReason.GRANTED,) * 4
    assert found[Role.READ_ONLY_VIEWER] == (DecisionReason.GRANTED, *(DecisionReason.CAPPED,) * 3)


@pytest.mark.parametrize("acts_as_app", [True, False])
@pytest.mark.parametrize("change", ["deleted", "disabled", "demoted"])
async def test_a_link_ends_with_the_account_of_its_maker(
    issued: IssuedCredential,
    key_ring: KeyRing,
    regional: RegionalServices,
    origin: AuditOrigin,
    *,
    change: str,
    acts_as_app: bool,
) -> None:
    tenant, now = issued.credential.app.tenant, [0.0]
    create_ann = partial(admin_users.create, "ann", password="correct-horse-battery", role=Role.TENANT_ADMIN)
    ann = await in_thread(lambda: create_ann(tenant=tenant, origin=origin))
    identity = (await in_thread(lambda: list_identities(tenant.pk)))[acts_as_app]
    key = signing_key(identity, ann, region=regional.region, key_ring=key_ring, seconds=3600)
    changes = {
        "deleted": lambda: (admin_users.delete(ann, origin=origin), create_ann(tenant=tenant, origin=origin)),
        "disabled": lambda: admin_users.update(ann, is_active=False, origin=origin),
        "demoted": lambda: admin_users.update(ann, role=Role.READ_ONLY_VIEWER, origin=origin),
    }
    directory = DjangoDirectory(key_ring=key_ring, regional=regional, clock=lambda: now[0])
    try:
        directory.on_listener_current(float("inf"))
        assert await directory.session(key.access_key, key.token) is not None
        await in_thread(changes[change])
        now[0] += 1.1
        assert await directory.session(key.access_key, key.token) is None
    finally:
        directory.close()


def test_only_who_has_a_usable_credential_is_offered(
    issued: IssuedCredential, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    tenant = issued.credential.app.tenant
    apps.create(tenant, "root", key_ring=key_ring, origin=origin)
    IamRole.objects.create(tenant=tenant, name="reader", trust_policy="{}")
    assert [identity.value for identity in list_identities(tenant.pk)] == [
        "app:root",
        "administrator",
        f"app:{issued.credential.app.name}",
        "role:reader",
    ]
    credentials.set_enabled(issued.credential, enabled=False, origin=origin)
    assert [identity.value for identity in list_identities(tenant.pk)] == ["app:root", "administrator", "role:reader"]
    with pytest.raises(NoSuchResource, match="usable credential"):
        get_identity(tenant.pk, f"app:{issued.credential.app.name}")
