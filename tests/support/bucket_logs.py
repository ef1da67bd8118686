"""Sets up buckets with server access logging, and reads their logs."""

from __future__ import annotations

import json
import re
import shlex
from typing import Any

from tests.support.s3_node import App

FIELDS = (
    *("owner", "bucket", "time", "client", "requester", "request_id", "operation", "key", "uri", "status", "error"),
    *("sent", "size", "total", "first_byte", "referer", "agent", "version", "host_id", "signature", "cipher"),
    *("authentication", "host", "tls", "access_point", "by_acl"),
)
"""Of S3's own format, in order."""


def let_logs_in(s3: Any, target: str, prefix: str = "log/", source: str = "*") -> None:
    statement = {
        "Effect": "Allow",
        "Principal": {"Service": "logging.s3.amazonaws.com"},
        "Action": "s3:PutObject",
        "Resource": f"arn:aws:s3:::{target}/{prefix}*",
        "Condition": {"ArnLike": {"aws:SourceArn": f"arn:aws:s3:::{source}"}},
    }
    s3.put_bucket_policy(Bucket=target, Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))


def log_into(app: App, bucket: str, target: str, extensions: str = "", prefix: str = "log/") -> None:
    """`extensions`: Ceph's elements, which boto3 does not know. Returns when every worker logs."""
    document = (
        f"<BucketLoggingStatus><LoggingEnabled><TargetBucket>{target}</TargetBucket><TargetPrefix>{prefix}"
        f"</TargetPrefix>{extensions}</LoggingEnabled></BucketLoggingStatus>"
    )
    reply = app.raw("PUT", f"/{bucket}", "logging", body=document.encode())
    assert reply.status == 200, reply.body


def flush(app: App, bucket: str) -> str:
    reply = app.raw("POST", f"/{bucket}", "logging")
    assert reply.status == 200, reply.body
    return reply.xml.findtext("FlushedLoggingObject") or ""


def lines_of(s3: Any, target: str, key: str) -> list[list[str]]:
    text = s3.get_object(Bucket=target, Key=key)["Body"].read().decode()
    return [shlex.split(re.sub(r"\[(.*?)\]", r'"\1"', line)) for line in text.splitlines()]
