"""Who has no right to a private bucket gets nothing of it by any operation of the table, and changes nothing.

The requests are made from the table: an operation that is new in it is asked here from its first day.
"""

from __future__ import annotations

import re
import uuid
from collections.abc import Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

import pytest

from s3gateway.routing.spec import Operation, ResourceScope, SupportLevel
from s3gateway.routing.table import OPERATIONS
from tests.support.requests.s3_requests import BODY, Aim, ask
from tests.support.s3_node import App, Reply, S3Node

ROWS: Final = [row for row in OPERATIONS if not row.superseded_by]
READING: Final = ("GET", "HEAD")
ORDER: Final = (*READING, "DELETE", "POST", "PUT")
"""In which the owner goes through the table: what he put is there at the end."""
REFUSED: Final = (403, "AccessDenied")
BY_DESIGN: Final[Mapping[str, Mapping[str, tuple[int, str]]]] = {
    "nobody": {
        # Unsigned, the root is the page that says that the node is alive.
        "ListBuckets": (200, ""),
        "ListDirectoryBuckets": (200, ""),
        "ListenAllBuckets": (200, ""),
    },
    "another tenant": {
        "ListBuckets": (200, ""),  # his own
        "ListenAllBuckets": (400, "InvalidArgument"),  # allowed for its own buckets, but not in this format
        "CreateBucket": (409, "BucketAlreadyExists"),  # names are the same for all tenants
        # Not served, and about no bucket that he could be kept from.
        "ListDirectoryBuckets": (501, "NotImplemented"),
        "WriteGetObjectResponse": (501, "NotImplemented"),
    },
    "an app without grants": {
        "ListenAllBuckets": (400, "InvalidArgument"),  # the format is refused before any bucket is considered
    },
}
"""Strangers, and what is no refusal to them."""

_CHANGING: Final = re.compile(rb"<(RequestId|Resource)>[^<]*</\1>")
_CHANGING_HEADERS: Final = ("date", "x-amz-request-id")


@dataclass(frozen=True)
class Stage:
    """A private bucket with an object of two versions and an upload in progress."""

    there: Aim
    gone: Aim
    """Names that the bucket had once, as long as those that it has."""

    def aims(self, row: Operation) -> list[Aim]:
        """What a stranger could tell apart."""
        there, gone = self.there, self.gone
        if row.scope is not ResourceScope.OBJECT and not row.per_key and not row.signed_in_body:
            return [there]
        return [there, replace(there, version_id=""), gone, replace(gone, version_id=""), replace(gone, key=there.key)]


def told(reply: Reply) -> tuple[int, Mapping[str, str], bytes]:
    """A reply without what is different each time."""
    headers = {name: value for name, value in reply.headers.items() if name not in _CHANGING_HEADERS}
    return reply.status, headers, _CHANGING.sub(b"", reply.body)


def outcome(row: Operation, reply: Reply) -> tuple[int, str]:
    """Status and code. A refused HEAD has no body that could say the code."""
    return (reply.status, "AccessDenied") if (row.method, reply.status) == ("HEAD", 403) else (reply.status, reply.code)


def state(owner: App, stage: Stage) -> dict[str, Any]:
    """What the owner is told by every operation that reads."""
    return {row.name: told(ask(owner, row, stage.there)) for row in ROWS if row.method in READING}


def furnish(s3: Any, bucket: str, key: str) -> Aim:
    for body in (BODY, b"secret"):
        version = s3.put_object(Bucket=bucket, Key=key, Body=body, Metadata={"a": "b"}, Tagging="a=b")["VersionId"]
    upload = s3.create_multipart_upload(Bucket=bucket, Key=key)["UploadId"]
    s3.upload_part(Bucket=bucket, Key=key, UploadId=upload, PartNumber=1, Body=BODY)
    return Aim(bucket, key, upload, version)


def make_bucket(s3: Any) -> str:
    name = f"private-{uuid.uuid4().hex}"
    s3.create_bucket(Bucket=name, ObjectLockEnabledForBucket=True)
    return name


@pytest.fixture(scope="module")
def strangers(s3_node: S3Node) -> Mapping[str, App]:
    return {
        "nobody": s3_node.nobody,
        "another tenant": s3_node.other,
        "an app without grants": s3_node.add_app("default"),
    }


