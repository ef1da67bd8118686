"""Sends signed requests to one endpoint over persistent per-thread connections, with redirects and retries.

It writes each request's head itself, and reads the response with `HTTPResponse.begin`, which Python does not document.
"""

from __future__ import annotations

import hashlib
import http.client
import math
import re
import select
import socket
import ssl
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from datetime import UTC, datetime
from typing import Final, NamedTuple
from urllib.parse import urlsplit

from anvil.s3.endpoints import Endpoint
from anvil.s3.errors import CommandFailed, FatalError, FatalResponseError, NotFoundError, S3ResponseError
from anvil.s3.protocol import build_request, is_error_document, is_truncated_document, read_error
from anvil.s3.request_signing import UNSIGNED_PAYLOAD, encoded_path, encoded_query, presigned_query
from anvil.s3.routes import SOCKET_TIMEOUT_SECONDS, BucketRoute, BucketRouter
from anvil.s3.transcoding import ACCEPT_GZIP, may_be_compressed_in_transit, may_be_unpacked, reads_object
from anvil.s3.wire import request_head

Body = bytes | Callable[[], Iterable[bytes]]
"""A request body, or a function that produces the body again for each attempt."""

_COALESCE_BODY_BYTES: Final = 32 << 10
"""The maximum size of a body that is sent in the same write as the headers, so that the server wakes only once."""
_MAX_DOCUMENT_BYTES: Final = 64 << 20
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
_WRONG_URL_ERRORS: Final = (ConnectionRefusedError, socket.gaierror, ssl.SSLError)
_REGION: Final = re.compile(r"[A-Za-z0-9_-]{1,63}")


class BufferedResponse(NamedTuple):
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    def header(self, name: str) -> str:
        return self.headers.get(name, "")


class _PreparedRequest(NamedTuple):
    method: str
    route: BucketRoute
    path: str
    query: str
    headers: Mapping[str, str]
    body: Body
    length: int
    reads_object: bool
    accepts_gzip: bool = False


class _RetryState:
    def __init__(self) -> None:
        self.attempt = 1
        self.failing_since = math.inf


class _ThreadState(threading.local):
    def __init__(self) -> None:
        self.opened: http.client.HTTPConnection | None = None
        self.host = ""
        """The host that `opened` is connected to."""
        self.reply: http.client.HTTPResponse | None = None
        self.asked: tuple[_PreparedRequest, http.client.HTTPConnection] | None = None
        """A request that was sent ahead, and the connection that has its reply."""
        self.idle: dict[str, list[http.client.HTTPConnection]] = {}


