"""A flood of rejected requests does not hold up the event loop."""

from __future__ import annotations

import asyncio
from dataclasses import replace

from dataplane.contracts.tenant_limits import RateLimits
from tests.support.gateway import Fixture
from tests.support.requests.signing import SECRET_KEY, signed


async def test_another_tenant_is_answered_before_a_flood_has_been_refused() -> None:
    fixture = Fixture()
    credential = fixture.directory.add_app("BUSY", SECRET_KEY, tenant_id=2, tenant_name="other")
    limited = replace(credential.principal, rates=RateLimits(requests_per_second=1))
    fixture.directory.credentials["BUSY"] = replace(credential, principal=limited)
    request = signed("GET", "/foreign/k", access_key="BUSY")
    flood = [asyncio.create_task(fixture.send(request)) for _ in range(2_000)]
    await asyncio.sleep(0)
    assert (await fixture.signed("GET", "/bucket/k")).status == 200
    assert sum(task.done() for task in flood) < 1_000
    assert sum(reply.status == 503 for reply in await asyncio.gather(*flood)) > 1_900
