"""Sends the requests that test a webhook or a remote. Nothing is stored here."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Collection, Sequence
from datetime import UTC, datetime
from typing import Any, Final, NamedTuple

from anvil.s3.request_signing import Credential
from control.models import Remote
from dataplane.notifications.brokers.address import HTTP_KIND, destination_kind
from dataplane.notifications.delivery import TIMEOUT_SECONDS, DeliveryError, WebhookClient, WebhookEndpoint
from dataplane.notifications.messages import build_test_event

_REJECTED_KEY: Final = (
    "AuthorizationHeaderMalformed",
    "InvalidAccessKeyId",
    "SignatureDoesNotMatch",
)
_MISSING_BUCKET: Final = "NoSuchBucket"
_BUCKET_NAME: Final = re.compile(r"[\w-][\w.-]*", re.ASCII)
_MAX_BUCKETS: Final = 20


class RemoteFault(NamedTuple):
    message: str
    is_certain: bool
    """Whether the store has answered that a setting is wrong. Otherwise it may only be down."""


def probe_webhooks(endpoints: Sequence[WebhookEndpoint], request_id: str) -> list[str]:
    """Send a test event to all endpoints at once. Return the error of each, or "" for a success."""
    event = build_test_event("", datetime.now(UTC), request_id, "")
    for_brokers: dict[str, Any] = event | {"EventName": event["Event"], "Key": "", "Records": []}

    async def send(client: WebhookClient, endpoint: WebhookEndpoint) -> str:
        try:
            await client.send(endpoint, [event if destination_kind(endpoint.url) == HTTP_KIND else for_brokers])
        except DeliveryError as error:
            return str(error)
        return ""

    async def send_all() -> list[str]:
        client = WebhookClient()
        try:
            return await asyncio.gather(*(send(client, endpoint) for endpoint in endpoints))
        finally:
            await client.close()

    return asyncio.run(send_all())


def probe_remote(remote: Remote, secret_key: str, buckets: Collection[str] = ()) -> RemoteFault | None:
    """Check that the store answers, knows the key and has the `buckets`. This writes nothing.

    A denial counts as a success, because a key for replication needs no right to list anything. Tenants choose
    the `buckets`, so only a few are asked for, and none whose name would lead to another path.
    """
    asked = sorted(filter(_BUCKET_NAME.fullmatch, buckets))[:_MAX_BUCKETS]
    return asyncio.run(_probe_remote(remote, Credential(remote.access_key, secret_key), asked))


async def _probe_remote(remote: Remote, credential: Credential, buckets: Collection[str]) -> RemoteFault | None:
    from dataplane.transport import remote_s3  # noqa: PLC0415 - loading aiohttp slows every command

    client, endpoint = remote_s3.RemoteS3Client(), remote_s3.RemoteEndpoint(remote.url, remote.region, credential)

    async def ask(bucket: str) -> RemoteFault | None:
        query = {"versioning": ""} if bucket else {}
        try:
            reply = await client.request(endpoint, "GET", f"/{bucket}", query, timeout_seconds=TIMEOUT_SECONDS)
        except remote_s3.RemoteUnreachable as error:
            return RemoteFault(str(error), is_certain=False)
        except remote_s3.RemoteResponseError as error:
            if error.code == _MISSING_BUCKET and bucket:
                return RemoteFault(f"{remote.url} has no bucket {bucket!r}", is_certain=True)
            if error.code in _REJECTED_KEY:
                return RemoteFault(f"{remote.url} rejects the key: {str(error)[:300].rstrip('.')}", is_certain=True)
            is_denial = error.status == 403 and error.code != "RequestTimeTooSkewed"
            if is_denial or (bucket and error.code == "NotImplemented"):
                return None
            return RemoteFault(f"{remote.url} answered {str(error)[:300].rstrip('.')}", is_certain=False)
        if bucket or re.search(rb"<(\w+:)?ListAllMyBuckets", reply.body):
            return None
        return RemoteFault(f"{remote.url} does not answer as an S3 endpoint does", is_certain=False)

    try:
        return next(filter(None, await asyncio.gather(*map(ask, buckets or [""]))), None)
    finally:
        await client.close()
