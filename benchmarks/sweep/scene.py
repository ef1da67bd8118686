"""Defines a case of the sweep, and what it uses to prepare data and requests on one server."""

from __future__ import annotations

import base64
import hashlib
import io
import itertools
import random
from collections.abc import Callable, Generator, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, replace
from functools import cache, cached_property
from typing import Any, Final

import boto3
from botocore import xform_name
from botocore.awsrequest import AWSPreparedRequest, AWSRequest
from botocore.config import Config

from benchmarks.bench.signing import Signer
from benchmarks.bench.target import Payload
from benchmarks.sweep.client import Request
from benchmarks.sweep.http_requests import HttpRequest
from benchmarks.sweep.servers import Server

BATCH: Final = 32
"""The most requests that are prepared before any of them is sent."""
SIZES: Final = {"1KiB": 1 << 10, "16MiB": 16 << 20}
LISTED_KEYS: Final = 1000
Requests = Iterator[Request]


@dataclass(frozen=True, slots=True)
class Case:
    name: str
    """`API:Operation`, and after a space what distinguishes the case from others of the operation."""
    requests: Callable[[Scene], Requests]
    """Yields requests without end. What it does before it yields one is not timed."""
    slow: bool = False
    """Whether one request for each client is enough for a batch."""
    compared: bool = True
    """False if no peer has the feature. A peer could take the request for another one, and answer it with success."""
    concurrent: bool = True
    """Whether several clients make sense. Sixteen commands at once would only time the start of their processes."""

    @property
    def operation(self) -> str:
        return self.name.partition(" ")[0]


@cache
def content(size: int) -> bytes:
    return random.Random(size).randbytes(size)


class _Prepared(Exception):
    """Carries a signed request out of botocore, instead of sending it."""


def _intercept(request: AWSPreparedRequest, **_: Any) -> None:
    raise _Prepared(request)


def _add_md5(request: AWSRequest, **_: Any) -> None:
    """MinIO requires Content-MD5 for some documents, for which botocore now sends a CRC."""
    if isinstance(request.data, bytes) and request.data and "Content-MD5" not in request.headers:
        request.headers["Content-MD5"] = base64.b64encode(hashlib.md5(request.data).digest()).decode()


