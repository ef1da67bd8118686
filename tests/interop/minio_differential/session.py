"""The state of one script on one server: its clients, its bucket and its working directory."""

from __future__ import annotations

import hashlib
import io
import shlex
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from pathlib import Path
from string import Template
from typing import Any

import urllib3
from minio import Minio, MinioAdmin
from minio.credentials import Provider, StaticProvider
from minio.deleteobjects import DeleteObject
from minio.error import S3Error
from minio.sse import SseCustomerKey

from tests.interop.minio_differential.files import write_files
from tests.interop.minio_differential.mc import Mc, parse_output
from tests.support.programs.other_stores import OtherStore
from tests.support.waiting import PATIENCE_SECONDS, wait_until

SECRET = "8 chars!"
CUSTOMER_KEY = b"k" * 32
EXPIRY = (datetime.now(UTC) + timedelta(days=30)).replace(microsecond=0)


class Session:
    def __init__(self, store: OtherStore, authority: Path, home: Path, bucket: str) -> None:
        self.store, self.bucket, self.folder = store, bucket, home / "files"
        scheme, host = store.url.split("://")
        self.http = urllib3.PoolManager(ca_certs=str(authority), retries=False, timeout=PATIENCE_SECONDS, maxsize=8)
        self._options: dict[str, Any] = {"endpoint": host, "secure": scheme == "https", "http_client": self.http}
        self.client = self.client_of(StaticProvider(store.access_key, store.secret_key))
        write_files(self.folder, bucket)
        variables = {
            "MC_HOST_s": f"{scheme}://{store.access_key}:{store.secret_key}@{host}",
            "SSL_CERT_FILE": str(authority),
            "SSL_CERT_DIR": str(home),
        }
        self._mc = Mc(home, self.folder, variables)
        self.variables = {
            "B": f"s/{bucket}",
            "URL": store.url,
            "HOST": host,
            "ROOT": store.access_key,
            "PASSWORD": store.secret_key,
            "SECRET": SECRET,
            "KEY": CUSTOMER_KEY.hex(),
            "EXPIRY": f"{EXPIRY:%Y-%m-%dT%H:%M:%SZ}",
        }
        self.aliases = {store.url: "URL", host: "HOST", str(home): "HOME"}
        """The stable names of strings that are specific to this server, such as version IDs."""
        self.last_output: list[Any] = []
        self._contents: dict[Any, Any] = {}
        self._state = self._files()

    def close(self) -> None:
        """Delete all buckets, because some steps of other scripts concern the whole server."""
        wait_until(self._delete_buckets, "the buckets are deleted")
        self.http.clear()

    def _delete_buckets(self) -> bool:
        for bucket in self.client.list_buckets():
            items = self.client.list_objects(bucket.name, recursive=True, include_version=True)
            versions = [DeleteObject(item.object_name, item.version_id) for item in items]
            assert not list(self.client.remove_objects(bucket.name, versions, bypass_governance_mode=True))
            with suppress(S3Error):  # A copy that a killed `mc mirror` requested may have arrived since.
                self.client.remove_bucket(bucket.name)
        return not self.client.list_buckets()

    def client_of(self, credentials: Provider, region: str | None = None) -> Minio:
        return Minio(credentials=credentials, region=region, **self._options)

    def admin_of(self, access_key: str, secret_key: str = SECRET) -> MinioAdmin:
        return MinioAdmin(credentials=StaticProvider(access_key, secret_key), **self._options)

    def put(self, key: str, content: bytes = b"x", **options: Any) -> Any:
        return self.client.put_object(self.bucket, key, io.BytesIO(content), len(content), **options)

    def write_watched_keys(self) -> None:
        for key in ("out/a.txt", "in/a.bin", "in/a b.txt"):
            self.put(key)

    def run_command(self, line: str) -> tuple[int, list[Any]]:
        line, _, source = line.partition(" < ")
        words = [Template(word).substitute(self.variables) for word in shlex.split(line)[1:]]
        words = words if "--no-color" in words else ["--json", *words]
        if words[-1] == "&":
            status, text = 0, self._mc.follow(words[:-1], self.write_watched_keys)
        else:
            status, text = self._mc.run(words, (self.folder / source).read_bytes() if source else b"")
        self.last_output = parse_output(text)
        return status, self.last_output

    def effects(self, *, reread: bool) -> dict[str, Any]:
        """Return the buckets, versions and files that have changed. `reread` also finds new tags and locks."""
        if reread:
            self._contents.clear()
        before, after = self._state, self._files()
        for bucket in self.client.list_buckets():
            after |= {bucket.name: "bucket", **self._versions(bucket.name)}
        self._state = after
        return {name: after.get(name, "removed") for name in before | after if before.get(name) != after.get(name)}

    def _files(self) -> dict[str, Any]:
        return {
            f"./{path.relative_to(self.folder)}": hashlib.sha256(path.read_bytes()).hexdigest()
            for path in self.folder.rglob("*")
            if path.is_file() and path.name != "big"
        }

    def _versions(self, bucket: str) -> dict[str, Any]:
        found = {}
        for item in reversed(list(self.client.list_objects(bucket, recursive=True, include_version=True))):
            name = f"{bucket}/{item.object_name}"
            if item.version_id != "null":
                number = sum(alias.startswith(f"{name}@") for alias in self.aliases.values()) + 1
                name = self.aliases.setdefault(item.version_id, f"{name}@{number}")
            identity = (name, item.etag, item.last_modified)
            if identity not in self._contents:
                self._contents[identity] = {"marker": True} if item.is_delete_marker else self._read(item)
            found[name], found[f"{name} is latest"] = self._contents[identity], item.is_latest
        return found

    def _read(self, item: Any) -> dict[str, Any]:
        version = {"version_id": None if item.version_id == "null" else item.version_id}
        key = SseCustomerKey(CUSTOMER_KEY) if item.object_name.startswith("sse-c/") else None
        headers = {"x-amz-checksum-mode": "ENABLED"}
        response = self.client.get_object(
            item.bucket_name, item.object_name, request_headers=headers, ssec=key, **version
        )
        found = {"sha256": hashlib.sha256(response.data).hexdigest(), "headers": object_headers(response.headers)}
        if "x-amz-tagging-count" in response.headers:
            found["tags"] = self.client.get_object_tags(item.bucket_name, item.object_name, **version)
        return found


def object_headers(headers: urllib3.HTTPHeaderDict) -> dict[str, str]:
    """Return the headers that describe the object, without those that describe the response."""
    if headers.get("content-type") == "application/xml":  # The result of a copy or multipart upload is in the body.
        return {}
    return {
        name: value
        for name, value in ((name.lower(), value) for name, value in headers.items())
        if name.startswith(("x-amz-", "content-", "cache-", "etag", "expires"))
        and name not in ("x-amz-id-2", "x-amz-request-id", "x-amz-bucket-region")
    }
