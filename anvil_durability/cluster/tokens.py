"""Encodes and parses join tokens, which tell a machine where its cluster is and let both authenticate each other."""

from __future__ import annotations

import base64
import dataclasses
import hashlib
import re
import secrets
import zlib
from pathlib import Path

from anvil.s3.text_files import read_text_file
from anvil_durability.cluster.addresses import Endpoint, format_endpoint, parse_address
from anvil_durability.cluster.certificates import certificate_fingerprint, load_certificate
from anvil_durability.cluster.membership import ClusterError, ClusterFiles, MembershipRecord
from anvil_durability.durable_files import write_private

_PREFIX = "anvil"
_TOKEN = re.compile(r"anvil([0-9]{1,3})-([A-Za-z0-9_-]{0,4096})")
_FINGERPRINT_BYTES = 32
_SECRET_BYTES = 16
_CLUSTER_ID_BYTES = 8
_CHECKSUM_BYTES = 4
_MAX_ENDPOINTS = 5
_ID_DIGITS = 12


@dataclasses.dataclass(frozen=True, slots=True)
class JoinToken:
    fingerprint: bytes
    """The SHA-256 fingerprint of the cluster's CA certificate."""
    secret: bytes = dataclasses.field(repr=False)
    endpoints: tuple[Endpoint, ...]
    """The enrollment ports of the database nodes."""
    original_id: str = ""
    """The cluster's ID, if a rotation has separated it from the fingerprint. Such a token has the format 2."""

    @property
    def cluster_id(self) -> str:
        return self.original_id or cluster_id_of(self.fingerprint)

    @property
    def id(self) -> str:
        """The name of the token in listings and in the audit log. It does not reveal the secret."""
        return secret_digest(self.secret)[:_ID_DIGITS]

    def encode(self) -> str:
        header = self.fingerprint + self.secret + bytes.fromhex(self.original_id)
        payload = header + ",".join(map(format_endpoint, self.endpoints)).encode()
        text = base64.urlsafe_b64encode(payload + _checksum(payload)).decode().rstrip("=")
        return f"{_PREFIX}{2 if self.original_id else 1}-{text}"


def cluster_id_of(fingerprint: bytes) -> str:
    return fingerprint[:_CLUSTER_ID_BYTES].hex()


def secret_digest(secret: bytes) -> str:
    """Return the hash under which the database stores a token."""
    return hashlib.sha256(secret).hexdigest()


def new_token(files: ClusterFiles, record: MembershipRecord) -> JoinToken:
    """Return a random token. The cluster accepts it once its digest has been stored."""
    endpoints = tuple((member.address, member.enrollment_port) for member in record.database_members)
    fingerprint = certificate_fingerprint(load_certificate(files.ca_certificate))
    original_id = record.cluster_id if files.authority.exists() else ""
    return JoinToken(fingerprint, secrets.token_bytes(_SECRET_BYTES), endpoints[:_MAX_ENDPOINTS], original_id)


def parse_token(text: str) -> JoinToken:
    """Parse a token, ignoring white space. Raises `ClusterError`, whose message never contains the text."""
    match = _TOKEN.fullmatch("".join(text.split()))
    if match is None:
        raise ClusterError(f"This is not a join token. `anvil cluster token` prints one, which starts with {_PREFIX}.")
    if match[1] not in ("1", "2"):
        raise ClusterError(f"The join token has the format {match[1]}. Install the version that the cluster runs.")
    try:
        return _decode(base64.urlsafe_b64decode(match[2] + "=" * (-len(match[2]) % 4)), has_id=match[1] == "2")
    except ValueError:
        raise ClusterError("The join token is incomplete or mistyped. Copy it again.") from None


def parse_token_id(text: str) -> str:
    """Return a token's ID, given the ID or the token. Raises `ClusterError`, whose message never contains the text."""
    text = text.strip()
    if text.startswith(_PREFIX):
        return parse_token(text).id
    if not re.fullmatch(f"[0-9a-f]{{{_ID_DIGITS}}}", text):
        raise ClusterError("This is neither a join token nor its ID. `anvil cluster list-tokens` shows the IDs.")
    return text


def read_token_file(path: Path) -> JoinToken | None:
    """Return the token in a file, or None if it is missing or empty. Raises `ClusterError` or `UnreadableText`."""
    text = read_text_file(path, secret=True) if str(path) == "-" or path.exists() else ""
    try:
        return parse_token(text) if text.strip() else None
    except ClusterError as error:
        raise ClusterError(f"{path}: {error}") from None


def replaceable_token(path: Path) -> JoinToken | None:
    """Return the token that writing to `path` would replace. Raises `ClusterError` if it holds anything else."""
    if str(path) == "-" or (path.exists() and not path.is_file()):
        raise ClusterError(f"--token-file {path} is not a regular file. Omit the flag to print the token.")
    try:
        return read_token_file(path)
    except ClusterError:
        raise ClusterError(f"--token-file {path} exists and holds no join token. Choose another file.") from None


def write_token_file(path: Path, token: JoinToken) -> None:
    try:
        write_private(path, f"{token.encode()}\n".encode())
    except OSError as error:
        raise ClusterError(f"--token-file {path} cannot be written: {error.strerror}.") from error


def _decode(content: bytes, *, has_id: bool) -> JoinToken:
    secret_end = _FINGERPRINT_BYTES + _SECRET_BYTES
    payload, header_bytes = content[:-_CHECKSUM_BYTES], secret_end + _CLUSTER_ID_BYTES * has_id
    if content[-_CHECKSUM_BYTES:] != _checksum(payload):
        raise ValueError("the checksum does not match")
    endpoints = []
    for endpoint in payload[header_bytes:].decode("ascii").split(",", _MAX_ENDPOINTS - 1):
        host, _, port = endpoint.rpartition(":")
        if not port.isdigit() or not 0 < int(port) < 65536:
            raise ValueError("the port is invalid")
        endpoints.append((parse_address(host), int(port)))
    fingerprint, secret = payload[:_FINGERPRINT_BYTES], payload[_FINGERPRINT_BYTES:secret_end]
    return JoinToken(fingerprint, secret, tuple(endpoints), payload[secret_end:header_bytes].hex())


def _checksum(payload: bytes) -> bytes:
    return zlib.crc32(payload).to_bytes(_CHECKSUM_BYTES)
