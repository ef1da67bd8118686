"""One watch on all buckets of a tenant, as `mc watch ALIAS` opens it."""

from __future__ import annotations

from typing import Any

import pytest

from dataplane.watch.watches import MAX_TENANT_WATCHES
from tests.support.identities import allow, document, new_user, settles
from tests.support.requests.listen import listening
from tests.support.s3_node import S3Node


@pytest.mark.slow
def test_all_buckets_that_the_caller_may_list_including_new_ones(s3_node: S3Node, s3: Any, bucket: str) -> None:
    new, denied, unlisted, foreign = f"{bucket}-new", f"{bucket}-denied", f"x-{bucket}", f"{bucket}-foreign"
    user, app = new_user(s3_node, document(allow("s3:ListBucket", resource=f"arn:aws:s3:::{bucket}*")))
    other = s3_node.other.s3()
    other.create_bucket(Bucket=foreign)
    for name in (denied, unlisted):
        s3.create_bucket(Bucket=name)
    deny = {"Effect": "Deny", "Principal": {"AWS": f"arn:aws:iam::default:user/{user}"}, "Action": "s3:ListBucket"}
    s3.put_bucket_policy(Bucket=denied, Policy=document({**deny, "Resource": f"arn:aws:s3:::{denied}"}))
    settles(app, "GET", f"/{bucket}", 200)
    settles(app, "GET", f"/{denied}", 403)
    with listening(app, "/", suffix=".txt") as events:
        other.put_object(Bucket=foreign, Key="secret.txt")
        for name in (denied, unlisted):
            s3.put_object(Bucket=name, Key="secret.txt")
        s3.put_object(Bucket=bucket, Key="other.jpg")
        s3.put_object(Bucket=bucket, Key="a b.txt")
        assert next(events) == ("s3:ObjectCreated:Put", bucket, "a b.txt")

        s3.create_bucket(Bucket=new)
        s3.put_object(Bucket=new, Key="first.txt")
        assert [next(events), next(events)] == [
            ("s3:BucketCreated:*", new, ""),
            ("s3:ObjectCreated:Put", new, "first.txt"),
        ]

        s3.delete_object(Bucket=new, Key="first.txt")
        s3.delete_bucket(Bucket=new)
        s3.create_bucket(Bucket=new)
        s3.put_object(Bucket=new, Key="second.txt")
        assert [next(events) for _ in range(4)] == [
            ("s3:ObjectRemoved:Delete", new, "first.txt"),
            ("s3:BucketRemoved:*", new, ""),
            ("s3:BucketCreated:*", new, ""),
            ("s3:ObjectCreated:Put", new, "second.txt"),
        ]

        s3_node.main.client("iam").delete_access_key(UserName=user, AccessKeyId=app.access_key)
        assert list(events) == []


def test_a_caller_who_may_list_no_bucket_is_refused(s3_node: S3Node, bucket: str) -> None:
    _, app = new_user(s3_node, document({"Effect": "Deny", "Action": "s3:ListBucket", "Resource": "*"}))
    assert app.raw("GET", "/", "events=s3:*").code == "AccessDenied"


def test_a_closed_watch_does_not_count_towards_the_limit(s3_node: S3Node, bucket: str) -> None:
    for _ in range(3 * MAX_TENANT_WATCHES):
        with listening(s3_node.main, "/"):  # It asserts the status 200.
            pass
