"""Lets the pods of a StatefulSet get join tokens without an operator. Both sides prove that they know a shared secret.

Only the first pod may create a cluster, and only if every other pod says that it is empty. Silence is no evidence,
because the others may be stopped, or may be waiting for their database.

Marking a founded cluster in Kubernetes would outlive deleted volumes, and need write access to its API. Whoever knows
the secret and reaches the pods can replace a node, and gets the cluster's secrets.
"""

from __future__ import annotations

import contextlib
import hashlib
import hmac
import secrets
import socket
import socketserver
import threading
from collections.abc import Iterator

from cryptography import x509

from anvil_durability.cluster import protocol
from anvil_durability.cluster.addresses import Endpoint, format_endpoint
from anvil_durability.cluster.certificates import (
    certificate_fingerprint,
    encode_certificate,
    ensure_key,
    key_fingerprint,
)
from anvil_durability.cluster.membership import ClusterError, ClusterFiles
from anvil_durability.cluster.protocol import ClusterUnavailable
from anvil_durability.cluster.tokens import JoinToken, parse_token

MIN_SECRET_CHARACTERS = 32
_TIMEOUT_SECONDS = 30.0
_BANNER_SECONDS = 2.0


def authority_proof(secret: str, challenge: str, ca_certificate: bytes) -> str:
    """Return the proof that a holder of the secret vouches for the first certificate in `ca_certificate`."""
    fingerprint = certificate_fingerprint(x509.load_pem_x509_certificate(ca_certificate))
    return _proof(secret, f"authority {fingerprint.hex()} {challenge}")


def pod_proof(secret: str, public_key: str) -> str:
    """Return the proof that a holder of the secret vouches for the key with this fingerprint."""
    return _proof(secret, f"pod {public_key}")


def _proof(secret: str, statement: str) -> str:
    return hmac.new(secret.encode(), statement.encode(errors="replace"), hashlib.sha256).hexdigest()


def request_token(endpoint: Endpoint, files: ClusterFiles, address: str, secret: str) -> JoinToken:
    """Ask a node for a token. It first removes an earlier member with this address. Raises `ClusterError`."""
    challenge = secrets.token_hex(16)
    identity = protocol.call(endpoint, {"operation": "identify", "challenge": challenge}, None, _TIMEOUT_SECONDS)
    try:
        offered = str(identity["ca_certificate"]).encode()
        expected = authority_proof(secret, challenge, offered)
    except (KeyError, ValueError) as error:
        raise ClusterUnavailable(f"{format_endpoint(endpoint)} is not the enrollment port of a node.") from error
    if not hmac.compare_digest(str(identity.get("proof")).encode(errors="replace"), expected.encode()):
        raise ClusterError(f"{format_endpoint(endpoint)} has another POD_JOIN_SECRET than this pod.")
    key = ensure_key(files.key)
    request = {
        "operation": "pod-token",
        "address": address,
        "proof": pod_proof(secret, key_fingerprint(key.public_key())),
    }
    authority = encode_certificate(x509.load_pem_x509_certificate(offered))
    return parse_token(protocol.call(endpoint, protocol.sign(key, request), authority, _TIMEOUT_SECONDS)["token"])


def _banner(address: str) -> bytes:
    return f"{address} is empty\n".encode()


def is_empty(endpoint: Endpoint) -> bool:
    """Return whether the pod at this enrollment port is in `announcing_emptiness`."""
    with contextlib.suppress(OSError), socket.create_connection(endpoint, _BANNER_SECONDS) as connection:
        return connection.recv(1024) == _banner(endpoint[0])
    return False


@contextlib.contextmanager
def announcing_emptiness(listen: Endpoint, address: str) -> Iterator[None]:
    """Tell everyone who connects to the enrollment port that this pod belongs to no cluster."""

    class Announcer(socketserver.TCPServer):
        address_family = socket.AF_INET6 if ":" in listen[0] else socket.AF_INET
        allow_reuse_address = True

        def finish_request(self, request: socket.socket | tuple[bytes, socket.socket], _: object) -> None:
            assert isinstance(request, socket.socket)
            with contextlib.suppress(OSError):
                request.sendall(_banner(address))

    with Announcer(listen, socketserver.BaseRequestHandler) as server:
        threading.Thread(target=server.serve_forever, name="announcer", daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()
