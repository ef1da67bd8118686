"""A reverse proxy in front of an S3 store that makes chosen requests fail, as overloaded stores and networks do."""

from __future__ import annotations

import enum
import http.client
import math
import random
import socket
import struct
import threading
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlsplit


class Fault(enum.Enum):
    """A way to fail. A value that is a tuple has the status and the error code of the response."""

    INTERNAL_ERROR = (500, "InternalError")
    BAD_GATEWAY = (502, "")
    SLOW_DOWN = (503, "SlowDown")
    GATEWAY_TIMEOUT = (504, "")
    TOO_MANY_REQUESTS = (429, "")
    CLIENT_TIMEOUT = (408, "")
    REQUEST_TIMEOUT = (400, "RequestTimeout")
    ERROR_IN_SUCCESS = (200, "InternalError")
    ACCESS_DENIED = (403, "AccessDenied")
    RESET = "resets the connection without forwarding the request"
    LOST_RESPONSE = "forwards the request, and resets the connection instead of responding"
    CUT_BODY = "closes the connection in the middle of the response body"
    EARLY_END = "sends half of the response body without a Content-Length, so that HTTP sees no error"
    SHORT_BODY = "sends half of the response body with a Content-Length to match"
    STALL = "neither forwards nor responds"
    STALL_IN_BODY = "stops in the middle of the response body"


STALLS = (Fault.STALL, Fault.STALL_IN_BODY)
TRANSIENT_FAULTS = tuple(fault for fault in Fault if fault is not Fault.ACCESS_DENIED)
QUICK_FAULTS = tuple(fault for fault in TRANSIENT_FAULTS if fault not in STALLS)
"""The transient faults that do not cost the client a timeout."""


@dataclass(frozen=True, slots=True)
class ProxiedRequest:
    method: str
    target: str
    """The path and the query."""


RequestFilter = Callable[[ProxiedRequest], bool]


@dataclass(slots=True)
class _Rule:
    choose: Callable[[], Fault | None]
    only: RequestFilter | None
    remaining: float


class FaultyProxy:
    """Created by `faulty_proxy`. Clients use `url` instead of the store's own. The first matching rule applies."""

    def __init__(self, store_url: str) -> None:
        self.url = ""
        self.store_host = urlsplit(store_url).netloc
        self.requests: list[ProxiedRequest] = []
        self.faults: list[Fault] = []
        """The faults that have been injected so far."""
        self._rules: list[_Rule] = []
        self._lock = threading.Lock()

    def fail(self, fault: Fault, *, times: float = math.inf, only: RequestFilter | None = None) -> None:
        """Fail the next `times` requests that `only` selects. By default, all fail until `recover`."""
        with self._lock:
            self._rules.append(_Rule(lambda: fault, only, times))

    def fail_randomly(self, share: float, seed: int | str, faults: Sequence[Fault] = QUICK_FAULTS) -> None:
        """Fail each request with the probability `share`, with one of the `faults`."""
        choices = random.Random(seed)
        with self._lock:
            self._rules.append(
                _Rule(lambda: choices.choice(faults) if choices.random() < share else None, None, math.inf)
            )

    def recover(self) -> None:
        with self._lock:
            self._rules.clear()

    def fault_for(self, request: ProxiedRequest) -> Fault | None:
        with self._lock:
            self.requests.append(request)
            for rule in self._rules:
                if rule.remaining and (rule.only is None or rule.only(request)) and (fault := rule.choose()):
                    rule.remaining -= 1
                    self.faults.append(fault)
                    return fault
        return None


class _Server(ThreadingHTTPServer):
    request_queue_size = 128

    def __init__(self, address: tuple[str, int], proxy: FaultyProxy) -> None:
        super().__init__(address, _Handler)
        self.proxy = proxy


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: _Server

    def handle(self) -> None:
        with suppress(OSError):  # Clients disconnect at any time.
            super().handle()

    def do_GET(self) -> None:
        fault = self.server.proxy.fault_for(ProxiedRequest(self.command, self.path))
        if fault is Fault.RESET:
            return self._reset()
        length = int(self.headers.get("content-length", 0))
        if len(body := self.rfile.read(length)) < length or fault is Fault.STALL:
            return self._wait_for_disconnect()
        if fault is Fault.ERROR_IN_SUCCESS and self.command == "HEAD":
            fault = Fault.INTERNAL_ERROR  # The response has no body that could carry the error.
        if fault is not None and isinstance(fault.value, tuple):
            status, code = fault.value
            text = f"<Error><Code>{code}</Code><Message>Injected.</Message></Error>" if code else "<html>Sorry</html>"
            return self._respond(status, [("content-length", str(len(text)))], text.encode())
        with closing(http.client.HTTPConnection(self.server.proxy.store_host)) as store:
            store.request(self.command, self.path, body or None, dict(self.headers))
            response = store.getresponse()
            return self._relay(response, response.read(), fault)

    do_HEAD = do_PUT = do_POST = do_DELETE = do_GET

    def _relay(self, response: http.client.HTTPResponse, body: bytes, fault: Fault | None) -> None:
        if fault is Fault.LOST_RESPONSE:
            return self._reset()
        framing = ("connection", "content-length", "transfer-encoding")
        headers = [(name, value) for name, value in response.getheaders() if name.lower() not in framing]
        sent = body if fault is None else body[: len(body) // 2]
        if self.command == "HEAD":
            headers.append(("content-length", response.headers.get("content-length", "0")))
        elif fault is not Fault.EARLY_END:
            headers.append(("content-length", str(len(sent if fault is Fault.SHORT_BODY else body))))
        self._respond(response.status, headers, sent)
        self.close_connection |= fault in (Fault.CUT_BODY, Fault.EARLY_END)
        return self._wait_for_disconnect() if fault is Fault.STALL_IN_BODY else None

    def _respond(self, status: int, headers: Sequence[tuple[str, str]], body: bytes) -> None:
        self.send_response_only(status)
        for header in headers:
            self.send_header(*header)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def _reset(self) -> None:
        self.connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        self.connection.close()  # It ends when the handler's files are closed, and the server cannot shut it down.
        self.close_connection = True

    def _wait_for_disconnect(self) -> None:
        self.rfile.read(1)
        self.close_connection = True

    def log_message(self, format: str, *args: object) -> None:
        """Log nothing."""


@contextmanager
def faulty_proxy(store_url: str, port: int = 0, host: str = "127.0.0.1") -> Iterator[FaultyProxy]:
    """Run a proxy for a store that serves plain HTTP. `host` is a loopback address, or one in a test's namespace."""
    proxy = FaultyProxy(store_url)
    with _Server((host, port), proxy) as server:
        proxy.url = f"http://{host}:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield proxy
        finally:
            server.shutdown()
            thread.join()
