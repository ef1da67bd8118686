"""What IAM keeps of a tenant goes with the tenant, and with nothing less."""

from __future__ import annotations

import pytest

from control.models import App, IamGroup, IamPolicy, IamRole, OpenIdProvider, Tenant
from control.services.accounts import apps, tenants
from control.services.iam import groups, identity_policies, managed_policies, providers, roles
from control.services.origin import AuditOrigin
from dataplane.errors import AlreadyExists, InUse

POLICY = '{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}'
TRUST = '{"Statement": {"Effect": "Allow", "Principal": {"AWS": "*"}, "Action": "sts:AssumeRole"}}'


def test_all_of_it_goes_with_the_tenant(tenant: Tenant, app: App, origin: AuditOrigin) -> None:
    policy = managed_policies.create(tenant.pk, "p", POLICY, path="/", description="", tags={}, origin=origin)
    group = groups.create(tenant.pk, "g", path="/", origin=origin)
    given = {"path": "/", "description": "", "max_session_seconds": 3600, "tags": {}, "accountless": False}
    role = roles.create(tenant.pk, "r", TRUST, **given, boundary=policy, origin=origin)
    groups.add(group, app, origin=origin)
    for owner in (app, group, role):
        identity_policies.attach(owner, policy, origin=origin)
        identity_policies.put_inline(owner, "own", POLICY, origin=origin)
    identity_policies.set_boundary(app, policy, origin=origin)
    providers.create(tenant.pk, "https://a.example", client_ids=[], thumbprints=[], tags={}, origin=origin)
    with pytest.raises(InUse, match="5 users, groups and roles"):
        managed_policies.delete(policy, origin=origin)
    with pytest.raises(AlreadyExists):
        providers.create(tenant.pk, "http://a.example", client_ids=[], thumbprints=[], tags={}, origin=origin)
    apps.delete(app, origin=origin)
    tenants.delete(tenant, origin=origin)
    assert not any(model.objects.exists() for model in (IamGroup, IamRole, IamPolicy, OpenIdProvider))
