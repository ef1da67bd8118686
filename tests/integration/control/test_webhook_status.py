"""The cluster status reports a webhook whose events wait in the journal."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from control import deployment
from control.deployment import Deployment, RegionalServices
from control.models import Tenant, Webhook
from control.services import cluster_status
from control.services.accounts import webhooks
from control.services.origin import AuditOrigin
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.models import JournalCursorRow


@pytest.fixture(autouse=True)
def installed(key_ring: KeyRing, regional: RegionalServices) -> Iterator[None]:
    deployment.install(Deployment(key_ring, regional))
    yield
    deployment.install(None)


def problem() -> str:
    return "".join(each for each in cluster_status.status().troubles if "webhook" in each)


def test_a_full_queue_is_a_problem_until_the_webhook_is_disabled(
    tenant: Tenant, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    webhooks.create(tenant, "thumbnails", "https://example.com/events", key_ring=key_ring, origin=origin)
    JournalCursorRow.objects.create(name="notifications", position_xid="1", position_id=0)
    assert problem() == ""
    JournalCursorRow.objects.create(name=f"notifications/{Webhook.objects.get().pk}", position_xid="1", position_id=0)
    assert f"webhook thumbnails of the tenant {tenant.name} is full" in problem()
    Webhook.objects.update(enabled=False)
    assert problem() == ""