@pytest.fixture(scope="module")
def answers_to_the_owner(s3_node: S3Node, s3: Any) -> tuple[str, Mapping[str, tuple[int, str]]]:
    """And the bucket that he went through the table with: it has a document of every kind now."""
    bucket = make_bucket(s3)
    found = {}
    for row in sorted(ROWS, key=lambda row: ORDER.index(row.method)):
        aim = furnish(s3, bucket, "here") if row.scope is ResourceScope.OBJECT else Aim(bucket, "here", "")
        found[row.name] = outcome(row, ask(s3_node.main, row, aim))
    return bucket, found


@pytest.fixture(scope="module", params=["plain", "configured"])
def stage(request: pytest.FixtureRequest, s3: Any) -> Stage:
    if request.param == "plain":
        bucket = make_bucket(s3)
    else:
        bucket, _ = request.getfixturevalue("answers_to_the_owner")
    gone = furnish(s3, bucket, "gone")
    s3.abort_multipart_upload(Bucket=bucket, Key=gone.key, UploadId=gone.upload_id)
    for row in s3.list_object_versions(Bucket=bucket, Prefix=gone.key)["Versions"]:
        s3.delete_object(Bucket=bucket, Key=gone.key, VersionId=row["VersionId"])
    return Stage(furnish(s3, bucket, "here"), gone)


def test_the_owner_is_refused_nothing(answers_to_the_owner: tuple[str, Mapping[str, tuple[int, str]]]) -> None:
    """So that strangers are refused for who they are, and not for what they ask."""
    _, answers = answers_to_the_owner
    wrong = {name: answer for name, answer in answers.items() if answer[0] in (400, 403)}
    assert wrong == {
        "ListenAllBuckets": (400, "InvalidArgument"),  # it asks for Server-Sent Events
        "ListenNotification": (400, "InvalidArgument"),  # its token is none
        "PostBucketLogging": (400, "InvalidArgument"),  # it has no log that could be delivered
        "PutBucketReplication": (400, "InvalidRequest"),  # its destination does not exist
        "RestoreObject": (403, "InvalidObjectState"),  # nor is the object archived
    }
    unserved = {row.name for row in ROWS if row.support is SupportLevel.REFUSED}
    assert {name for name, (status, _) in answers.items() if status >= 500} == unserved


@pytest.mark.parametrize("stranger", BY_DESIGN)
def test_strangers_get_nothing(s3_node: S3Node, strangers: Mapping[str, App], stage: Stage, stranger: str) -> None:
    app, by_design = strangers[stranger], BY_DESIGN[stranger]
    before = state(s3_node.main, stage)
    wrong = {}
    for row in ROWS:
        replies = [ask(app, row, aim) for aim in stage.aims(row)]
        found = {outcome(row, reply) for reply in replies}
        if found != {by_design.get(row.name, REFUSED)}:
            wrong[row.name] = f"answers {found}"
        elif any(told(reply) != told(replies[0]) for reply in replies):
            wrong[row.name] = "tells what is there from what is not"
        elif replies[0].status == 200 and stage.there.bucket.encode() in replies[0].body:
            wrong[row.name] = "names the bucket"
    assert not wrong
    assert state(s3_node.main, stage) == before


def test_nothing_is_copied_out(s3_node: S3Node, s3: Any, stage: Stage) -> None:
    """Into a bucket where the stranger may do everything."""
    thief = s3_node.other
    his = furnish(thief.s3(), make_bucket(thief.s3()), "loot")
    before = state(thief, Stage(his, his))
    copying = [row for row in ROWS if row.copy_source]
    assert copying
    for row in copying:
        sources = [f"{aim.bucket}/{aim.key}?versionId={aim.version_id}" for aim in (stage.there, stage.gone)]
        sources += [f"{aim.bucket}/{aim.key}" for aim in (stage.there, stage.gone)]
        replies = [ask(thief, row, replace(his, source=source)) for source in sources]
        assert {outcome(row, reply) for reply in replies} == {REFUSED}, row.name
        assert len({told(reply)[2] for reply in replies}) == 1, f"{row.name} tells what is there from what is not"
    assert state(thief, Stage(his, his)) == before
    for row in copying:
        assert ask(thief, row, his).status == 200, f"{row.name} copies what is his own"
