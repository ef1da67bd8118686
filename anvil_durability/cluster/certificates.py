"""Creates the cluster's certificate authority and the certificates with which its members authenticate."""

from __future__ import annotations

import hashlib
import ipaddress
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
class CertificateAuthority:
    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @classmethod
    def load(cls, files: ClusterFiles) -> CertificateAuthority:
        """Read the authority of a database node. Raises OSError or `ClusterError`."""
        return cls(load_certificate(files.ca_certificate), load_key(files.ca_key))

    @classmethod
    def create(cls, files: ClusterFiles) -> CertificateAuthority:
        """Create the authority, or load the one that an interrupted attempt has created."""
        key = ensure_key(files.ca_key)
        name = _name(f"Anvil cluster {key_fingerprint(key.public_key())[:12]}")
        certificate = _builder(name, name, key.public_key(), _CA_LIFETIME, is_authority=True).sign(key, SHA256())
        create_private(files.ca_certificate, certificate.public_bytes(_PEM))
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
    key = ec.generate_private_key(ec.SECP256R1())
    create_private(path, key.private_bytes(_PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    return load_key(path)


def load_key(path: Path) -> ec.EllipticCurvePrivateKey:
    try:
        key = serialization.load_pem_private_key(path.read_bytes(), password=None)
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
    except (FileNotFoundError, ClusterError):
        return timedelta(0)
    now = datetime.now(UTC)
    is_valid = certificate.not_valid_before_utc <= now <= certificate.not_valid_after_utc
    return certificate.not_valid_after_utc - now if is_valid else timedelta(0)


def certificate_fingerprint(certificate: x509.Certificate) -> bytes:
    return certificate.fingerprint(SHA256())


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
    # The authority cannot be renewed, so it must stay valid if a clock that was ahead is corrected.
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
