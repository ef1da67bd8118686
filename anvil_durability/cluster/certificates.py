"""Creates the cluster's certificate authority and the certificates with which its members authenticate."""

from __future__ import annotations

import hashlib
import ipaddress
import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from anvil_durability.cluster.membership import ClusterError, ClusterFiles, Member
from anvil_durability.durable_files import create_private, make_private_directory

LIFETIME = timedelta(days=30)
_CA_LIFETIME = timedelta(days=100 * 365)
_BACKDATING = timedelta(hours=1)
"""How long before its creation a certificate becomes valid, to allow for clock skew."""
_PEM = serialization.Encoding.PEM
_RESTORE_ADVICE = "A node with several stores restores it when it starts. Otherwise, replace the node."


@dataclass(frozen=True, slots=True)
class PeerIdentity:
    name: str
    key: str
    """The fingerprint of the public key."""
    issuer: str


@dataclass(frozen=True, slots=True)
class CertificateAuthority:
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @classmethod
    def load(cls, files: ClusterFiles, certificate: x509.Certificate | None = None) -> CertificateAuthority:
        """Read an authority of a database node, by default the issuing one. Raises OSError or `ClusterError`."""
        certificate = certificate or load_certificate(files.ca_certificate)
        for block in split_pem(files.ca_key.read_bytes()):
            if (key := _parse_key(block, files.ca_key)).public_key() == certificate.public_key():
                return cls(certificate, key)
        raise ClusterError(f"{files.ca_key} lacks the key of the certificate authority. Copy it from a database node.")

    @classmethod
    def generate(cls, key: ec.EllipticCurvePrivateKey | None = None) -> CertificateAuthority:
        """Return a new authority without storing it."""
        key = key or ec.generate_private_key(ec.SECP256R1())
        name = _name(f"Anvil cluster {key_fingerprint(key.public_key())[:12]}")
        return cls(_builder(name, name, key.public_key(), _CA_LIFETIME, is_authority=True).sign(key, SHA256()), key)

    @classmethod
    def create(cls, files: ClusterFiles) -> CertificateAuthority:
        """Create the first authority, or load the one that an interrupted attempt has created."""
        create_private(files.ca_certificate, cls.generate(ensure_key(files.ca_key)).certificate.public_bytes(_PEM))
        return cls.load(files)

    def issue(self, member: Member, public_key: ec.EllipticCurvePublicKey, lifetime: timedelta = LIFETIME) -> bytes:
        """Return a member's certificate for server and client authentication, in PEM format."""
        hosts = dict.fromkeys((member.address, "localhost", "127.0.0.1", "::1"))
        purposes = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
        return (
            _builder(_name(member.name), self.certificate.subject, public_key, lifetime, is_authority=False)
            .add_extension(x509.SubjectAlternativeName(map(_alternative_name, hosts)), critical=False)
            .add_extension(x509.ExtendedKeyUsage(purposes), critical=False)
            .add_extension(x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key()), critical=False)
            .sign(self.key, SHA256())
            .public_bytes(_PEM)
        )


def ensure_key(path: Path) -> ec.EllipticCurvePrivateKey:
    """Load a private key, creating it if the file does not exist."""
    make_private_directory(path.parent)
    create_private(path, encode_private_key(ec.generate_private_key(ec.SECP256R1())).encode())
    return load_key(path)


def load_key(path: Path) -> ec.EllipticCurvePrivateKey:
    return _parse_key(path.read_bytes(), path)


def _parse_key(content: bytes, path: Path) -> ec.EllipticCurvePrivateKey:
    try:
        key = serialization.load_pem_private_key(content, password=None)
    except (ValueError, TypeError) as error:
        raise ClusterError(f"The private key {path} is damaged. {_RESTORE_ADVICE}") from error
    if not isinstance(key, ec.EllipticCurvePrivateKey):
        raise ClusterError(f"{path} is not an ECDSA key. {_RESTORE_ADVICE}")
    return key


def load_certificate(path: Path) -> x509.Certificate:
    try:
        return x509.load_pem_x509_certificate(path.read_bytes())
    except ValueError as error:
        raise ClusterError(f"The certificate {path} is damaged. {_RESTORE_ADVICE}") from error


