"""The enrollment protocol, which exchanges one line of JSON in each direction over TLS 1.3.

Clients have no valid certificate yet, so they sign each request with their private key instead.
"""

from __future__ import annotations

import contextlib
import json
import logging
import socket
import socketserver
import ssl
import threading
import time
from collections.abc import Callable, Mapping
from typing import Any

from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256

from anvil_durability.cluster.addresses import Endpoint, format_endpoint
from anvil_durability.cluster.certificates import encode_public_key
from anvil_durability.cluster.membership import ClusterError, ClusterFiles

logger = logging.getLogger("anvil_durability.cluster.protocol")

Message = Mapping[str, Any]
VERSION = 1
_MAX_MESSAGE_BYTES = 64 << 10
_MAX_CONNECTIONS = 32
_MAX_CONNECTIONS_PER_HOST = 16
_SERVER_TIMEOUT_SECONDS = 10.0
_CONNECT_TIMEOUT_SECONDS = 3.0
_SIGNATURE_WINDOW_SECONDS = 300.0
_SIGNATURE_CONTEXT = b"anvil enrollment 1\n"


class ClusterUnavailable(ClusterError):
    """A node cannot answer now. Another node or a later attempt may succeed."""


class MemberRemoved(ClusterError):
    """The cluster has removed this node."""


class RegionRemoved(MemberRemoved):
    """The region of this guest has been deleted, or other machines have taken it."""


_ERRORS = {
    "region-removed": RegionRemoved,
    "removed": MemberRemoved,
    "unavailable": ClusterUnavailable,
    "refused": ClusterError,
}


def sign(key: ec.EllipticCurvePrivateKey, request: Message) -> Message:
    body = json.dumps({**request, "time": time.time()})
    signature = key.sign(_SIGNATURE_CONTEXT + body.encode(), ec.ECDSA(SHA256()))
    return {"body": body, "public_key": encode_public_key(key.public_key()).hex(), "signature": signature.hex()}


def verify(message: Message) -> tuple[Message, ec.EllipticCurvePublicKey]:
    """Return a signed request and its sender's key. Raises `ClusterError` if the signature is wrong or outdated."""
    request, key = verify_signature(message)
    if not abs(skew_seconds := request["time"] - time.time()) <= _SIGNATURE_WINDOW_SECONDS:
        raise ClusterError(clock_skew_message(skew_seconds))
    return request, key


def verify_signature(message: Message) -> tuple[Message, ec.EllipticCurvePublicKey]:
    """Like `verify`, for a message that repeats a challenge, and is therefore fresh whatever the clocks say."""
    key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), bytes.fromhex(message["public_key"]))
    body = str(message["body"])
    try:
        key.verify(bytes.fromhex(message["signature"]), _SIGNATURE_CONTEXT + body.encode(), ec.ECDSA(SHA256()))
    except InvalidSignature:
        raise ClusterError("The signature of the enrollment request is invalid.") from None
    return json.loads(body), key


def clock_skew_message(skew_seconds: float) -> str:
    return (
        f"The clock of this machine is {abs(skew_seconds):.0f} seconds {'ahead of' if skew_seconds > 0 else 'behind'} "
        "that of the cluster. Synchronize the clocks of all machines with NTP."
    )


def call(endpoint: Endpoint, request: Message, ca_certificate: str | None, timeout_seconds: float) -> Message:
    """Send a request and return the response, or raise the `ClusterError` that the server reports.

    Without `ca_certificate` the server is not authenticated, so the request must not contain a secret.
    """
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.minimum_version = ssl.TLSVersion.TLSv1_3
    if ca_certificate is None:
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    else:
        context.load_verify_locations(cadata=ca_certificate)
    try:
        with socket.create_connection(endpoint, min(timeout_seconds, _CONNECT_TIMEOUT_SECONDS)) as plain:
            plain.settimeout(timeout_seconds)
            with context.wrap_socket(plain, server_hostname=endpoint[0]) as connection:
                _send(connection, {**request, "version": VERSION})
                response = _receive(connection, timeout_seconds)
    except (OSError, ValueError) as error:
        reason = getattr(error, "strerror", None) or error
        raise ClusterUnavailable(f"{format_endpoint(endpoint)}: {reason}.") from error
    if "error" in response:
        raise _ERRORS.get(str(response["error"]), ClusterError)(str(response.get("message")))
    return response