class S3Connection:
    """A thread-safe HTTP client for an S3 endpoint. It signs with the endpoint's credential and looks for no other."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        self.outage_seconds = 0.0
        """The time for which transient failures are retried without regard to the number of attempts."""
        self._failing_since: float | None = None
        """The time of the first failure since the last successful request of any thread."""
        self._has_connected = False
        address = urlsplit(endpoint.url)
        self.host = address.netloc
        self.base = address.path.rstrip("/")
        self._router = BucketRouter(endpoint)
        self._thread = _ThreadState()
        self._connections: set[http.client.HTTPConnection] = set()

    def request(
        self,
        method: str,
        path: str,
        query: Mapping[str, str] | None = None,
        *,
        headers: Mapping[str, str] | None = None,
        body: Body = b"",
        size: int | None = None,
        receive: Callable[[http.client.HTTPResponse], None] | None = None,
        returns_document: bool = False,
    ) -> BufferedResponse:
        """Send a request for `path`, which is `/bucket/key` without encoding. Raises `S3ResponseError` and
        `CommandFailed`.

        `size` is the length of a body that is a function. `receive` consumes the body of a successful reply, and must
        start over when it is called again. With `returns_document`, a truncated body is a reason to retry.
        """
        retries, is_redirected = _RetryState(), False
        while True:
            call = self._prepare(method, path, (query or {}).items(), headers or {}, body=body, size=size)
            try:
                response = self._attempt(call, receive, returns_document=returns_document)
                is_cut = returns_document and is_truncated_document(response.body)
                if not is_cut:
                    self._failing_since = None
                if not is_cut or (delay := self._retry_delay(http.client.IncompleteRead(b""), retries)) is None:
                    return response
            except (OSError, http.client.HTTPException) as error:
                self.close()
                is_untrusted = isinstance(error, ssl.SSLCertVerificationError)
                if is_untrusted or (delay := self._retry_delay(error, retries)) is None:
                    raise self._unreachable(call.route, error) from error
            except S3ResponseError as error:
                if not is_redirected and self._follows_redirect(path, call.route, error):
                    is_redirected = True
                    continue
                if error.http_status == 404 or (delay := self._retry_delay(error, retries)) is None:
                    raise
            except BaseException:  # `body` or `receive` failed in the middle of the exchange.
                self.close()
                raise
            time.sleep(delay)
            retries.attempt += 1

    def prefetch(self, path: str, headers: Mapping[str, str]) -> AbstractContextManager[None]:
        """Send a GET on a connection of its own. Inside the returned context, an identical `request` by this thread
        takes
        that reply. If sending fails here, `request` sends the request again."""
        call = self._prepare("GET", path, (), headers)
        connection = self._idle_or_new(call.route)
        try:
            self._write(connection, call)
        except OSError, http.client.HTTPException, CommandFailed:
            connection.close()
        return self._use_prefetched(call, connection)

    @contextmanager
    def stream(
        self, path: str, query: Iterable[tuple[str, str]], headers: Mapping[str, str]
    ) -> Iterator[http.client.HTTPResponse]:
        """Send one GET without retries, and yield its unread reply, whatever the status."""
        try:
            yield self._send(self._prepare("GET", path, query, headers))[0]
        finally:
            self.close()

    def presigned_url(self, method: str, path: str, expires_seconds: int) -> str | None:
        """Return a URL that needs no other credential, or None if the endpoint has no credential to sign it."""
        if (credential := self.endpoint.current_credential()) is None:
            return None
        call = self._prepare(method, path, (), {})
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
        state = self._thread
        if state.reply is not None:
            state.reply.close()
        if state.opened is not None:
            self._discard(state.opened)
        state.reply = state.opened = None

    def close_all(self) -> None:
        """Close the connections of all threads. No request may be in progress."""
        self.close()
        for each in list(self._connections):
            self._discard(each)

    def _discard(self, connection: http.client.HTTPConnection) -> None:
        connection.close()
        self._connections.discard(connection)

    @contextmanager
    def _use_prefetched(self, call: _PreparedRequest, connection: http.client.HTTPConnection) -> Iterator[None]:
        state = self._thread
        if connection.sock is not None:
            poller = select.poll()
            poller.register(connection.sock, select.POLLIN)
            if poller.poll(SOCKET_TIMEOUT_SECONDS * 1000):
                state.asked = (call, connection)
        try:
            yield
        finally:
            state.asked = None
            if state.opened is not connection:
                self._discard(connection)

    def _prepare(
        self,
        method: str,
        path: str,
        query: Iterable[tuple[str, str]],
        headers: Mapping[str, str],
        *,
        body: Body = b"",
        size: int | None = None,
    ) -> _PreparedRequest:
        bucket, slash, key = path[1:].partition("/")
        route = self._router.route(bucket)
        payload = _EMPTY_SHA256 if body == b"" else UNSIGNED_PAYLOAD
        lines = {"x-amz-content-sha256": payload, **headers, "host": route.host}
        length = len(body) if isinstance(body, bytes) else size or 0
        encoded = encoded_path(route.base + slash + key if bucket else route.base + "/") or "/"
        pairs = list(query)
        is_read = reads_object(method, path, (name for name, _ in pairs))
        return _PreparedRequest(
            method, route, encoded, encoded_query(pairs) if pairs else "", lines, body, length, is_read
        )

    def _retry_delay(self, error: Exception, retries: _RetryState) -> float | None:
        from anvil.s3.retries import retry_delay  # noqa: PLC0415 - loads botocore

        max_attempts, now = self._router.settings.max_attempts(), time.monotonic()
        if retry_delay(error, 1, 2) is None:
            self._failing_since = None  # A permanent error is an answer.
            return None
        since = self._failing_since = self._failing_since or now
        retries.failing_since = min(retries.failing_since, since)
        # An endpoint that has never accepted a connection is more likely a wrong URL than an outage.
        is_wrong_url = not self._has_connected and isinstance(error, _WRONG_URL_ERRORS)
        if now - retries.failing_since < self.outage_seconds and not is_wrong_url:
            max_attempts = retries.attempt + 1
        return retry_delay(error, retries.attempt, max_attempts)

    def _follows_redirect(self, path: str, route: BucketRoute, error: S3ResponseError) -> bool:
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
            self.request("GET", f"/{bucket}", {"list-type": "2", "max-keys": "1"})
        except S3ResponseError as error:
            if error.region:
                return error.region
        return self._router.route(bucket).region

    def _unreachable(self, route: BucketRoute, error: Exception) -> FatalError:
        url = f"{route.scheme}://{route.host}"
        if isinstance(error, ssl.SSLCertVerificationError):
            advice = "if a private authority issued it, name that authority's certificate in AWS_CA_BUNDLE"
            return FatalError(f"the certificate of {url} is not trusted ({error.verify_message}): {advice}")
        if isinstance(error, ssl.SSLError) and error.reason == "WRONG_VERSION_NUMBER" and not route.proxy:
            return FatalError(f"{url} does not answer with TLS: turn TLS on there, or use http://{route.host}")
        through = f" through the proxy {route.proxy.address.hostname}" if route.proxy else ""
        if isinstance(error, http.client.IncompleteRead):
            advice = "the connection was lost, or the store cannot read the rest; check the store's log"
            return FatalError(f"the response from {url}{through} ended early: {advice}")
        return FatalError(f"{url} does not answer{through}: {str(error) or type(error).__name__}")

    def _connection_for(self, route: BucketRoute) -> http.client.HTTPConnection:
        state = self._thread
        if state.reply is not None and not state.reply.isclosed():
            self.close()  # The rest of that response would be mistaken for the next one.
        if state.opened is not None and state.host != route.host:
            state.idle.setdefault(state.host, []).append(state.opened)
            state.opened = None
        if state.opened is None:
            state.opened, state.host = self._idle_or_new(route), route.host
        return state.opened

    def _idle_or_new(self, route: BucketRoute) -> http.client.HTTPConnection:
        if idle := self._thread.idle.get(route.host):
            return idle.pop()
        connection = self._router.connect(route)
        self._connections.add(connection)
        return connection

    def _attempt(
        self,
        call: _PreparedRequest,
        receive: Callable[[http.client.HTTPResponse], None] | None,
        *,
        returns_document: bool,
    ) -> BufferedResponse:
        reply, fully_sent = self._send(call)
        self._has_connected = True
        if call.reads_object and reply.status < 300 and may_be_unpacked(reply.headers):
            reply = self._request_stored_bytes(call)
        if reply.status >= 300:
            refused = self._add_key_source(read_error_response(reply))
            if not fully_sent:
                self.close()
            raise refused
        if receive is not None:
            receive(reply)
        document = reply.read(_MAX_DOCUMENT_BYTES)
        if reply.length and len(document) < _MAX_DOCUMENT_BYTES:
            raise http.client.IncompleteRead(document, reply.length)
        if (returns_document or call.method != "GET") and is_error_document(document):
            raise _parse_error(reply, document)
        return BufferedResponse(reply.status, reply.headers, document)

    def _request_stored_bytes(self, call: _PreparedRequest) -> http.client.HTTPResponse:
        """Repeat a read whose reply may have been unpacked, and return a reply with the object as it is stored."""
        self.close()
        reply, _ = self._send(call._replace(accepts_gzip=True))
        if may_be_compressed_in_transit(reply.headers):
            self.close()
            reply, _ = self._send(call)
        return reply

    def _add_key_source(self, refused: S3ResponseError) -> S3ResponseError:
        """Name the access key and its origin if the key may be the cause. The reply to HEAD has no error code."""
        credential, source = self.endpoint.credential, self.endpoint.key_source
        if credential and source and (refused.code in _CREDENTIAL_CODES or refused.code.startswith(("401 ", "403 "))):
            refused.args = (f"{refused} (asked {self.endpoint.url} with the key {credential.access_key} of {source})",)
        return refused

    def _send(self, call: _PreparedRequest) -> tuple[http.client.HTTPResponse, bool]:
        """Return the reply with its body unread, and whether the whole request was sent before it came."""
        state, connection = self._thread, self._connection_for(call.route)
        if state.asked is not None and state.asked[0] == call:
            state.idle.setdefault(state.host, []).append(connection)
            state.opened = connection = state.asked[1]
            state.asked, fully_sent = None, True
        else:
            fully_sent = self._write(connection, call)
        state.reply = reply = http.client.HTTPResponse(connection.sock, method=call.method)
        reply.begin()
        if reply.will_close:
            connection.close()  # The socket stays open until the response is read. The next request opens another.
        return reply, fully_sent

    def _write(self, connection: http.client.HTTPConnection, call: _PreparedRequest) -> bool:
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
        if call.accepts_gzip:
            headers = {**headers, **ACCEPT_GZIP}
        if route.proxy and not route.is_secure:
            target, headers = f"http://{route.host}{target}", {**headers, **route.proxy.headers}
        head = request_head(method, target, headers)
        blocks = (call.body,) if isinstance(call.body, bytes) else call.body()
        if isinstance(call.body, bytes) and call.length <= _COALESCE_BODY_BYTES:
            head, blocks = head + call.body, ()
        connection.send(head)
        try:
            for block in blocks:
                connection.send(block)
        except BrokenPipeError, ConnectionResetError, ssl.SSLEOFError:
            return False  # A store may reject a request without reading its body.
        return True


def read_error_response(reply: http.client.HTTPResponse) -> S3ResponseError:
    """Read an error reply. The result has S3's code and message, and names the argument that was wrong."""
    return _parse_error(reply, reply.read(_MAX_DOCUMENT_BYTES))


def _parse_error(reply: http.client.HTTPResponse, body: bytes) -> S3ResponseError:
    status, code, message, region, argument = read_error(reply.status, body)
    region = reply.headers.get("x-amz-bucket-region") or region
    if argument:
        message = f"{argument}: {message}"
    if code in _FATAL_CODES:
        advice = _FATAL_CODES[code]
        return FatalResponseError(status, code, f"{message.rstrip('.')}.{advice}" if advice else message)
    if region and status < 400:
        message += f" The bucket is in the region {region!r}."
    elif not code and reply.headers.get_content_type() == "text/html" and status in (302, 404):
        message = "This is a web page, not an S3 response. Check that the URL has the S3 port and not the console's."
    kind = NotFoundError if status == 404 else S3ResponseError
    return kind(status, code or f"{status} {reply.reason}", message.strip(), region)