def validate_pem(content: bytes, *, is_key: bool) -> None:
    """Raise ValueError unless the content is a private key or a certificate, as requested."""
    if is_key:
        serialization.load_pem_private_key(content, password=None)
    else:
        x509.load_pem_x509_certificate(content)


def remaining_validity(path: Path) -> timedelta:
    """Return how long a certificate remains valid, or zero if it is missing, damaged, expired or not yet valid."""
    try:
        certificate = load_certificate(path)
    except FileNotFoundError, ClusterError:
        return timedelta(0)
    now = datetime.now(UTC)
    is_valid = certificate.not_valid_before_utc <= now <= certificate.not_valid_after_utc
    return certificate.not_valid_after_utc - now if is_valid else timedelta(0)


def certificate_fingerprint(certificate: x509.Certificate) -> bytes:
    return certificate.fingerprint(SHA256())


def split_pem(content: bytes) -> list[bytes]:
    return re.findall(rb"-----BEGIN [A-Z ]+-----[^-]+-----END [A-Z ]+-----", content)


def identify_peer(der: bytes) -> PeerIdentity:
    """Describe the certificate that a TLS handshake has verified. Raises ValueError."""
    certificate = x509.load_der_x509_certificate(der)
    if not isinstance(key := certificate.public_key(), ec.EllipticCurvePublicKey):
        raise ValueError("the certificate has no ECDSA key")
    [name] = certificate.subject.get_attributes_for_oid(NameOID.COMMON_NAME)
    return PeerIdentity(str(name.value), key_fingerprint(key), certificate.issuer.rfc4514_string())


def authority_names(bundle: bytes) -> set[str]:
    return {each.subject.rfc4514_string() for each in x509.load_pem_x509_certificates(bundle)}


def revocation_list(files: ClusterFiles, serials: Iterable[int]) -> bytes:
    """Return a CRL for the local etcd, in DER format.

    The node signs it, because etcd reads only the serial numbers and may run before the authority's key has arrived.
    """
    now = datetime.now(UTC)
    builder = x509.CertificateRevocationListBuilder().issuer_name(load_certificate(files.certificate).subject)
    for serial in sorted(serials):
        entry = x509.RevokedCertificateBuilder().serial_number(serial).revocation_date(now).build()
        builder = builder.add_revoked_certificate(entry)
    signed = builder.last_update(now).next_update(now + _CA_LIFETIME).sign(load_key(files.key), SHA256())
    return signed.public_bytes(serialization.Encoding.DER)


def creation_time(pem: str) -> datetime:
    """Return when an authority was created. The start of its validity is a fixed date, so the end is used."""
    return x509.load_pem_x509_certificate(pem.encode()).not_valid_after_utc - _CA_LIFETIME


def encode_certificate(certificate: x509.Certificate) -> str:
    return certificate.public_bytes(_PEM).decode()


def encode_private_key(key: ec.EllipticCurvePrivateKey) -> str:
    return key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()).decode()


def encode_public_key(key: ec.EllipticCurvePublicKey) -> bytes:
    return key.public_bytes(serialization.Encoding.X962, serialization.PublicFormat.UncompressedPoint)


def key_fingerprint(key: ec.EllipticCurvePublicKey) -> str:
    return hashlib.sha256(encode_public_key(key)).hexdigest()


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, lifetime: timedelta, *, is_authority: bool
) -> x509.CertificateBuilder:
    now = datetime.now(UTC)
    usage = x509.KeyUsage(
        digital_signature=True,
        key_cert_sign=is_authority,
        crl_sign=is_authority,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        encipher_only=False,
        decipher_only=False,
    )
    # The authority is not renewed, so it must stay valid if a clock that was ahead is corrected.
    valid_from = datetime(2020, 1, 1, tzinfo=UTC) if is_authority else now - _BACKDATING
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(valid_from)
        .not_valid_after(now + lifetime)
        .add_extension(x509.BasicConstraints(ca=is_authority, path_length=0 if is_authority else None), critical=True)
        .add_extension(usage, critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _alternative_name(host: str) -> x509.GeneralName:
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)
