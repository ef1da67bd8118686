"""A boto3 S3 Control client for a node that has an IP address but no host name.

boto3 prepends the account ID to the host, and `123456789012.127.0.0.1` does not resolve. Requests are therefore signed
for that host but sent to the node's address, as they would be with wildcard DNS.
"""

from __future__ import annotations

from typing import Any, Final

from tests.support.s3_node import App

ACCOUNT: Final = "123456789012"


def control_client(app: App) -> Any:
    client = app.client("s3control")
    client.meta.events.register("before-send", _resolve)
    return client


def about(bucket: str) -> dict[str, str]:
    """The arguments that every operation on tags has."""
    return {"AccountId": ACCOUNT, "ResourceArn": f"arn:aws:s3:::{bucket}"}


def _resolve(request: Any, **_: Any) -> None:
    assert f"//{ACCOUNT}." in request.url
    request.url = request.url.replace(f"{ACCOUNT}.", "", 1)
