"""Measures how long a cluster's nodes keep accepting an access key after one of them has revoked it."""

from __future__ import annotations

import time

from tests.support.cluster.cluster import Cluster
from tests.support.waiting import wait_until


def seconds_to_revoke(cluster: Cluster, *, rounds: int) -> list[float]:
    """In each round, until all others refuse the key."""
    one, *others = cluster.members
    iam = one.app.client("iam")
    took = []
    for number in range(rounds):
        user = f"user-{number}"
        iam.create_user(UserName=user)
        iam.put_user_policy(
            UserName=user,
            PolicyName="all",
            PolicyDocument='{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":"s3:*","Resource":"*"}}',
        )
        key = iam.create_access_key(UserName=user)["AccessKey"]
        apps = [other.app.with_key(key) for other in others]
        for app in apps:
            wait_until(lambda app=app: app.raw("GET", "/").status == 200, "the key is taken")
        iam.update_access_key(UserName=user, AccessKeyId=key["AccessKeyId"], Status="Inactive")
        revoked_at = time.monotonic()
        for app in apps:
            wait_until(lambda app=app: app.raw("GET", "/").status == 403, "the key is refused")
        took.append(time.monotonic() - revoked_at)
    return took
