"""The cases for Anvil's extensions of S3: watches, search and PersonalDB."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from functools import partial
from itertools import cycle, repeat
from typing import Final

from benchmarks.sweep.scene import BATCH, Case, Requests, Scene
from tests.support.waiting import wait_until
from tests.support.ways.way import CHANGESET, SCHEMA

_INDEX: Final = {"searchIndex": ""}
_GROUP: Final = {"personaldb": ""}
_PROJECTIONS: Final = {"personaldb-projections": ""}
WORD: Final = "anvil"
"""A word that one in ten documents of `indexed_bucket` contains."""


def _listen(scene: Scene) -> Requests:
    """Yield requests that open a watch. They end with its first event, which tells of an existing object."""
    query = {"events": "s3:ObjectCreated:*", "initial": "true", "prefix": "1KiB"}
    request = scene.raw_request("GET", scene.bucket, query, headers={"accept": "text/event-stream"})
    return repeat(request.expect("1KiB", endless=True))


def _listen_everywhere(scene: Scene) -> Requests:
    """This watch has no initial events, so the requests end with the headers that accept it."""
    return repeat(scene.raw_request("GET", "", {"events": "s3:ObjectCreated:*"}).expect(endless=True))


def indexed_bucket(scene: Scene) -> str:
    """Create a bucket with a text index of 100 documents, from `0.txt` to `99.txt`."""
    bucket = scene.new_bucket()
    for number in range(100):
        text = f"Report {number} is about the {'hammer' if number % 10 else WORD} in the workshop."
        scene.call("s3:PutObject", Bucket=bucket, Key=f"{number}.txt", Body=text.encode(), ContentType="text/plain")
    scene.raw_call("PUT", bucket, _INDEX, b"{}")
    wait_until(lambda: json.loads(scene.raw_call("GET", bucket, _INDEX))["state"] == "ready", "the text index")
    return bucket


def _search(scene: Scene) -> Requests:
    query = json.dumps({"text": WORD}).encode()
    return repeat(scene.raw_request("POST", scene.shared(indexed_bucket), {"search": ""}, query).expect("90.txt"))


def _get_index(scene: Scene) -> Requests:
    return repeat(scene.raw_request("GET", scene.shared(indexed_bucket), _INDEX).expect("ready"))


def _put_index(scene: Scene) -> Requests:
    return cycle([scene.raw_request("PUT", bucket, _INDEX, b"{}") for bucket in scene.empty_buckets(BATCH)])


def _delete_index(scene: Scene) -> Requests:
    for bucket in cycle(scene.empty_buckets(BATCH)):
        scene.raw_call("PUT", bucket, _INDEX, b"{}")
        yield scene.raw_request("DELETE", bucket, _INDEX).expect(status=204)


def new_group(scene: Scene) -> tuple[str, str]:
    """Create a PersonalDB group in the shared bucket, and return its key and the hash of its head."""
    key = scene.name()
    return key, json.loads(scene.raw_call("PUT", f"{scene.bucket}/{key}", _GROUP, SCHEMA))["hash"]


def _create_group(scene: Scene) -> Requests:
    for key in scene.names():
        yield scene.raw_request("PUT", f"{scene.bucket}/{key}", _GROUP, SCHEMA).expect('"hash"')


def _of_group(method: str, query: dict[str, str], body: bytes, shows: str, scene: Scene) -> Requests:
    key, _ = new_group(scene)
    return repeat(scene.raw_request(method, f"{scene.bucket}/{key}", query, body).expect(shows))


def _submit(scene: Scene) -> Requests:
    while True:
        key, head = new_group(scene)
        query = _GROUP | {"index": "2", "previous": head}
        yield scene.raw_request("POST", f"{scene.bucket}/{key}", query, CHANGESET).expect('"signature"')


def _delete_group(scene: Scene) -> Requests:
    while True:
        yield scene.raw_request("DELETE", f"{scene.bucket}/{new_group(scene)[0]}", _GROUP).expect(status=204)


def cases() -> Iterator[Case]:
    by_name: dict[str, Callable[[Scene], Requests]] = {
        "ListenNotification": _listen,
        "SearchObjects": _search,
        "GetSearchIndex": _get_index,
        "PutSearchIndex": _put_index,
        "DeleteSearchIndex": _delete_index,
        "CreatePersonalDb": _create_group,
        "GetPersonalDb": partial(_of_group, "GET", _GROUP, b"", "CREATE TABLE"),
        "SubmitPersonalDb": _submit,
        "DeletePersonalDb": _delete_group,
        "GetPersonalDbProjections": partial(_of_group, "GET", _PROJECTIONS, b"", '"projections"'),
        "PutPersonalDbProjections": partial(_of_group, "PUT", _PROJECTIONS, b"{}", '"projections"'),
    }
    for name, requests in by_name.items():
        yield Case(f"s3:{name}", requests, compared=False)
    # A tenant may have only sixteen watches of all buckets.
    yield Case("s3:ListenAllBuckets", _listen_everywhere, slow=True, compared=False, concurrent=False)
