"""Provides the users and the deployment object for tests of the REST API and the admin console."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import timedelta
from functools import partial

from django.db.models import F

from anvil_site.explain.explanation import explain
from control import deployment
from control.deployment import Deployment, RegionalServices
from control.models import AdminUser, ExternalIdentity, Role, Tenant
from control.services.accounts import admin_users
from control.services.origin import AuditOrigin
from control.services.topology import regions
from control.sign_in.provider_checks import configured_checks
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.buckets.bucket_states import RegionalBucketStates

ORIGIN = AuditOrigin("command:test")
PASSWORD = "correct-horse-battery"
KEY_RING = KeyRing("test", {"test": bytes(range(32))})


@contextmanager
def installed_deployment() -> Iterator[Deployment]:
    """Over the region us-east-1, which exists then."""
    side = RegionalServices("us-east-1", RegionalBucketStates())
    made = Deployment(KEY_RING, side, explain=partial(explain, accountless="", region=side.region))
    regions.ensure("us-east-1", origin=ORIGIN)
    deployment.install(made)
    try:
        yield made
    finally:
        deployment.install(None)


def super_admin() -> AdminUser:
    return admin_users.create("ada", password=PASSWORD, role=Role.SUPER_ADMIN, origin=ORIGIN)


def tenant_admin(tenant: Tenant) -> AdminUser:
    return admin_users.create("tom", password=PASSWORD, role=Role.TENANT_ADMIN, tenant=tenant, origin=ORIGIN)


def viewer() -> AdminUser:
    return admin_users.create("vic", password=PASSWORD, role=Role.READ_ONLY_VIEWER, origin=ORIGIN)


def age_provider_checks(age: timedelta) -> None:
    """Move the results of all background checks into the past."""
    ExternalIdentity.objects.update(
        **{name: F(name) - age for name in ("attempted_at", "checked_at", "unconfirmed_since")}
    )


def check_providers(interval: timedelta = timedelta(0)) -> None:
    """Run the background check once for everyone who is due."""
    for check in configured_checks(deployment.get_deployment().sign_in, interval):
        for identity in check.due():
            check.run(identity)