class Scene:
    """One server with the data that its cases share. `cleanup` runs after each case."""

    def __init__(self, server: Server) -> None:
        self.server = server
        self.cleanup = ExitStack()
        self._numbers = itertools.count()
        self._clients: dict[tuple[str, str, bool], Any] = {}
        self._shared: dict[Callable[..., Any], Any] = {}

    def name(self) -> str:
        """Return a name that nothing on the server has."""
        return f"sweep-{next(self._numbers):06}"

    def names(self) -> Generator[str]:
        while True:
            yield self.name()

    def shared[T](self, make: Callable[[Scene], T]) -> T:
        """Return the result of `make`, which runs once for the server."""
        if make not in self._shared:
            self._shared[make] = make(self)
        found: T = self._shared[make]
        return found

    def call(self, operation: str, signer: Signer | None = None, /, **parameters: Any) -> Any:
        """Run an operation such as `s3:PutObject` with boto3."""
        service, _, name = operation.partition(":")
        return getattr(self._client(service, signer, sends=True), xform_name(name))(**parameters)

    def request(self, operation: str, signer: Signer | None = None, /, **parameters: Any) -> HttpRequest:
        """Return the request that `call` would send."""
        service, _, name = operation.partition(":")
        try:
            getattr(self._client(service, signer, sends=False), xform_name(name))(**parameters)
        except _Prepared as prepared:
            (signed,) = prepared.args
        body = signed.body.getvalue() if isinstance(signed.body, io.BytesIO) else signed.body or b""
        headers = {name: _text(value) for name, value in signed.headers.items() if name != "Expect"}
        path = signed.url.removeprefix(self.server.url)
        return HttpRequest.of(self.server.target, signed.method, path, headers, _text_bytes(body))

    def parameters_of(self, operation: str) -> set[str]:
        service, _, name = operation.partition(":")
        shape = self._client(service, None, sends=True).meta.service_model.operation_model(name).input_shape
        return set(shape.members) if shape else set()

    def raw_call(
        self, method: str, path: str, query: dict[str, str], body: bytes = b"", signer: Signer | None = None
    ) -> bytes:
        """Send a signed request that boto3 does not know. `path` is `BUCKET` or `BUCKET/KEY`."""
        bucket, _, key = path.partition("/")
        target = replace(self.server.target, bucket=bucket, signer=signer or self.server.target.signer)
        return target.require(method, key, query=query, body=Payload.of(body))[1]

    def raw_request(
        self, method: str, path: str, query: dict[str, str], body: bytes = b"", headers: Mapping[str, str] | None = None
    ) -> HttpRequest:
        """Return the request that `raw_call` would send."""
        bucket, _, key = path.partition("/")
        target, sha256 = replace(self.server.target, bucket=bucket), Payload.of(body).sha256
        head = target.head(method, key, query=query, body_bytes=len(body), body_sha256=sha256, headers=headers)
        return HttpRequest(target, head, body)

    def new_bucket(self, **parameters: Any) -> str:
        self.call("s3:CreateBucket", Bucket=(name := self.name()), **parameters)
        return name

    def empty_buckets(self, count: int, **parameters: Any) -> list[str]:
        """Create buckets that are deleted after the case."""
        names = []
        for _ in range(count):
            names.append(self.new_bucket(**parameters))
            self.cleanup.callback(self.call, "s3:DeleteBucket", Bucket=names[-1])
        return names

    @cached_property
    def bucket(self) -> str:
        """A bucket with an object for each of `SIZES`, which has the size's name as its key."""
        name = self.new_bucket()
        for key, size in SIZES.items():
            self.raw_call("PUT", f"{name}/{key}", {}, content(size))
        return name

    @cached_property
    def listed_bucket(self) -> str:
        """A bucket with `LISTED_KEYS` objects, from `000/0` to `099/9`."""
        name = self.new_bucket()
        paths = [f"{name}/{number // 10:03}/{number % 10}" for number in range(LISTED_KEYS)]
        self.put_all(paths)
        return name

    def put_all(self, paths: list[str]) -> None:
        """Store 1 KiB at each `BUCKET/KEY`."""
        with ThreadPoolExecutor(8) as threads:
            list(threads.map(lambda path: self.raw_call("PUT", path, {}, content(1 << 10)), paths))

    def new_object(self, bucket: str = "", **parameters: Any) -> dict[str, str]:
        """Store 1 KiB under a new key, and return the parameters that name it."""
        where = {"Bucket": bucket or self.bucket, "Key": self.name()}
        self.call("s3:PutObject", **where, Body=content(1 << 10), **parameters)
        return where

    def _client(self, service: str, signer: Signer | None, *, sends: bool) -> Any:
        signer = signer or self.server.target.signer
        if (key := (service, signer.access_key, sends)) not in self._clients:
            config = Config(
                retries={"total_max_attempts": 1},
                request_checksum_calculation="when_required",
                response_checksum_validation="when_required",
                signature_version="s3v4" if service == "s3" else "v4",
                s3={"addressing_style": "path"},
                proxies={},
            )
            client = self._clients[key] = boto3.client(
                service,
                endpoint_url=self.server.url,
                region_name=signer.region,
                aws_access_key_id=signer.access_key,
                aws_secret_access_key=signer.secret_key,
                verify=str(self.server.authority) if self.server.authority else None,
                config=config,
            )
            client.meta.events.register("before-sign.s3", _add_md5)
            if not sends:
                client.meta.events.register("before-send", _intercept)
                client.meta.events.register_first(f"needs-retry.{service}", _pass_on)
        return self._clients[key]


def _pass_on(caught_exception: Exception, **_: Any) -> None:
    raise caught_exception


def _text(value: str | bytes) -> str:
    return value.decode() if isinstance(value, bytes) else value


def _text_bytes(value: str | bytes) -> bytes:
    return value.encode() if isinstance(value, str) else value
