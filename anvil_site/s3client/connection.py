"""Requests to one endpoint: signed, on connections that each thread keeps, repeated where that may help.

Must not know: buckets, keys, what documents mean.
"""

from __future__ import annotations

import hashlib
import http.client
import os
import random
import select
import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final
from urllib.parse import urlsplit

from anvil_site.s3client.endpoints import Endpoint
from anvil_site.s3client.failures import CommandFailed, Hopeless, NotThere, Refused, RefusedAlways
from anvil_site.s3client.wire import Answer, request_head
from dataplane.crypto.request_signing import UNSIGNED_PAYLOAD, encoded_path, encoded_query, signed_headers

Body = bytes | Callable[[], Iterable[bytes]]
"""What is sent; a function makes it anew for each attempt."""

BLOCK_BYTES: Final = 1 << 20
_WITH_HEAD_BYTES: Final = 32 << 10
"""A body of this size is sent in one piece with the headers, and wakes the store once."""
_ATTEMPTS: Final = 5
_FIRST_PAUSE_SECONDS: Final = 0.2
SILENCE_SECONDS: Final = 60.0
_AGAIN: Final = frozenset((429, 500, 502, 503, 504))
_LARGEST_DOCUMENT_BYTES: Final = 64 << 20
_OF_NOTHING: Final = hashlib.sha256().hexdigest()
_ALWAYS: Final = {
    "InvalidAccessKeyId": "",
    "NoSuchBucket": " `anvil mb` makes one.",
    "RequestTimeTooSkewed": " Set this machine's clock.",
    "SignatureDoesNotMatch": "",
}
"""Codes that no other request would be spared, and what to do."""
_OF_KEYS: Final = frozenset(("ExpiredToken", "InvalidAccessKeyId", "InvalidToken", "SignatureDoesNotMatch"))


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
    path: str
    query: str
    headers: Mapping[str, str]
    body: Body
    length: int


class _OfThread(threading.local):
    def __init__(self) -> None:
        self.opened: http.client.HTTPConnection | None = None
        self.reply: http.client.HTTPResponse | None = None
        self.asked: tuple[_Call, http.client.HTTPConnection] | None = None
        """A request that was sent ahead, and where its answer is."""
        self.spare: list[http.client.HTTPConnection] = []


