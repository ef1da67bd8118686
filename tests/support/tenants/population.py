"""Populates a disposable node with tenants that have a quota, ten keys and twenty buckets each.

Each key has a policy for two buckets. Half of the buckets have a policy, half a lifecycle rule, and a quarter a quota.
"""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path

import boto3

from tests.support.node_process import RunningNode

BUCKETS_PER_TENANT, BUCKETS_PER_KEY = 20, 2
SECRET = "the-secret-of-all-generated-tenants"
OBJECT, OBJECT_BYTES = "object", 1024
"""The key and the size of the object in every bucket."""


def bucket_name(number: int) -> str:
    return f"bucket-{number:05}"


def access_key(bucket_number: int) -> str:
    return f"TENANTKEY{bucket_number // BUCKETS_PER_KEY:06}"


def grow(node: RunningNode, tenants: range) -> None:
    """Add the tenants with these numbers."""
    template = f"template-{tenants.start}"
    s3 = boto3.client(
        "s3",
        node.region,
        endpoint_url=node.url,
        aws_access_key_id=node.access_key,
        aws_secret_access_key=node.secret_key,
    )
    s3.create_bucket(Bucket=template)
    s3.put_object(Bucket=template, Key=OBJECT, Body=os.urandom(OBJECT_BYTES))
    deny = {"Effect": "Deny", "Principal": "*", "Action": "s3:DeleteObject", "Resource": f"arn:aws:s3:::{template}/k/*"}
    s3.put_bucket_policy(Bucket=template, Policy=json.dumps({"Version": "2012-10-17", "Statement": [deny]}))
    rule = {"ID": template, "Status": "Enabled", "Filter": {}, "Expiration": {"Days": 365}}
    s3.put_bucket_lifecycle_configuration(Bucket=template, LifecycleConfiguration={"Rules": [rule]})
    s3.close()
    names: dict[str, dict[str, list[str]]] = {}
    for number in range(tenants.start * BUCKETS_PER_TENANT, tenants.stop * BUCKETS_PER_TENANT):
        keys = names.setdefault(f"tenant-{number // BUCKETS_PER_TENANT:04}", {})
        keys.setdefault(access_key(number), []).append(bucket_name(number))
    subprocess.run(
        [node.software.python, Path(__file__).with_name("fill.py")],
        input=json.dumps({"template": template, "secret": SECRET, "tenants": names}).encode(),
        env={**node.environment, "PYTHONPATH": str(node.software.root)},
        check=True,
    )
