"""Reads ACLs from boto3 responses, and waits until an ACL is in effect on every worker."""

from __future__ import annotations

from typing import Any

from tests.support.bucket_policies import CONNECTIONS
from tests.support.s3_node import App
from tests.support.waiting import wait_until

EVERYONE = "http://acs.amazonaws.com/groups/global/AllUsers"


def grants_of(reply: Any) -> set[tuple[str, str]]:
    """(id or URI of the grantee, permission) of a GetBucketAcl or GetObjectAcl."""
    return {(grant["Grantee"].get("ID") or grant["Grantee"]["URI"], grant["Permission"]) for grant in reply["Grants"]}


def wait_for_status(app: App, path: str, status: int, query: str = "") -> None:
    """Each connection meets one of the workers."""
    for _ in range(CONNECTIONS):
        wait_until(lambda: app.raw("GET", path, query).status == status, f"{path} answers {status}")