class Connection:
    """May be used by many threads."""

    def __init__(self, endpoint: Endpoint) -> None:
        self.endpoint = endpoint
        address = urlsplit(endpoint.url)
        self.is_secure = address.scheme == "https"
        self.host = address.netloc
        self.base = address.path.rstrip("/")
        self._proxy = _proxy(address.scheme, self.host)
        self._of_thread = _OfThread()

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
        """`path` is `/bucket/key`, as people write it. `size`: of a body that is a function. `receive` takes the body
        of a good answer, and starts anew when it is called again. Raises `Refused` and `CommandFailed`."""
        call = self._call(method, path, (query or {}).items(), headers or {}, body=body, size=size)
        for attempt in range(1, _ATTEMPTS + 1):
            try:
                return self._once(call, receive)
            except (OSError, http.client.HTTPException) as error:
                self.close()
                if attempt == _ATTEMPTS:
                    reason = str(error) or type(error).__name__
                    raise Hopeless(f"{self.endpoint.url} does not answer: {reason}") from error
            except Refused as error:
                may_pass = error.http_status in _AGAIN or error.code == "RequestTimeout"
                if not may_pass or attempt == _ATTEMPTS:
                    raise
            except BaseException:  # of who gives the body or takes the answer, which is on its way yet
                self.close()
                raise
            time.sleep(_FIRST_PAUSE_SECONDS * 2 ** (attempt - 1) * random.uniform(0.5, 1))  # noqa: S311 - no secret
        raise AssertionError("the last attempt returns or raises")

    def ask_ahead(self, path: str, headers: Mapping[str, str]) -> AbstractContextManager[None]:
        """Sends a GET on a connection of its own. Within the result, this thread's `ask` of the same takes that answer.
        Nothing fails here: `ask` then begins anew."""
        call, spare = self._call("GET", path, (), headers), self._of_thread.spare
        opened = spare.pop() if spare else self._new()
        try:
            self._write(opened, call)
        except (OSError, http.client.HTTPException, CommandFailed):
            opened.close()
        return self._answered(call, opened)

    @contextmanager
    def _answered(self, call: _Call, opened: http.client.HTTPConnection) -> Iterator[None]:
        own = self._of_thread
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
                opened.close()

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
        lines = {**headers, "host": self.host, "x-amz-content-sha256": _OF_NOTHING if body == b"" else UNSIGNED_PAYLOAD}
        length = len(body) if isinstance(body, bytes) else size or 0
        return _Call(method, encoded_path(self.base + path), encoded_query(query) if query else "", lines, body, length)

    @contextmanager
    def stream(
        self, path: str, query: Iterable[tuple[str, str]], headers: Mapping[str, str]
    ) -> Iterator[http.client.HTTPResponse]:
        """The answer to one GET, with any status, to be read as it comes. Asked once."""
        try:
            yield self._send(self._call("GET", path, query, headers))[0]
        finally:
            self.close()

    def close(self) -> None:
        """This thread's."""
        own = self._of_thread
        for each in (own.reply, own.opened):
            if each is not None:
                each.close()
        own.reply = own.opened = None

    def _opened(self) -> http.client.HTTPConnection:
        own = self._of_thread
        if own.reply is not None and not own.reply.isclosed():
            self.close()  # the rest of that answer would be taken for the next
        if own.opened is None:
            own.opened = self._new()
        return own.opened

    def _new(self) -> http.client.HTTPConnection:
        kind = http.client.HTTPSConnection if self.is_secure else http.client.HTTPConnection
        opened = kind(self._proxy or self.host, timeout=SILENCE_SECONDS, blocksize=BLOCK_BYTES)
        if self._proxy and self.is_secure:
            opened.set_tunnel(self.host)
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
        return Reply(reply.status, reply.headers, document)

    def _with_source(self, refused: Refused) -> Refused:
        """Names the key, and where it was found, where it may be the wrong one; HEAD is told no code."""
        credential, source = self.endpoint.credential, self.endpoint.key_source
        if credential and source and (refused.code in _OF_KEYS or refused.code.startswith(("401 ", "403 "))):
            refused.args = (f"{refused} (asked with the key {credential.access_key} of {source})",)
        return refused

    def _send(self, call: _Call) -> tuple[http.client.HTTPResponse, bool]:
        """The answer, nothing of its body read yet; and whether the whole request was sent before it came."""
        own, opened = self._of_thread, self._opened()
        if own.asked is not None and own.asked[0] == call:
            own.spare.append(opened)
            own.opened = opened = own.asked[1]
            own.asked, is_whole = None, True
        else:
            is_whole = self._write(opened, call)
        kind = http.client.HTTPResponse if call.method == "HEAD" else Answer
        own.reply = reply = kind(opened.sock, method=call.method)
        reply.begin()
        if reply.will_close:
            opened.close()  # its socket stays until the answer is read; the next request opens another
        return reply, is_whole

    def _write(self, opened: http.client.HTTPConnection, call: _Call) -> bool:
        """Whether all of it was taken."""
        method, path, query, headers = call.method, call.path, call.query, call.headers
        if (credential := self.endpoint.credential) is not None:
            now = datetime.now(UTC)
            headers = signed_headers(
                credential, self.endpoint.region, method=method, path=path, query=query, headers=headers, now=now
            )
        target = f"{path}?{query}" if query else path
        if self._proxy and not self.is_secure:
            target = f"http://{self.host}{target}"
        if call.length or method in ("PUT", "POST"):
            headers = {**headers, "content-length": str(call.length)}
        head = request_head(method, target, headers)
        blocks = (call.body,) if isinstance(call.body, bytes) else call.body()
        if isinstance(call.body, bytes) and call.length <= _WITH_HEAD_BYTES:
            head, blocks = head + call.body, ()
        opened.send(head)
        try:
            for block in blocks:
                opened.send(block)
        except (BrokenPipeError, ConnectionResetError):  # a store that refuses may say so and read no further
            return False
        return True


def _proxy(scheme: str, host: str) -> str:
    """HOST:PORT from https_proxy and its like, unless no_proxy names the host."""
    if not any(name.lower() == f"{scheme}_proxy" for name in os.environ):
        return ""
    from urllib.request import getproxies, proxy_bypass  # noqa: PLC0415 - costs each command time, and few need it

    url = getproxies().get(scheme, "")
    return "" if proxy_bypass(host) else urlsplit(url if "//" in url else f"//{url}").netloc.rpartition("@")[2]


def refusal(reply: http.client.HTTPResponse) -> Refused:
    """With S3's code and message, and the argument that was wrong."""
    from defusedxml import ElementTree  # noqa: PLC0415 - most commands are refused nothing

    code, message = "", ""
    try:
        document = ElementTree.fromstring(reply.read(_LARGEST_DOCUMENT_BYTES))
        code, message = document.findtext("Code") or "", document.findtext("Message") or ""
        if name := document.findtext("ArgumentName"):
            message = f"{name} = {document.findtext('ArgumentValue')!r}: {message}"
    except ElementTree.ParseError:
        pass  # HEAD has no body, and a proxy answers in HTML
    if code in _ALWAYS:
        return RefusedAlways(reply.status, code, message + _ALWAYS[code])
    kind = NotThere if reply.status == 404 else Refused
    return kind(reply.status, code or f"{reply.status} {reply.reason}", message)
