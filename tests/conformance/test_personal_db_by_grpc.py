"""The gRPC calls of PersonalDB: the groups that `anvil personaldb` and S3's port have, with the same permissions."""

from __future__ import annotations

import hashlib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import grpc
import pytest

pytest.importorskip("apsw")

import apsw

from anvil.personaldb.format.entries import GENESIS, check_entry, sha256
from anvil.personaldb.format.schema import read_schema
from dataplane.native.v1 import auth_pb2, auth_pb2_grpc
from dataplane.native.v1 import personaldb_pb2 as messages
from dataplane.native.v1 import personaldb_pb2_grpc as service
from tests.support.programs.personaldb import SCHEMA, Device
from tests.support.s3_node import App, S3Node

DEADLINE_SECONDS = 300


class Member:
    """Somebody's calls about the group `notes` of a bucket."""

    def __init__(self, channel: grpc.Channel, app: App, bucket: str, token: str = "") -> None:
        self._stub: Any = service.PersonalDbServiceStub(channel)  # type: ignore[no-untyped-call]
        self._bearer = (("authorization", "Bearer " + (token or f"{app.access_key}:{app.secret_key}")),)
        self._bucket = bucket

    def request(self, method: str, **fields: Any) -> Any:
        request = getattr(messages, f"{method}Request")(bucket=self._bucket, name="notes", **fields)
        return getattr(self._stub, method)(request, metadata=self._bearer, timeout=DEADLINE_SECONDS)

    def refusal(self, method: str, **fields: Any) -> tuple[str, str]:
        with pytest.raises(grpc.RpcError) as caught:
            self.request(method, **fields)
        return reason_of(caught.value)


def reason_of(error: Any) -> tuple[str, str]:
    return error.code().name, dict(error.trailing_metadata())["anvil-error"]


def changes(*statements: str) -> bytes:
    database = apsw.Connection(":memory:")
    database.execute(SCHEMA)
    session = apsw.Session(database, "main")
    session.attach()
    for statement in statements:
        database.execute(statement)
    return bytes(session.changeset())


@pytest.fixture
def channel(s3_node: S3Node) -> Iterator[grpc.Channel]:
    with grpc.insecure_channel(s3_node.main.url.removeprefix("http://")) as channel:
        yield channel


def test_a_program_shares_a_file_with_the_command(
    s3_node: S3Node, channel: grpc.Channel, s3: Any, bucket: str, tmp_path: Path
) -> None:
    member = Member(channel, s3_node.main, bucket)
    database = apsw.Connection(":memory:")
    database.execute(SCHEMA)
    schema = read_schema(database).document()
    made = member.request("CreatePersonalDb", schema=schema)
    assert member.request("CreatePersonalDb", schema=schema) == member.request("GetPersonalDb") == made
    watch = member.request("WatchPersonalDb")
    assert next(watch).index == made.index == 1

    milk = changes("INSERT INTO notes VALUES (1, 'milk', '')")
    entry = member.request("SubmitEntry", index=2, previous=made.hash, payload=milk)
    assert member.request("SubmitEntry", index=2, previous=made.hash, payload=milk) == entry
    assert next(told for told in watch if told.index > 1).hash == sha256(entry.statement)
    late = changes("INSERT INTO notes VALUES (2, 'late', '')")
    unmet = ("FAILED_PRECONDITION", "PreconditionFailed")
    assert member.refusal("SubmitEntry", index=2, previous=made.hash, payload=late) == unmet

    large = changes("INSERT INTO notes VALUES (3, 'picture', hex(randomblob(1000000)))")
    digest = hashlib.sha256(large).hexdigest()
    s3.put_object(Bucket=bucket, Key=f"notes/changeset-{digest}", Body=large)
    previous = sha256(entry.statement)
    stored = member.request("SubmitEntry", index=3, previous=previous, payload_sha256=digest)
    assert (stored.payload, stored.payload_key) == (b"", f"notes/changeset-{digest}")

    phone = Device(tmp_path / "phone", s3_node.main)
    phone.anvil("sync", "notes.db", "--group", f"{bucket}/notes")
    assert phone.sql("SELECT title FROM notes ORDER BY id") == [("milk",), ("picture",)]

    first, *rest = member.request("ReadEntries")
    keys, previous = {key.name: key.public_key for key in first.group.keys}, GENESIS
    for index, reply in enumerate(rest, 1):
        text = reply.entry.statement
        check_entry(text, reply.entry.signature, keys, group=made.id, index=index, previous=previous)
        previous = sha256(text)
    assert previous == first.group.hash
    assert [reply.entry for reply in member.request("ReadEntries", after=1)][1:] == [entry, stored]

    member.request("DeletePersonalDb")
    with pytest.raises(grpc.RpcError) as ended:
        list(watch)
    assert reason_of(ended.value) == ("NOT_FOUND", "NoSuchKey")


@pytest.mark.slow
def test_permissions_are_those_of_an_object(s3_node: S3Node, channel: grpc.Channel, bucket: str) -> None:
    database = apsw.Connection(":memory:")
    database.execute(SCHEMA)
    member = Member(channel, s3_node.main, bucket)
    head = member.request("CreatePersonalDb", schema=read_schema(database).document())
    reader = Member(channel, s3_node.add_app("default", ("object:read", f"{bucket}/notes")), bucket)
    assert reader.request("GetPersonalDb") == head
    denied, wrong = ("PERMISSION_DENIED", "AccessDenied"), ("INVALID_ARGUMENT", "InvalidArgument")
    milk = changes("INSERT INTO notes VALUES (1, 'milk', '')")
    assert reader.refusal("SubmitEntry", index=2, previous=head.hash, payload=milk) == denied
    assert reader.refusal("DeletePersonalDb") == denied
    assert Member(channel, s3_node.other, bucket).refusal("GetPersonalDb") == denied
    for fields in ({"payload": b"T"}, {"index": -(2**63)}, {"kind": 7}, {"kind": 2}, {"payload_sha256": "\0"}):
        asked = {"index": 2, "previous": head.hash, "payload": milk, **fields}
        assert member.refusal("SubmitEntry", **asked) == wrong, fields
    assert member.request("GetPersonalDb") == head


def test_a_token_for_the_group_may_change_its_tables(s3_node: S3Node, channel: grpc.Channel, bucket: str) -> None:
    app, database = s3_node.main, apsw.Connection(":memory:")
    database.execute(SCHEMA)
    head = Member(channel, app, bucket).request("CreatePersonalDb", schema=read_schema(database).document())
    scopes = [f"object:{action}|{bucket}/notes" for action in ("read", "write")]
    request = auth_pb2.GetAccessTokenRequest(client_id=app.access_key, client_secret=app.secret_key, scopes=scopes)
    member = Member(channel, app, bucket, auth_pb2_grpc.AuthServiceStub(channel).GetAccessToken(request).access_token)
    member.request(
        "SubmitEntry", index=2, previous=head.hash, payload=changes("INSERT INTO notes VALUES (1, 'milk', '')")
    )
    assert member.request("GetPersonalDb").index == 2