class EnrollmentServer(socketserver.ThreadingTCPServer):
    """A server that answers each connection in its own thread, up to a limit."""

    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = 64

    def __init__(self, endpoint: Endpoint, files: ClusterFiles, respond: Callable[[Message], Message]) -> None:
        """Bind the port and serve in the background. Raises OSError."""
        self.address_family = socket.AF_INET6 if ":" in endpoint[0] else socket.AF_INET
        self._files = files
        self._respond = respond
        self._hosts: list[str] = []
        """The address of each open connection. Only the accepting thread adds to it."""
        super().__init__(endpoint, socketserver.BaseRequestHandler)
        threading.Thread(target=self.serve_forever, args=(None,), name="enrollment", daemon=True).start()

    def stop(self) -> None:
        with contextlib.suppress(OSError):  # The server has already stopped.
            self.socket.shutdown(socket.SHUT_RDWR)  # This wakes its thread, which waits without a timeout.
        self.shutdown()
        self.server_close()

    def verify_request(self, request: Any, client_address: Any) -> bool:
        if len(self._hosts) >= _MAX_CONNECTIONS or self._hosts.count(client_address[0]) >= _MAX_CONNECTIONS_PER_HOST:
            return False
        self._hosts.append(client_address[0])
        return True

    def finish_request(self, request: Any, client_address: Any) -> None:
        try:
            with contextlib.suppress(OSError, ValueError):  # The client has gone, or speaks another protocol.
                context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
                context.minimum_version = ssl.TLSVersion.TLSv1_3
                context.load_cert_chain(self._files.certificate, self._files.key)
                request.settimeout(_SERVER_TIMEOUT_SECONDS)
                with context.wrap_socket(request, server_side=True) as connection:
                    _send(connection, self._response(_receive(connection, _SERVER_TIMEOUT_SECONDS), client_address[0]))
        finally:
            self._hosts.remove(client_address[0])

    def handle_error(self, request: Any, client_address: Any) -> None:
        logger.error("An enrollment request failed", extra={"client": client_address[0]}, exc_info=True)  # noqa: LOG014

    def _response(self, request: Message, client: str) -> Message:
        if request.get("version") != VERSION:
            return {"error": "refused", "message": "Install the version of Anvil that the cluster runs."}
        try:
            return self._respond(request)
        except ClusterError as error:
            logger.warning("An enrollment request was refused", extra={"client": client, "reason": str(error)})
            code = next(code for code, kind in _ERRORS.items() if isinstance(error, kind))
            return {"error": code, "message": str(error)}
        except KeyError, TypeError, ValueError, OverflowError, RecursionError:
            return {"error": "refused", "message": "The enrollment request is malformed."}


def _send(connection: ssl.SSLSocket, message: Message) -> None:
    connection.sendall(json.dumps(message).encode() + b"\n")


def _receive(connection: ssl.SSLSocket, timeout_seconds: float) -> Message:
    """Read one message within the timeout. Raises OSError or ValueError."""
    deadline, content = time.monotonic() + timeout_seconds, bytearray()
    while not content.endswith(b"\n"):
        if (remaining_seconds := deadline - time.monotonic()) <= 0:
            raise TimeoutError("timed out")
        connection.settimeout(remaining_seconds)
        chunk = connection.recv(_MAX_MESSAGE_BYTES)
        content += chunk
        if not chunk or len(content) > _MAX_MESSAGE_BYTES:
            raise ValueError("the message is incomplete or too long")
    with contextlib.suppress(RecursionError):
        if isinstance(message := json.loads(content), dict):
            return message
    raise ValueError("the message is not a JSON object")
