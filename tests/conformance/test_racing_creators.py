"""Of many who create the same key at once, whichever worker they reach, exactly one does."""

from __future__ import annotations

import threading
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Final

import pytest

from tests.conformance.multipart_uploads import start
from tests.support.s3_node import S3Node, signed_headers
from tests.support.worker_connections import connect_to_every_worker

CREATORS: Final = 20
WORKERS: Final = 2
PUTS, COMPLETIONS = 96, 4
"""Rounds."""
LARGE_EVERY, LARGE_BYTES = 30, 100_000
"""Not in the row of the metadata as small objects are, but in shard files."""
LOSES: Final = (412, True)

Request = tuple[str, str, dict[str, str], bytes]
"""Method, path, query and body."""
Race = Callable[[list[Request]], list[tuple[int, bool]]]


@pytest.fixture(scope="module")
def race(s3_node: S3Node) -> Any:
    """Sends a request of each creator at once; returns the statuses, and whether the body told of an error."""
    connections = connect_to_every_worker(s3_node.process, WORKERS, CREATORS // WORKERS)
    line = threading.Barrier(CREATORS)

    def run(number: int, request: Request) -> tuple[int, bool]:
        method, path, query, body = request
        headers = signed_headers(s3_node.main, method, path, query, headers={"If-None-Match": "*"}, body=body)
        target = path + "".join(f"?{name}={value}" for name, value in query.items())
        line.wait(60)
        connections[number].request(method, target, body, headers)
        reply = connections[number].getresponse()
        return reply.status, b"<Error>" in reply.read()

    with ThreadPoolExecutor(CREATORS) as pool:
        yield lambda requests: list(pool.map(run, range(CREATORS), requests))
    for connection in connections:
        connection.close()


def check(s3: Any, bucket: str, key: str, outcomes: list[tuple[int, bool]], bodies: list[bytes]) -> None:
    assert sorted(outcomes) == [(200, False)] + [LOSES] * (CREATORS - 1), key
    assert s3.get_object(Bucket=bucket, Key=key)["Body"].read() == bodies[outcomes.index((200, False))], key


def bodies_of(turn: int) -> list[bytes]:
    size = 0 if turn % LARGE_EVERY else LARGE_BYTES
    return [f"{turn} {number}".encode().ljust(size, b".") for number in range(CREATORS)]


@pytest.mark.slow
def test_one_of_twenty_puts_wins(s3: Any, race: Race, versioned: str) -> None:
    for turn in range(PUTS):
        bodies = bodies_of(turn)
        outcomes = race([("PUT", f"/{versioned}/{turn}", {}, body) for body in bodies])
        check(s3, versioned, str(turn), outcomes, bodies)
    assert len(s3.list_object_versions(Bucket=versioned)["Versions"]) == PUTS


def test_one_of_twenty_uploads_wins(s3: Any, race: Race, bucket: str) -> None:
    for turn in range(COMPLETIONS):
        bodies = bodies_of(turn)
        requests: list[Request] = []
        for body in bodies:
            upload = start(s3, bucket, str(turn))
            etag = upload.part(1, body)["ETag"]
            named = f"<Part><PartNumber>1</PartNumber><ETag>{etag}</ETag></Part>"
            document = f"<CompleteMultipartUpload>{named}</CompleteMultipartUpload>".encode()
            requests.append(("POST", f"/{bucket}/{turn}", {"uploadId": upload.id}, document))
        check(s3, bucket, str(turn), race(requests), bodies)
