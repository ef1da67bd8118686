from __future__ import annotations

import io
import tarfile
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from tests.support.bucket_logs import FIELDS, flush, let_logs_in, lines_of, log_into
from tests.support.s3_node import S3Node
from tests.support.waiting import wait_until


@pytest.fixture
def target(s3: Any, new_bucket: Callable[..., str]) -> str:
    name = new_bucket()
    let_logs_in(s3, name)
    return name


def test_requests_are_logged(s3_node: S3Node, s3: Any, bucket: str, target: str) -> None:
    log_into(s3_node.main, bucket, target)

    def is_logged() -> dict[str, str] | None:
        """Other workers hear of the rule a moment later."""
        s3.put_object(Bucket=bucket, Key="a b/ü", Body=b"12345")
        lines = lines_of(s3, target, flush(s3_node.main, bucket))
        return next((found for line in lines if (found := dict(zip(FIELDS, line, strict=True)))["key"] != "-"), None)

    put = wait_until(is_logged, "a request is logged")
    assert put["operation"] == "REST.PUT.OBJECT"
    assert (put["owner"], put["bucket"], put["key"]) == ("default", bucket, "a%20b/%C3%BC")
    assert (put["status"], put["error"], put["size"]) == ("200", "-", "5")
    assert put["uri"] == f"PUT /{bucket}/a%20b/%C3%BC HTTP/1.1"
    assert (put["signature"], put["authentication"]) == ("SigV4", "AuthHeader")
    assert put["requester"] == "arn:aws:iam::default:root"
    url = s3.generate_presigned_url("get_object", Params={"Bucket": bucket, "Key": "missing"})
    assert "Signature=" in url
    reply = s3_node.nobody.raw("GET", f"/{bucket}/missing")
    assert reply.status == 403
    lines = [dict(zip(FIELDS, line, strict=True)) for line in lines_of(s3, target, flush(s3_node.main, bucket))]
    (refused,) = (line for line in lines if line["key"] == "missing")
    assert (refused["status"], refused["error"], refused["requester"]) == ("403", "AccessDenied", "-")
    assert refused["request_id"] == reply.headers["x-amz-request-id"]
    s3.put_object(Bucket=bucket, Key="open", ACL="public-read")
    assert s3_node.nobody.raw("GET", f"/{bucket}/open").status == 200
    lines = [dict(zip(FIELDS, line, strict=True)) for line in lines_of(s3, target, flush(s3_node.main, bucket))]
    found = {line["operation"]: line["by_acl"] for line in lines if line["key"] == "open"}
    assert found == {"REST.PUT.OBJECT": "-", "REST.GET.OBJECT": "Yes"}


def test_who_copied_and_deleted_is_logged(
    s3_node: S3Node, s3: Any, bucket: str, new_bucket: Callable[..., str], target: str
) -> None:
    """Also where the copy went to a bucket that is not logged itself."""
    log_into(s3_node.main, bucket, target)
    elsewhere = new_bucket()
    s3.put_object(Bucket=bucket, Key="k", Body=b"12345")

    def logged() -> bool:
        """Other workers hear of the rule a moment later."""
        s3.copy_object(Bucket=elsewhere, Key="x", CopySource=f"{bucket}/k")
        s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "a"}, {"Key": "b"}]})
        lines = [dict(zip(FIELDS, line, strict=True)) for line in lines_of(s3, target, flush(s3_node.main, bucket))]
        found = [(line["operation"], line["key"], line["size"]) for line in lines]
        return {
            ("REST.COPY.OBJECT_GET", "k", "5"),
            ("BATCH.DELETE.OBJECT", "a", "-"),
            ("BATCH.DELETE.OBJECT", "b", "-"),
        } <= set(found)

    wait_until(logged, "the copy and the deleted keys are logged")


def test_logs_of_buckets_that_are_deleted_are_delivered(
    s3_node: S3Node, s3: Any, new_bucket: Callable[..., str], target: str
) -> None:
    """Several at a time: what waits to be written of one of them must not be forgotten with another."""
    sources = [new_bucket() for _ in range(4)]
    for source in sources:
        log_into(s3_node.main, source, target, prefix=f"log/{source}/")
        s3.put_object(Bucket=source, Key="key", Body=b"x")
        s3.delete_object(Bucket=source, Key="key")
    with ThreadPoolExecutor(len(sources)) as pool:
        list(pool.map(lambda source: s3.delete_bucket(Bucket=source), sources))
    logs = [row["Key"] for row in s3.list_objects_v2(Bucket=target)["Contents"]]
    logged = [dict(zip(FIELDS, line, strict=True)) for key in logs for line in lines_of(s3, target, key)]
    for operation in ("REST.PUT.OBJECT", "REST.DELETE.OBJECT"):
        assert {line["bucket"] for line in logged if line["operation"] == operation} == set(sources)


@pytest.mark.slow
def test_logs_are_listed_in_the_order_of_their_delivery(s3_node: S3Node, s3: Any, bucket: str, target: str) -> None:
    log_into(s3_node.main, bucket, target)
    delivered = [flush(s3_node.main, bucket) for _ in range(6)]
    assert [row["Key"] for row in s3.list_objects_v2(Bucket=target)["Contents"]] == delivered


