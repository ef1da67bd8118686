"""ListenNotification as Server-Sent Events and in MinIO's format. The real clients are in tests/interop."""

from __future__ import annotations

import uuid
from contextlib import closing
from typing import Any

import pytest

from anvil.s3.endpoints import Endpoint
from anvil.s3.request_signing import Credential
from anvil_cli.s3.watch import WatchEvent, WatchRefused, follow_events
from tests.support.requests.listen import listening, listening_to_records
from tests.support.s3_node import App, S3Node

EVERYTHING = (("events", "s3:*"),)


def caller(app: App) -> Endpoint:
    return Endpoint(app.url, app.region, Credential(app.access_key, app.secret_key))


def keys(told: WatchEvent) -> str:
    return str(told.data["key"] if told.kind == "object" else told.data["s3"]["object"]["key"])


def test_state_changes_and_tokens(s3_node: S3Node, s3: Any, bucket: str) -> None:
    for key in ("in/1", "out/1"):
        s3.put_object(Bucket=bucket, Key=key)
    events = follow_events(caller(s3_node.main), bucket, [*EVERYTHING, ("prefix", "in/"), ("initial", "true")], "")
    assert [(told.kind, keys(told)) for told in (next(events),)] == [("object", "in/1")]
    token = next(events).token
    s3.put_object(Bucket=bucket, Key="in/2")
    s3.put_object(Bucket=bucket, Key="out/2")
    s3.delete_object(Bucket=bucket, Key="in/1")
    expected = [("s3:ObjectCreated:Put", "in/2"), ("s3:ObjectRemoved:Delete", "in/1")]
    for _ in range(2):
        changes = (told for told in events if told.kind == "change")
        assert [(told.data["eventName"], keys(told)) for told in (next(changes), next(changes))] == expected
        events.close()
        events = follow_events(caller(s3_node.main), bucket, [*EVERYTHING, ("prefix", "in/")], token)
    events.close()


def test_a_client_that_is_cut_off_before_anything_happened_misses_nothing(
    s3_node: S3Node, bucket: str, s3: Any
) -> None:
    events = follow_events(caller(s3_node.main), bucket, EVERYTHING, "")
    told = next(events)
    events.close()
    assert told.kind == "bookmark"
    s3.put_object(Bucket=bucket, Key="meanwhile")
    events = follow_events(caller(s3_node.main), bucket, EVERYTHING, told.token)
    assert keys(next(told for told in events if told.kind == "change")) == "meanwhile"
    events.close()


def test_others_see_nothing(s3_node: S3Node, bucket: str) -> None:
    with pytest.raises(WatchRefused, match="AccessDenied"):
        next(follow_events(caller(s3_node.other), bucket, EVERYTHING, ""))
    assert s3_node.nobody.raw("GET", f"/{bucket}", "events=s3:*").status == 403


def test_a_token_of_another_bucket(s3_node: S3Node, bucket: str, s3: Any) -> None:
    s3.put_object(Bucket=bucket, Key="k")
    events = follow_events(caller(s3_node.main), bucket, [*EVERYTHING, ("initial", "true")], "")
    token = [next(events) for _ in range(2)][-1].token
    events.close()
    s3.create_bucket(Bucket=f"{bucket}-2")
    with pytest.raises(WatchRefused, match="InvalidArgument"):
        next(follow_events(caller(s3_node.main), f"{bucket}-2", EVERYTHING, token))


def test_names_that_are_no_events(s3_node: S3Node, bucket: str) -> None:
    reply = s3_node.main.raw("GET", f"/{bucket}", "events=everything")
    assert (reply.status, reply.code) == (400, "InvalidArgument")


def test_a_watch_for_events_that_are_never_sent_is_refused(s3_node: S3Node, bucket: str) -> None:
    reply = s3_node.main.raw("GET", f"/{bucket}", "events=s3:ObjectAccessed:*")
    assert (reply.status, reply.code) == (400, "InvalidArgument")
    assert b"s3:ObjectCreated:*, s3:ObjectRemoved:*" in reply.body


def test_keys_are_plain_for_minio_and_given_both_ways_in_server_sent_events(
    s3_node: S3Node, s3: Any, bucket: str
) -> None:
    key = "day=1/Müller a+b 100%.txt"
    with (
        listening(s3_node.main, f"/{bucket}") as lines,
        closing(follow_events(caller(s3_node.main), bucket, EVERYTHING, "")) as events,
    ):
        next(events)
        s3.put_object(Bucket=bucket, Key=key)
        assert next(lines) == ("s3:ObjectCreated:Put", bucket, key)
        change = next(told for told in events if told.kind == "change")
    assert (change.data["key"], keys(change)) == (key, "day%3D1/M%C3%BCller+a%2Bb+100%25.txt")


def test_the_writer_is_not_named_to_callers_who_may_only_list(s3_node: S3Node, s3: Any, bucket: str) -> None:
    main, lister = s3_node.main, s3_node.add_app("default", ("bucket:list", bucket))
    for app, path, expected in (
        (main, f"/{bucket}", main.access_key),
        (main, "/", main.access_key),
        (lister, f"/{bucket}", ""),
    ):
        key = uuid.uuid4().hex
        with listening_to_records(app, path, prefix=key) as records:
            s3.put_object(Bucket=bucket, Key=key)
            s3.delete_object(Bucket=bucket, Key=key)
            assert [next(records)["userIdentity"]["principalId"] for _ in range(2)] == [expected] * 2
