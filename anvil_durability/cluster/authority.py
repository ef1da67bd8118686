"""Tracks which certificate authorities a member trusts, and carries out the steps of a rotation on its files.

Members whose states are at most one revision apart accept each other's certificates.

The progress is kept in files, because the database cannot start without certificates and a recovery can take it back in
time. Each authority signs its successor, so a node that was away can verify the new one. Until it has, somebody with
the old key can mislead it.
"""

from __future__ import annotations

import dataclasses
import enum
import json
import threading
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256

from anvil_durability.cluster.certificates import (
    CertificateAuthority,
    encode_certificate,
    encode_private_key,
    load_certificate,
    load_key,
)
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, require_membership
from anvil_durability.durable_files import write_private

_LOCKS: dict[Path, threading.Lock] = {}
_FORMAT = 1
_MAX_HISTORY = 21
"""The number of authorities that a state lists. It must fit in an enrollment message."""
_ENDORSEMENT_CONTEXT = b"anvil authority successor 1\n"


class Phase(enum.IntEnum):
    COMPLETE = 0
    TRUST_BOTH = 1
    REISSUE = 2
    DROP_OLD = 3


@dataclasses.dataclass(frozen=True, slots=True)
class AuthorityState:
    revision: int
    """The number of rotation steps since the cluster was created."""
    history: tuple[tuple[str, str], ...]
    """The certificate of each authority, oldest first, with its endorsement: a signature by the previous authority."""

    @classmethod
    def load(cls, files: ClusterFiles) -> AuthorityState:
        """Read the state. Raises OSError or `ClusterError`."""
        try:
            return cls.decode(json.loads(files.authority.read_bytes()))
        except FileNotFoundError:
            return cls(0, ((encode_certificate(load_certificate(files.ca_certificate)), ""),))
        except ValueError as error:
            raise ClusterError(f"{files.authority} is damaged ({error}). Copy it from another node.") from error

    @classmethod
    def decode(cls, document: Mapping[str, Any]) -> AuthorityState:
        """Parse the result of `encode`. Raises ValueError, or `ClusterError` for the format of a later version."""
        try:
            if document["format"] != _FORMAT:
                raise ClusterError(
                    f"The state of the certificate authority has the format {document['format']}. Install the version "
                    "of Anvil that the cluster runs."
                )
            return cls(int(document["revision"]), tuple((str(pem), str(proof)) for pem, proof in document["history"]))
        except (KeyError, TypeError, OverflowError) as error:
            raise ValueError(repr(error)) from error

    def encode(self) -> dict[str, Any]:
        return {"format": _FORMAT, **dataclasses.asdict(self)}

    @property
    def phase(self) -> Phase:
        return Phase(self.revision % len(Phase))

    @property
    def trusted(self) -> list[str]:
        """The certificates of the trusted authorities, starting with the one that issues certificates."""
        latest = [pem for pem, _ in self.history[-2:]]
        return {Phase.TRUST_BOTH: latest, Phase.REISSUE: latest[::-1]}.get(self.phase, latest[-1:])

    def endorsed_in(self, claimed: AuthorityState) -> list[str]:
        """Return the trusted authorities of an unauthenticated state to which endorsements lead from this state's."""
        verified, previous = set(self.trusted), ""
        for pem, endorsement in claimed.history:
            if previous in verified and _is_endorsed(pem, endorsement, previous):
                verified.add(pem)
            previous = pem
        return [pem for pem in claimed.trusted if pem in verified]


def files_lock(files: ClusterFiles) -> threading.Lock:
    """Return the lock for the certificate files, which only the supervisor's threads change on a running member.

    Each store has its own, so that a thread on a hanging drive cannot block the next primary store.
    """
    return _LOCKS.setdefault(files.directory, threading.Lock())


def install_authority(files: ClusterFiles, state: AuthorityState, keys: str | None, certificate: bytes | None) -> None:
    """Write the state with the authorities' keys and the node's certificate, where given.

    Patroni rereads the authorities only together with a new certificate, so that follows them. The state comes last,
    so that an interrupted step is repeated.
    """
    if keys is not None:
        write_private(files.ca_key, keys.encode())
    write_private(files.ca_certificate, "".join(state.trusted).encode())
    if certificate is not None:
        write_private(files.certificate, certificate)
    if state.revision or files.authority.exists():
        write_private(files.authority, json.dumps(state.encode(), indent=1).encode() + b"\n")


def advance_rotation(files: ClusterFiles, revision: int) -> None:
    """Take the step after `revision` on a database node, unless the node has another revision by now."""
    with files_lock(files):
        before = AuthorityState.load(files)
        if before.revision != revision:
            return
        state = dataclasses.replace(before, revision=revision + 1)
        if state.phase == Phase.COMPLETE:
            install_authority(files, state, None, None)
            return
        if state.phase == Phase.TRUST_BOTH:
            old, new = authorities = [CertificateAuthority.load(files), CertificateAuthority.generate()]
            pem = encode_certificate(new.certificate)
            endorsement = old.key.sign(_ENDORSEMENT_CONTEXT + pem.encode(), ec.ECDSA(SHA256())).hex()
            state = dataclasses.replace(state, history=(*before.history, (pem, endorsement))[-_MAX_HISTORY:])
        else:
            authorities = [CertificateAuthority.load(files, _parse(pem)) for pem in state.trusted]
        certificate = authorities[0].issue(require_membership(files.layout).node, load_key(files.key).public_key())
        install_authority(files, state, "".join(encode_private_key(each.key) for each in authorities), certificate)


def _parse(pem: str) -> x509.Certificate:
    return x509.load_pem_x509_certificate(pem.encode())


def _is_endorsed(pem: str, endorsement: str, predecessor: str) -> bool:
    key = _parse(predecessor).public_key()
    if not isinstance(key, ec.EllipticCurvePublicKey):
        return False
    try:
        key.verify(bytes.fromhex(endorsement), _ENDORSEMENT_CONTEXT + pem.encode(), ec.ECDSA(SHA256()))
    except InvalidSignature, ValueError:
        return False
    return True