def test_a_journal_has_every_change_and_nothing_else(s3_node: S3Node, s3: Any, bucket: str, target: str) -> None:
    journal = "<LoggingType>Journal</LoggingType>"
    only = "<Filter><S3Key><FilterRule><Name>prefix</Name><Value>k</Value></FilterRule></S3Key></Filter>"
    log_into(s3_node.main, bucket, target, journal + only)

    def both_workers_know() -> bool:
        for number in range(8):
            s3_node.main.raw("PUT", f"/{bucket}/k{number}", body=b"x")
        return len(lines_of(s3, target, flush(s3_node.main, bucket))) == 8

    wait_until(both_workers_know, "every worker keeps the journal")
    etag = s3.put_object(Bucket=bucket, Key="k", Body=b"xyz")["ETag"].strip('"')
    s3.put_object(Bucket=bucket, Key="other", Body=b"xyz")
    s3.get_object(Bucket=bucket, Key="k")
    s3.delete_objects(Bucket=bucket, Delete={"Objects": [{"Key": "k"}, {"Key": "k1"}, {"Key": "other"}]})
    s3.rename_object(Bucket=bucket, Key="k9", RenameSource="k2")
    found = [[line[3], *line[4:]] for line in lines_of(s3, target, flush(s3_node.main, bucket))]
    assert found == [
        ["REST.PUT.OBJECT", "k", "3", "-", etag],
        ["REST.POST.DELETE_MULTI_OBJECT", "k", "-", "-", "-"],
        ["REST.POST.DELETE_MULTI_OBJECT", "k1", "-", "-", "-"],
        ["REST.PUT.OBJECT", "k9", "-", "-", "-"],
        ["REST.DELETE.OBJECT", "k2", "-", "-", "-"],
    ]


def test_it_is_refused(s3_node: S3Node, s3: Any, bucket: str, target: str) -> None:
    reply = s3_node.main.raw("POST", f"/{bucket}", "logging")
    assert (reply.status, reply.code) == (400, "InvalidArgument")
    log_into(s3_node.main, bucket, target)
    assert s3_node.other.raw("POST", f"/{bucket}", "logging").code == "AccessDenied"
    s3.delete_bucket_policy(Bucket=target)
    wait_until(
        lambda: s3_node.main.raw("POST", f"/{bucket}", "logging").code == "AccessDenied", "the target lets nothing in"
    )


@pytest.mark.slow
def test_who_is_not_let_in_delivers_nothing_of_others(
    s3_node: S3Node, s3: Any, new_bucket: Callable[..., str], target: str
) -> None:
    """Two buckets share a prefix, and the target stops taking the logs of one."""
    welcome, unwelcome = new_bucket(), new_bucket()
    for name in (welcome, unwelcome):
        log_into(s3_node.main, name, target)
    let_logs_in(s3, target, source=welcome)
    wait_until(
        lambda: all(s3_node.main.raw("POST", f"/{unwelcome}", "logging").code == "AccessDenied" for _ in range(4)),
        "every worker knows the policy",
    )
    before = s3.list_objects_v2(Bucket=target)["KeyCount"]
    s3.head_bucket(Bucket=welcome)
    assert s3_node.main.raw("POST", f"/{unwelcome}", "logging").code == "AccessDenied"
    assert s3.list_objects_v2(Bucket=target)["KeyCount"] == before
    assert flush(s3_node.main, welcome)


@pytest.mark.parametrize("journal", [False, True])
def test_archive_entries_and_link_targets_are_logged(
    s3_node: S3Node, s3: Any, bucket: str, target: str, journal: bool
) -> None:
    log_into(s3_node.main, bucket, target, "<LoggingType>Journal</LoggingType>" if journal else "")
    archive = io.BytesIO()
    with tarfile.open(fileobj=archive, mode="w") as entries:
        for name in ("a", "_anvil/b"):
            entries.addfile(tarfile.TarInfo(name))
    options = {"snowball-auto-extract": "true", "minio-snowball-ignore-errors": "true"}
    logged: set[tuple[str, ...]] = set()

    def is_logged() -> bool:
        """Other workers hear of the rule a moment later."""
        s3.put_object(Bucket=bucket, Key="all.tar", Body=archive.getvalue(), Metadata=options)
        s3.put_object(Bucket=bucket, Key="link", Metadata={"anvil-link": "a"})
        s3.head_object(Bucket=bucket, Key="link")
        lines = lines_of(s3, target, flush(s3_node.main, bucket))
        logged.update((line[3], line[4]) if journal else (line[6], line[7], line[9]) for line in lines)
        if journal:
            return logged == {("REST.PUT.OBJECT", "a"), ("REST.PUT.OBJECT", "link")}
        entries = {("BATCH.PUT.OBJECT", "a", "200"), ("BATCH.PUT.OBJECT", "_anvil/b", "403")}
        return logged >= {*entries, ("LINK.GET.OBJECT", "a", "200")}

    wait_until(is_logged, "the entries and the target are logged")
