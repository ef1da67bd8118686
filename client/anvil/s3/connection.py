"""Sends signed requests to one endpoint over persistent per-thread connections, with redirects and retries."""

from __future__ import annotations

import hashlib
import http.client
import re
import select
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from urllib.parse import urlsplit

from anvil.s3.endpoints import Endpoint
from anvil.s3.errors import CommandFailed, Hopeless, NotThere, Refused, RefusedAlways
from anvil.s3.protocol import build_request, is_error_document, read_error
from anvil.s3.request_signing import UNSIGNED_PAYLOAD, encoded_path, encoded_query, presigned_query
from anvil.s3.routes import SILENCE_SECONDS, Route, Router
from anvil.s3.wire import request_head

Body = bytes | Callable[[], Iterable[bytes]]
"""A request body, or a function that produces the body again for each attempt."""

_WITH_HEAD_BYTES: Final = 32 << 10
"""The maximum size of a body that is sent in the same write as the headers, so that the server wakes only once."""
_LARGEST_DOCUMENT_BYTES: Final = 64 << 20
_EMPTY_SHA256: Final = hashlib.sha256().hexdigest()
_FATAL_CODES: Final = {
    "InvalidAccessKeyId": "",
    "NoSuchBucket": " `anvil ls` lists the buckets, and `anvil mb` makes one.",
    "RequestTimeTooSkewed": " Set this machine's clock.",
    "SignatureDoesNotMatch": "",
}
"""Error codes that every other request would get too, with advice."""
_CREDENTIAL_CODES: Final = frozenset(("ExpiredToken", "InvalidAccessKeyId", "InvalidToken", "SignatureDoesNotMatch"))
_REDIRECT_STATUSES: Final = frozenset((301, 302, 307, 400))
_REGION: Final = re.compile(r"[A-Za-z0-9_-]{1,63}")


@dataclass(frozen=True, slots=True)
class Reply:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def header(self, name: str) -> str:
        return self.headers.get(name, "")


@dataclass(frozen=True, slots=True)
class _Call:
    method: str
    route: Route
    path: str
    query: str
    headers: Mapping[str, str]
    body: Body
    length: int


class _ThreadState(threading.local):
    def __init__(self) -> None:
        self.opened: http.client.HTTPConnection | None = None
        self.host = ""
        """The host that `opened` is connected to."""
        self.reply: http.client.HTTPResponse | None = None
        self.asked: tuple[_Call, http.client.HTTPConnection] | None = None
        """A request that was sent ahead, and the connection that has its reply."""
        self.idle: dict[str, list[http.client.HTTPConnection]] = {}


