"""Bounded listings against a real node. Small budgets make every scan stop and continue many times."""

from __future__ import annotations

import http.client
from contextlib import closing
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest

from control.object_access.client import BucketClient
from control.object_access.details import current_etag
from control.object_access.listings import START, Cursor, Entry, Scanner, take
from control.object_access.name_filter import NameFilter, Stage
from control.object_access.selections import parse_selection
from control.object_access.signing import SigningKey
from control.store_access import StoreAccess, StoreRequest, StoreResponse
from tests.support.node_process import RunningNode
from tests.support.waiting import wait_until

BUCKET = "listings"
KEYS = ("Bobcat.jpg", "a/", "a/cats/1", "a/cats/2", "a/x/Cät 20420.pdf", "cat.jpg", "cats/cat", "dog", "gone/1")


def client_of(node: RunningNode, statuses: list[int]) -> BucketClient:
    """Return a client that sends its requests to the S3 port and records the status of each response."""

    def send(request: StoreRequest) -> StoreResponse:
        with closing(http.client.HTTPConnection("127.0.0.1", node.port)) as connection:
            connection.request(request.method, request.target, request.body or None, dict(request.headers))
            response = connection.getresponse()
            statuses.append(response.status)
            return StoreResponse(response.status, body=response.read())

    key = SigningKey(node.access_key, node.secret_key, "", node.region)
    return BucketClient(BUCKET, key, StoreAccess(node.region, "", node.port, send))


@pytest.fixture(scope="module", autouse=True)
def past(s3: Any) -> datetime:
    """Fill the bucket, and return a time at which it held exactly `KEYS`, each with 3 bytes."""
    s3.create_bucket(Bucket=BUCKET)
    s3.put_object(Bucket=BUCKET, Key="dog", Body=b"before versioning")
    s3.put_bucket_versioning(Bucket=BUCKET, VersioningConfiguration={"Status": "Enabled"})
    for key in (*KEYS, "early/1"):
        s3.put_object(Bucket=BUCKET, Key=key, Body=b"old")
    s3.delete_object(Bucket=BUCKET, Key="early/1")
    moment = datetime.now(UTC).replace(microsecond=0)
    wait_until(lambda: datetime.now(UTC) > moment + timedelta(seconds=1), "the next second begins")
    for key in (*["dog"] * 5, "late/1"):
        s3.put_object(Bucket=BUCKET, Key=key, Body=b"newer")
    s3.delete_object(Bucket=BUCKET, Key="gone/1")
    return moment


@pytest.mark.parametrize("budget", [1, 2, 3, 1000])
def test_a_point_in_time_listing_has_each_entry_once(node: RunningNode, past: datetime, budget: int) -> None:
    selection = parse_selection([{"folder": ""}, {"key": "dog"}, {"folder": "a/"}])
    top = ["Bobcat.jpg", "a/", "cat.jpg", "cats/", "dog", "gone/"]
    for expected in (top, list(KEYS)):
        found: list[Entry] = []
        cursor: Cursor | None = START
        while cursor is not None:
            scanner = Scanner(client_of(node, []), past, budget, budget)
            page = take(scanner.scan("", cursor) if expected is top else selection.scan(scanner, cursor), 2)
            found, cursor = found + page.entries, page.next
        assert [entry.key for entry in found] == expected
        assert {entry.size for entry in found if not entry.is_folder} == {3}


@pytest.mark.parametrize("budget", [1, 1000])
@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("cat", ["cat.jpg", "cats/", "Bobcat.jpg", "a/cats/", "a/x/Cät 20420.pdf", "cats/cat"]),
        ("042", ["a/x/Cät 20420.pdf"]),
        ("*.JPG", ["Bobcat.jpg", "cat.jpg"]),
        ("a/cats/2", ["a/cats/2"]),
        ("gone", []),
    ],
)
def test_names_are_found_by_any_part(node: RunningNode, budget: int, text: str, expected: list[str]) -> None:
    found: list[Entry] = []
    cursor: Cursor | None = START
    stage, stops = Stage.PREFIX, 0
    while cursor is not None:
        names = NameFilter(Scanner(client_of(node, []), None, budget, budget), "", text, stage)
        page = names.page(cursor, 2)
        found, cursor, stage, stops = found + page.entries, page.next, names.stage, stops + page.is_limited
    assert [entry.key for entry in found] == expected
    assert bool(stops) == (budget == 1)


def test_folder_without_subfolders_is_searched_once(node: RunningNode) -> None:
    names = NameFilter(Scanner(client_of(node, []), budget=1), "a/cats/", "x", Stage.FOLDER)
    assert names.page(Cursor("a/cats/1"), 2).next is None


def test_check_before_an_upload_causes_no_error_response(node: RunningNode) -> None:
    statuses: list[int] = []
    checking = client_of(node, statuses)
    assert [current_etag(checking, key) is not None for key in ("dog", "do", "gone/1")] == [True, False, False]
    assert set(statuses) == {200}
