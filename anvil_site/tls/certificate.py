"""Validates a certificate and its key, and builds the TLS context that serves them."""

from __future__ import annotations

import ipaddress
import socket
import ssl
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Final

from anvil_site.tls.directory import KeyPair, TlsFileError
from dataplane.memory_file import create_memory_file

_ALPN_PROTOCOLS: Final = ("http/1.1", "h2")
"""In order of preference. S3 clients that offer both stay on HTTP/1.1, and gRPC clients offer only HTTP/2."""
_TLS_1_2_CIPHERS: Final = "@SECLEVEL=2:ECDHE+AESGCM:ECDHE+CHACHA20"
_WILDCARD_ADDRESSES: Final = {"0.0.0.0": "127.0.0.1", "::": "::1"}  # noqa: S104 - compared, not bound


@dataclass(frozen=True, slots=True)
class ServerCertificate:
    pair: KeyPair
    context: ssl.SSLContext
    names: tuple[str, ...]
    """The host names and IP addresses for which the certificate is valid."""
    not_before: datetime
    not_after: datetime

    def validity_problem(self) -> str:
        """Return why the certificate is not valid at this time, or "" if it is."""
        now = datetime.now(UTC)
        if now < self.not_before:
            return f"is not valid before {self.not_before:%Y-%m-%d %H:%M} UTC"
        return f"expired on {self.not_after:%Y-%m-%d %H:%M} UTC" if now > self.not_after else ""

    def describe(self) -> str:
        names = ", ".join(self.names) or "no host (it has no subjectAltName)"
        validity = self.validity_problem() or f"expires on {self.not_after:%Y-%m-%d}"
        return f"{self.pair.chain_path} for {names}, {validity}"

    def url(self, bound_host: str, port: int) -> str:
        """Return the URL of a listening socket, if possible with a host for which the certificate is valid."""
        local = _WILDCARD_ADDRESSES.get(bound_host, bound_host)
        candidates = [local, "localhost"] if local in _WILDCARD_ADDRESSES.values() else [local]
        if not _is_loopback(bound_host):
            candidates += [socket.gethostname(), *(name for name in self.names if not _is_loopback(name))]
        host = next((name for name in candidates if "*" not in name and self._covers(name.lower())), local)
        return f"https://{f'[{host}]' if ':' in host else host}:{port}"

    def _covers(self, host: str) -> bool:
        return host in self.names or f"*.{host.partition('.')[2]}" in self.names


def load_certificate(pair: KeyPair) -> ServerCertificate:
    """Return the certificate, or raise `TlsFileError` if the pair cannot be served."""
    from cryptography import x509  # noqa: PLC0415 - only a node with TLS needs it

    try:
        leaf, names = x509.load_pem_x509_certificates(pair.chain.encode())[0], certificate_names(pair.chain)
    except ValueError, x509.InvalidVersion, x509.DuplicateExtension, x509.UnsupportedGeneralNameType:
        raise TlsFileError(f"{pair.chain_path} contains a damaged certificate. Replace the file.") from None
    return ServerCertificate(pair, _context(pair), names, leaf.not_valid_before_utc, leaf.not_valid_after_utc)


def certificate_names(chain: str) -> tuple[str, ...]:
    """Return the host names and IP addresses for which the first certificate of a PEM chain is valid."""
    from cryptography import x509  # noqa: PLC0415 - only a node with TLS needs it

    names: list[str] = []
    for extension in x509.load_pem_x509_certificates(chain.encode())[0].extensions:
        if isinstance(extension.value, x509.SubjectAlternativeName):
            names += map(str.lower, extension.value.get_values_for_type(x509.DNSName))
            names += map(str, extension.value.get_values_for_type(x509.IPAddress))
    return tuple(names)


def _context(pair: KeyPair) -> ssl.SSLContext:
    def password() -> str:
        if not pair.password:
            raise TlsFileError(f"{pair.key_path} is encrypted. Set TLS_KEY_PASSWORD, or decrypt it with openssl.")
        return pair.password

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    context.options |= ssl.OP_NO_RENEGOTIATION
    context.set_ciphers(_TLS_1_2_CIPHERS)
    context.set_alpn_protocols(_ALPN_PROTOCOLS)
    # `ssl` loads only from a path, and the original files may have changed since they were read.
    with open(create_memory_file("anvil-key-pair"), "w", encoding="ascii") as file:
        file.write(pair.chain + pair.key)
        file.flush()
        try:
            context.load_cert_chain(f"/proc/self/fd/{file.fileno()}", password=password)
        except ssl.SSLError as error:
            raise TlsFileError(_explain(error, pair)) from None
    return context


def _explain(error: ssl.SSLError, pair: KeyPair) -> str:
    if error.reason in ("KEY_VALUES_MISMATCH", "KEY_TYPE_MISMATCH", "NO_CERTIFICATE_ASSIGNED"):
        return (
            f"{pair.key_path} is not the key of the first certificate in {pair.chain_path}. "
            "Use the matching key, and put the server's certificate before those of the authorities."
        )
    if "ENCRYPTED" in pair.key and error.reason in (None, "PEM_LIB"):
        return f"{pair.key_path} cannot be decrypted. Correct TLS_KEY_PASSWORD (or MINIO_CERT_PASSWD)."
    reason = error.reason or "the key is damaged"
    return f"OpenSSL rejects {pair.chain_path} with {pair.key_path} ({reason}). Issue a new certificate and key."


def _is_loopback(host: str) -> bool:
    try:
        return ipaddress.ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"
