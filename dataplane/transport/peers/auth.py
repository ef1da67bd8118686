"""Authenticates requests between the nodes of a cluster with their shared secret.

A request names its sender, its target node, the time and a nonce, and carries an HMAC-SHA256 over these, the method and
the path. The messages in both directions are then authenticated with a per-request key (`messages`), so an
attacker who controls the network can neither forge nor alter a request. The keys are derived from the secret with HKDF
(RFC 5869) and a dedicated label.
"""

from __future__ import annotations

import hmac
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

WINDOW_SECONDS = 60.0
"""The tolerance for a request's timestamp, which covers clock skew between nodes and transit time."""
SCHEME = "Anvil-Peer"
NONCE_BYTES = 16

_LABEL = b"anvil shard transport 1"
_KEY_BYTES = 32
_MAX_HEADER_CHARACTERS = 512


class PeerAuthError(Exception):
    """The request is unsigned or was signed with another secret. The caller is given no details."""


class PeerRequestRejected(Exception):
    """The request is authentic but cannot be accepted. The message explains why, for the sender's operator."""


class SignedFields(NamedTuple):
    """The fields that a request's signature covers. `milliseconds` is the sender's Unix time."""

    method: str
    path: str
    sender: str
    target: str
    milliseconds: int
    nonce: str

    def text(self) -> bytes:
        return "\n".join(map(str, self)).encode()


@dataclass(eq=False, slots=True)
class DerivedKeys:
    """The keys derived from one cluster secret."""

    proof: bytes = field(repr=False)
    messages: bytes = field(repr=False)
    is_revoked: bool = False


@dataclass(frozen=True, slots=True)
class AuthenticatedRequest:
    sender: str
    nonce: str
    key: bytes
    """The key that authenticates this request's messages in both directions."""
    signed_with: DerivedKeys
    """The keys of the sender's secret. A connection must accept no further message once they are revoked."""


class PeerKeys:
    """The keys derived from the current cluster secret and, during a rotation, from the previous one."""

    def __init__(self, secrets: Sequence[str]) -> None:
        self._by_secret: dict[str, DerivedKeys] = {}
        self.replace(secrets)

    def replace(self, secrets: Sequence[str]) -> None:
        """Accept these secrets, of which the first is the current one, and revoke all others."""
        if not secrets or not all(secrets):
            raise ValueError("peers need a secret")
        for secret, keys in self._by_secret.items():
            keys.is_revoked = secret not in secrets
        self._by_secret = {secret: self._by_secret.get(secret) or _derive_keys(secret) for secret in secrets}
        self._keys = list(self._by_secret.values())

    @property
    def current(self) -> DerivedKeys:
        return self._keys[0]

    def __len__(self) -> int:
        return len(self._keys)

    def sign(self, call: SignedFields, which: int = 0) -> tuple[str, bytes]:
        """Sign a request, and return the `Authorization` header value and the key that authenticates its messages.

        `which` is 0 for the current cluster secret and 1 for the previous one.
        """
        text, keys = call.text(), self._keys[which]
        signature = hmac.digest(keys.proof, text, "sha256").hex()
        value = f"{SCHEME} {call.sender} {call.target} {call.milliseconds} {call.nonce} {signature}"
        return value, hmac.digest(keys.messages, text, "sha256")

    def admit(self, authorization: str, *, method: str, path: str, node_id: str, now: float) -> AuthenticatedRequest:
        """Verify a request's `Authorization` header at `now`, in Unix seconds.

        Raises `PeerAuthError` or `PeerRequestRejected`.
        """
        words = authorization.split(" ") if len(authorization) <= _MAX_HEADER_CHARACTERS else []
        if len(words) != 6 or words[0] != SCHEME or not words[3].isascii() or not words[3].isdigit():
            raise PeerAuthError
        _, sender, target, milliseconds, nonce, signature = words
        call = SignedFields(method, path, sender, target, int(milliseconds), nonce)
        if str(call.milliseconds) != milliseconds:
            raise PeerAuthError
        text = call.text()
        for keys in self._keys:
            if hmac.compare_digest(hmac.digest(keys.proof, text, "sha256").hex().encode(), signature.encode()):
                break
        else:
            raise PeerAuthError
        if target != node_id:
            raise PeerRequestRejected(f"this is the node {node_id}, not {target}")
        ahead_seconds = call.milliseconds / 1000 - now
        if abs(ahead_seconds) > WINDOW_SECONDS:
            raise PeerRequestRejected(
                f"the clock of {sender} is {abs(ahead_seconds):.0f} s {'ahead of' if ahead_seconds > 0 else 'behind'} "
                f"that of {node_id}; at most {WINDOW_SECONDS:.0f} s are allowed: synchronise them"
            )
        return AuthenticatedRequest(sender, nonce, hmac.digest(keys.messages, text, "sha256"), keys)


def derive_connection_key(key: bytes, nonce: bytes) -> bytes:
    """Derive the key of an upgraded connection from the request's key. The server's `nonce` prevents replays."""
    return hmac.digest(key, nonce, "sha256")


def _derive_keys(secret: str) -> DerivedKeys:
    both = HKDF(SHA256(), 2 * _KEY_BYTES, salt=None, info=_LABEL).derive(secret.encode())
    return DerivedKeys(both[:_KEY_BYTES], both[_KEY_BYTES:])
