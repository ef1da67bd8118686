"""The names that the Python steps of a script can use: minio-py's clients and classes, and the methods of `Helpers`."""

from __future__ import annotations

import io
import shlex
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from importlib import import_module
from typing import Any

from minio.commonconfig import Filter, Tags
from minio.credentials import AssumeRoleProvider, Provider, StaticProvider
from minio.datatypes import PostPolicy
from minio.error import S3Error
from minio.replicationconfig import Destination, Rule
from minio.sse import SseCustomerKey
from minio.versioningconfig import VersioningConfig

from tests.interop.minio_differential.files import BIG, TREE
from tests.interop.minio_differential.session import CUSTOMER_KEY, EXPIRY, SECRET, Session
from tests.support.s3_node import App
from tests.support.waiting import wait_until

_MODULES = """
    datatypes deleteobjects replicationconfig sseconfig lifecycleconfig notificationconfig objectlockconfig retention
    select sse versioningconfig commonconfig
"""


def namespace(session: Session) -> dict[str, Any]:
    names: dict[str, Any] = {}
    for name in _MODULES.split():
        module = import_module(f"minio.{name}")
        names |= {**vars(module), name: module}
    helpers = Helpers(session)
    return names | {
        **{name: getattr(helpers, name) for name in vars(Helpers) if not name.startswith("_")},
        "client": session.client,
        "admin": session.admin_of(session.store.access_key, session.store.secret_key),
        "admin_of": session.admin_of,
        "put": session.put,
        "BytesIO": io.BytesIO,
        "B": session.bucket,
        "BIG": BIG,
        "KEY": SseCustomerKey(CUSTOMER_KEY),
        "EXPIRY": EXPIRY,
        "SECRET": SECRET,
        "variables": session.variables,
    }


class Helpers:
    def __init__(self, session: Session) -> None:
        self._session, self._client, self._bucket = session, session.client, session.bucket

    def fill(self) -> None:
        """Write three objects, and create the bucket if necessary."""
        if not self._client.bucket_exists(self._bucket):
            self._client.make_bucket(self._bucket)
        for key, content in TREE.items():
            written = self._session.put(key, content, metadata={"kind": key[-3:]}, tags=self.tags(kind=key[-3:]))
            self._session.variables.setdefault("V1", written.version_id)

    def fill_versions(self, *, lock: bool = False) -> None:
        """Write two versions of each object, one before `$THEN` and one after it."""
        self._client.make_bucket(self._bucket, object_lock=lock)
        self._client.set_bucket_versioning(self._bucket, VersioningConfig("Enabled"))
        self.fill()
        then = int(time.time()) + 1
        wait_until(lambda: time.time() > then + 0.01, "the next second")
        self._session.variables["THEN"] = datetime.fromtimestamp(then - 0.0001, UTC).isoformat()
        for key in TREE:
            self._session.put(key, b"second\n")

    def start_upload(self, key: str) -> None:
        upload = self._client._create_multipart_upload(self._bucket, key, {})
        self._client._upload_part(self._bucket, key, b"part", None, upload, 1)

    def touch(self, name: str) -> None:
        (self._session.folder / name).touch()

    def path(self, name: str) -> str:
        return str(self._session.folder / name)

    def text(self, name: str) -> str:
        return (self._session.folder / name).read_text()

    def tags(self, **values: str) -> Tags:
        tags = Tags()
        tags.update(values)
        return tags

    def replication_rule(self, name: str, priority: int) -> Rule:
        destination = Destination(f"arn:aws:s3:::{self._bucket}-2")
        return Rule(
            status="Enabled", rule_id=name, priority=priority, rule_filter=Filter(prefix=name), destination=destination
        )

    def printed(self, field: str) -> Any:
        """Return a field of the last command's output."""
        return self._session.last_output[0][field]

    def request(self, method: str, url: str, **options: Any) -> Any:
        """Send a request without credentials to a URL of the server or to a key, and return the response or status."""
        base = self._session.store.url
        response = self._session.http.request(
            method, url if url.startswith(base) else f"{base}/{self._bucket}/{url}", **options
        )
        self._session.http.clear()
        return response if response.status == 200 else response.status

    def signed_get(self, path: str) -> str:
        store = self._session.store
        return App(store.url, store.region, store.access_key, store.secret_key).raw("GET", path).body.decode()

    def post_policy(self, key: str) -> PostPolicy:
        policy = PostPolicy(self._bucket, EXPIRY)
        policy.add_equals_condition("key", key)
        policy.add_content_length_range_condition(1, 10)
        return policy

    def post(self, fields: dict[str, str]) -> Any:
        return self.request("POST", "", fields={**fields, "file": ("name", b"posted")})

    def post_shared_form(self) -> Any:
        """Do what the curl command from `mc share upload` does."""
        words = shlex.split(self.printed("share").replace("<NAME>", "name"))
        return self.post(dict(word.split("=", 1) for word in words[3:-2:2]))

    def rows(self, reader: Any) -> bytes:
        with reader:
            return b"".join(reader.stream())

    def first_event(self, events: Any) -> Any:
        def has_arrived() -> bool:
            self._session.write_watched_keys()
            return event.done()

        with ThreadPoolExecutor(1) as pool, events:
            event = pool.submit(next, events)
            wait_until(has_arrived, "an event", pause_seconds=0.1)
        return event.result()

    def assume_role(self, user: str, **options: Any) -> Provider:
        return AssumeRoleProvider(
            sts_endpoint=self._session.store.url,
            access_key=user,
            secret_key=SECRET,
            http_client=self._session.http,
            **options,
        )

    def expect_access(self, caller: str | Provider, expected: str, secret: str = SECRET) -> None:
        """Assert which of the operations put, get and list the caller may perform."""
        provider = StaticProvider(caller, secret) if isinstance(caller, str) else caller
        client = self._session.client_of(provider, self._session.store.region)
        operations: dict[str, Callable[[], Any]] = {
            "put": lambda: client.put_object(self._bucket, "new", io.BytesIO(b"a"), 1),
            "get": lambda: client.get_object(self._bucket, "a.txt").data,
            "list": lambda: list(client.list_objects(self._bucket)),
        }
        allowed = []
        for name, operation in operations.items():
            try:
                operation()
                allowed.append(name)
            except S3Error as error:
                assert error.response.status == 403
                self._session.http.clear()  # MinIO closes the connection after it refuses an upload.
        assert " ".join(allowed) == expected, f"{caller} may {allowed} at {self._session.store.url}"
