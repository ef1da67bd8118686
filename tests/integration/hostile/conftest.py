"""One real node under attack, and the proof that nothing came of it: the same rows, files, listings, bytes and pids.

The node has a bucket with an object in shard files, a small one in its row, and an upload with one part in progress.
"""

from __future__ import annotations

import hashlib
import socket
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psycopg
import pytest
from psycopg import sql

from anvil_durability.databases.postgres import GLOBAL_DATABASE, REGIONAL_DATABASE, running_socket_dir, socket_url
from tests.support.node_process import RunningNode, running_node
from tests.support.process_tree import children_of, name_of
from tests.support.requests.raw_http1 import RawHttp1, Reply
from tests.support.s3_node import App, signed_headers
from tests.support.waiting import wait_until

BUCKET = "victim"
LARGE = bytes(range(256)) * 1200
PART = bytes(range(255, -1, -1)) * 800
DOMAIN = "s3.hostile.test"
_REGIONAL_TABLES = ("object_version", "version_part", "blob", "upload", "upload_part", "bucket_state", "task")
_SETTLE_SECONDS = 120.0
State = dict[str, Any]


@dataclass(frozen=True)
class Victim:
    process: RunningNode
    app: App
    nobody: App
    upload_id: str

    @property
    def port(self) -> int:
        return self.process.port

    @property
    def children(self) -> list[int]:
        """Pids of all that the supervisor started: none has died and been started again."""
        return sorted(children_of(self.process.pid))

    # ------------------------------------------------------------ the state

    def state(self) -> State:
        return {
            **self._rows(),
            "files": self._files(),
            "children": self.children,
            "object": hashlib.sha256(self.app.raw("GET", f"/{BUCKET}/large").body).hexdigest(),
            "listing": _without_request_id(self.app.raw("GET", f"/{BUCKET}", "versions").body),
            "uploads": _without_request_id(self.app.raw("GET", f"/{BUCKET}", "uploads").body),
            "parts": _without_request_id(self.app.raw("GET", f"/{BUCKET}/upload", f"uploadId={self.upload_id}").body),
        }

    def _wait_for_tasks(self) -> None:
        """What tests before have deleted is gone."""
        wait_until(lambda: not self._rows()["task"], "no tasks are left", _SETTLE_SECONDS)

    def _rows(self) -> dict[str, str]:
        socket_dir = running_socket_dir(self.process.storage[0] / "postgres")
        assert socket_dir is not None
        found = {}
        for database, tables in ((REGIONAL_DATABASE, _REGIONAL_TABLES), (GLOBAL_DATABASE, ("control_bucket",))):
            with psycopg.connect(socket_url(socket_dir, database), autocommit=True) as connection:
                for table in tables:
                    query = sql.SQL("SELECT coalesce(string_agg(t::text, '\n' ORDER BY t::text), '') FROM {} t")
                    row = connection.execute(query.format(sql.Identifier(table))).fetchone()
                    assert row is not None
                    found[table] = row[0]
        return found

    def _files(self) -> dict[str, tuple[int, int]]:
        """Shards and what is being written; an unlinked one in between is none."""
        found = {}
        for store in self.process.storage:
            for folder in ("shards", "tmp"):
                for path in (store / folder).rglob("*"):
                    try:
                        status = path.lstat()
                    except FileNotFoundError:
                        continue
                    if path.is_file():
                        found[str(path)] = (status.st_size, status.st_mtime_ns)
        return found

    @contextmanager
    def unharmed(self) -> Iterator[None]:
        """What happens inside changes nothing. What was begun and given up may take a moment to be gone."""
        self._wait_for_tasks()
        before, logged_bytes = self.state(), self.process.log.stat().st_size
        yield
        self._check_log(logged_bytes)
        deadline = time.monotonic() + _SETTLE_SECONDS
        while (after := self.state()) != before:
            if time.monotonic() > deadline:
                different = {name: (before[name], after[name]) for name in before if before[name] != after[name]}
                raise AssertionError(f"the attack left its mark: {different}")
            time.sleep(0.05)

    def _check_log(self, logged_bytes: int) -> None:
        """Bad input is no error of the node's: nothing was logged as one."""
        with self.process.log.open("rb") as log:
            log.seek(logged_bytes)
            complaints = [line for line in log if b'"level": "error"' in line or b"Traceback" in line]
        assert not complaints, complaints

    # ------------------------------------------------------------ raw requests

    def signed(
        self, method: str, path: str, query: Mapping[str, str] | None = None, body: bytes = b"", **headers: str
    ) -> dict[str, str]:
        """Header lines with a good signature; names with `_` for `-`."""
        lines = {name.replace("_", "-"): value for name, value in headers.items()}
        return signed_headers(self.app, method, path, query or {}, headers=lines, body=body)

    def send(self, head: str, lines: Mapping[str, str], body: bytes = b"") -> Reply:
        """One request as given, on a connection of its own."""
        with RawHttp1(self.port) as client:
            client.send(request_bytes(head, lines, body))
            return client.reply(head=head.startswith("HEAD"))

    def connect(self) -> socket.socket:
        return socket.create_connection(("127.0.0.1", self.port), timeout=60)


def request_bytes(head: str, lines: Mapping[str, str], body: bytes = b"") -> bytes:
    """`head` is method and target."""
    text = f"{head} HTTP/1.1\r\n" + "".join(f"{name}: {value}\r\n" for name, value in lines.items())
    return text.encode() + b"\r\n" + body


def code_of(reply: Reply) -> str:
    """The S3 code of a refusal, "" where it is none of S3's."""
    _, _, rest = reply.body.partition(b"<Code>")
    return rest.partition(b"</Code>")[0].decode()


def _without_request_id(document: bytes) -> bytes:
    assert b"<Error>" not in document, document
    return document


def _wait_for_steward(process: RunningNode) -> None:
    """It comes last, after the node is ready."""
    wait_until(
        lambda: "anvil-steward" in map(name_of, children_of(process.pid)), "the node has a steward", _SETTLE_SECONDS
    )


@pytest.fixture(scope="package")
def victim(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Victim]:
    options = {
        "S3_DOMAINS": DOMAIN,
        "INLINE_OBJECT_BYTES": "4KiB",
        "DELETE_GRACE_SECONDS": "0",
        "HEADER_TIMEOUT_SECONDS": "5",
    }
    with running_node(tmp_path_factory.mktemp("victim"), stores=3, workers=2, options=options) as process:
        app = App(process.url, process.region, process.access_key, process.secret_key)
        _wait_for_steward(process)
        s3 = app.s3()
        s3.create_bucket(Bucket=BUCKET)
        s3.put_object(Bucket=BUCKET, Key="large", Body=LARGE)
        s3.put_object(Bucket=BUCKET, Key="small", Body=b"small")
        upload_id = s3.create_multipart_upload(Bucket=BUCKET, Key="upload")["UploadId"]
        s3.upload_part(Bucket=BUCKET, Key="upload", UploadId=upload_id, PartNumber=1, Body=PART)
        yield Victim(process, app, App(process.url, process.region), upload_id)