class Connection:
    """A thread-safe HTTP client for an S3 endpoint. It signs with the endpoint's credential and looks for no other."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        address = urlsplit(endpoint.url)
        self.host = address.netloc
        self.base = address.path.rstrip("/")
        self._router = Router(endpoint)
        self._thread = _ThreadState()
        self._all: set[http.client.HTTPConnection] = set()

    def ask(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        body: Body = b"",
        size: int | None = None,
        receive: Callable[[http.client.HTTPResponse], None] | None = None,
    ) -> Reply:
        """Send a request for `path`, which is `/bucket/key` without encoding. Raises `Refused` and `CommandFailed`.

        `size` is the length of a body that is a function. `receive` consumes the body of a successful reply, and must
        start over when it is called again.
        """
        attempt, is_redirected = 1, False
        while True:
            call = self._call(method, path, (query or {}).items(), headers or {}, body=body, size=size)
            try:
                return self._once(call, receive)
            except (OSError, http.client.HTTPException) as error:
                self.close()
                is_untrusted = isinstance(error, ssl.SSLCertVerificationError)
                if is_untrusted or (delay := self._retry_delay(error, attempt)) is None:
                    raise self._unreachable(call.route, error) from error
            except Refused as error:
                if not is_redirected and self._follows_redirect(path, call.route, error):
                    is_redirected = True
                    continue
                if error.http_status == 404 or (delay := self._retry_delay(error, attempt)) is None:
                    raise
            except BaseException:  # `body` or `receive` failed in the middle of the exchange.
                self.close()
                raise
            time.sleep(delay)
            attempt += 1

    def ask_ahead(self, path: str, headers: Mapping[str, str]) -> AbstractContextManager[None]:
        """Send a GET on a connection of its own. Inside the returned context, an identical `ask` by this thread takes
        that reply. If sending fails here, `ask` sends the request again."""
        call = self._call("GET", path, (), headers)
        opened = self._idle_or_new(call.route)
        try:
            self._write(opened, call)
        except (OSError, http.client.HTTPException, CommandFailed):
            opened.close()
        return self._answered(call, opened)

    @contextmanager
    def stream(
        self, path: str, query: Iterable[tuple[str, str]], headers: Mapping[str, str]
    ) -> Iterator[http.client.HTTPResponse]:
        """Send one GET without retries, and yield its unread reply, whatever the status."""
        try:
            yield self._send(self._call("GET", path, query, headers))[0]
        finally:
            self.close()

    def presigned_url(self, method: str, path: str, expires_seconds: int) -> str | None:
        """Return a URL that needs no other credential, or None if the endpoint has no credential to sign it."""
        if (credential := self.endpoint.current_credential()) is None:
            return None
        call = self._call(method, path, (), {})
        route = call.route
        query = presigned_query(
            credential,
            route.region,
            method=method,
            path=call.path,
            headers={"host": route.host},
            expires_seconds=expires_seconds,
            now=datetime.now(UTC),
        )
        return f"{route.scheme}://{route.host}{call.path}?{query}"

    def close(self) -> None:
        """Close the connection that this thread is using."""
        own = self._thread
        if own.reply is not None:
            own.reply.close()
        if own.opened is not None:
            self._discard(own.opened)
        own.reply = own.opened = None

    def close_all(self) -> None:
        """Close the connections of all threads. No request may be in progress."""
        self.close()
        for each in list(self._all):
            self._discard(each)

    def _discard(self, opened: http.client.HTTPConnection) -> None:
        opened.close()
        self._all.discard(opened)

    @contextmanager
    def _answered(self, call: _Call, opened: http.client.HTTPConnection) -> Iterator[None]:
        own = self._thread
        if opened.sock is not None:
            arrival = select.poll()
            arrival.register(opened.sock, select.POLLIN)
            if arrival.poll(SILENCE_SECONDS * 1000):
                own.asked = (call, opened)
        try:
            yield
        finally:
            own.asked = None
            if own.opened is not opened:
                self._discard(opened)

    def _call(
        self,
        method: str,
        path: str,
        query: Iterable[tuple[str, str]],
        headers: Mapping[str, str],
        *,
        body: Body = b"",
        size: int | None = None,
    ) -> _Call:
        bucket, slash, key = path[1:].partition("/")
        route = self._router.route(bucket)
        payload = _EMPTY_SHA256 if body == b"" else UNSIGNED_PAYLOAD
        lines = {"x-amz-content-sha256": payload, **headers, "host": route.host}
        length = len(body) if isinstance(body, bytes) else size or 0
        encoded = encoded_path(route.base + slash + key if bucket else route.base + "/") or "/"
        return _Call(method, route, encoded, encoded_query(query) if query else "", lines, body, length)

    def _retry_delay(self, error: Exception, attempt: int) -> float | None:
        from anvil.s3.retries import retry_delay  # noqa: PLC0415 - loads botocore

        return retry_delay(error, attempt, self._router.settings.max_attempts())

    def _follows_redirect(self, path: str, route: Route, error: Refused) -> bool:
        """If the store says that the bucket is in another region, route the bucket there and return True."""
        bucket, slash, _ = path[1:].partition("/")
        region = error.region
        if error.http_status not in _REDIRECT_STATUSES:
            return False
        if not region and slash and error.code.startswith(f"{error.http_status} "):
            region = self._region_of(bucket)  # A failed HEAD of an object does not name the region.
        if not _REGION.fullmatch(region) or region == route.region:
            return False
        self._router.redirect(bucket, region)
        return True

    def _region_of(self, bucket: str) -> str:
        try:
            self.ask("GET", f"/{bucket}", {"list-type": "2", "max-keys": "1"})
        except Refused as error:
            if error.region:
                return error.region
        return self._router.route(bucket).region

    def _unreachable(self, route: Route, error: Exception) -> Hopeless:
        url = f"{route.scheme}://{route.host}"
        if isinstance(error, ssl.SSLCertVerificationError):
            advice = "if a private authority issued it, name that authority's certificate in AWS_CA_BUNDLE"
            return Hopeless(f"the certificate of {url} is not trusted ({error.verify_message}): {advice}")
        through = f" through the proxy {route.proxy.address.hostname}" if route.proxy else ""
        return Hopeless(f"{url} does not answer{through}: {str(error) or type(error).__name__}")

    def _opened(self, route: Route) -> http.client.HTTPConnection:
        own = self._thread
        if own.reply is not None and not own.reply.isclosed():
            self.close()  # The rest of that response would be mistaken for the next one.
        if own.opened is not None and own.host != route.host:
            own.idle.setdefault(own.host, []).append(own.opened)
            own.opened = None
        if own.opened is None:
            own.opened, own.host = self._idle_or_new(route), route.host
        return own.opened

    def _idle_or_new(self, route: Route) -> http.client.HTTPConnection:
        if idle := self._thread.idle.get(route.host):
            return idle.pop()
        opened = self._router.connect(route)
        self._all.add(opened)
        return opened

    def _once(self, call: _Call, receive: Callable[[http.client.HTTPResponse], None] | None) -> Reply:
        reply, is_whole = self._send(call)
        if reply.status >= 300:
            refused = self._with_source(refusal(reply))
            if not is_whole:
                self.close()
            raise refused
        if receive is not None:
            receive(reply)
        document = reply.read(_LARGEST_DOCUMENT_BYTES)
        if reply.length and len(document) < _LARGEST_DOCUMENT_BYTES:
            raise http.client.IncompleteRead(document, reply.length)
        if call.method != "GET" and is_error_document(document):
            raise _refusal(reply, document)
        return Reply(reply.status, reply.headers, document)

    def _with_source(self, refused: Refused) -> Refused:
        """Name the access key and its origin if the key may be the cause. The reply to HEAD has no error code."""
        credential, source = self.endpoint.credential, self.endpoint.key_source
        if credential and source and (refused.code in _CREDENTIAL_CODES or refused.code.startswith(("401 ", "403 "))):
            refused.args = (f"{refused} (asked {self.endpoint.url} with the key {credential.access_key} of {source})",)
        return refused

    def _send(self, call: _Call) -> tuple[http.client.HTTPResponse, bool]:
        """Return the reply with its body unread, and whether the whole request was sent before it came."""
        own, opened = self._thread, self._opened(call.route)
        if own.asked is not None and own.asked[0] == call:
            own.idle.setdefault(own.host, []).append(opened)
            own.opened = opened = own.asked[1]
            own.asked, is_whole = None, True
        else:
            is_whole = self._write(opened, call)
        own.reply = reply = http.client.HTTPResponse(opened.sock, method=call.method)
        reply.begin()
        if reply.will_close:
            opened.close()  # The socket stays open until the response is read. The next request opens another.
        return reply, is_whole

    def _write(self, opened: http.client.HTTPConnection, call: _Call) -> bool:
        """Send the request, and return whether the store took all of it."""
        method, route = call.method, call.route
        target, headers = build_request(
            self.endpoint.current_credential(),
            route.region,
            method=method,
            path=call.path,
            query=call.query,
            headers=call.headers,
            length=call.length,
        )
        if route.proxy and not route.is_secure:
            target, headers = f"http://{route.host}{target}", {**headers, **route.proxy.headers}
        head = request_head(method, target, headers)
        blocks = (call.body,) if isinstance(call.body, bytes) else call.body()
        if isinstance(call.body, bytes) and call.length <= _WITH_HEAD_BYTES:
            head, blocks = head + call.body, ()
        opened.send(head)
        try:
            for block in blocks:
                opened.send(block)
        except (BrokenPipeError, ConnectionResetError):  # A store may reject a request without reading its body.
            return False
        return True


def refusal(reply: http.client.HTTPResponse) -> Refused:
    """Read an error reply. The result has S3's code and message, and names the argument that was wrong."""
    return _refusal(reply, reply.read(_LARGEST_DOCUMENT_BYTES))


def _refusal(reply: http.client.HTTPResponse, body: bytes) -> Refused:
    status, code, message, region, argument = read_error(reply.status, body)
    region = reply.headers.get("x-amz-bucket-region") or region
    if argument:
        message = f"{argument}: {message}"
    if code in _FATAL_CODES:
        advice = _FATAL_CODES[code]
        return RefusedAlways(status, code, f"{message.rstrip('.')}.{advice}" if advice else message)
    if region and status < 400:
        message += f" The bucket is in the region {region!r}."
    kind = NotThere if status == 404 else Refused
    return kind(status, code or f"{status} {reply.reason}", message.strip(), region)
