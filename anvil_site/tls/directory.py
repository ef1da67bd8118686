"""Finds and reads the files in TLS_DIRECTORY."""

from __future__ import annotations

import os
import re
import ssl
from dataclasses import dataclass, field
from pathlib import Path
from typing import Final

from dataplane.net.trust_store import add_authorities, ca_bundle_path

PAIR_NAMES: Final = (("tls.crt", "tls.key"), ("public.crt", "private.key"), ("fullchain.pem", "privkey.pem"))
"""The names that Kubernetes, MinIO and certbot give to a certificate chain and its key."""
_MAX_FILE_BYTES: Final = 4 << 20
_PEM_BLOCK: Final = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----.+?-----END \1-----", re.DOTALL)


class TlsFileError(Exception):
    """A file in TLS_DIRECTORY cannot be used. The message is intended for the operator."""


class NoCertificateError(TlsFileError):
    """The directory contains neither a certificate nor a key."""


@dataclass(frozen=True, slots=True)
class KeyPair:
    """A certificate chain and a private key in PEM format, not yet validated."""

    chain_path: str
    key_path: str
    chain: str
    key: str = field(repr=False)
    password: str | None = field(default=None, repr=False)


def read_key_pair(directory: Path, password: str | None = None) -> KeyPair:
    """Return the directory's only certificate chain and its key, or raise `TlsFileError`."""
    names = _list(directory)
    complete = [pair for pair in PAIR_NAMES if names.issuperset(pair)]
    if len(complete) > 1 and len({_read(directory / chain) for chain, _ in complete}) > 1:
        raise TlsFileError(f"{directory} contains {' and '.join(chain for chain, _ in complete)}. Keep only one pair.")
    if not complete:
        for pair in PAIR_NAMES:
            for present, missing in (pair, pair[::-1]):
                if present in names:
                    raise TlsFileError(f"{directory} contains {present} but not {missing}. Add that file.")
        expected = ", or ".join(" and ".join(pair) for pair in PAIR_NAMES)
        raise NoCertificateError(f"{directory} contains no certificate. Add {expected}.")
    chain, key = (directory / name for name in complete[0])
    return KeyPair(str(chain), str(key), _read_pem(chain, "CERTIFICATE"), _read_pem(key, "PRIVATE KEY"), password)


def read_authorities(directory: Path, skipped: list[str] | None = None) -> str:
    """Return the certificates in `CAs/` and in cert-manager's `ca.crt`, and add a warning to `skipped` for other files.

    Raise `TlsFileError` if a directory cannot be listed.
    """
    names = _list(directory)
    paths = [directory / "CAs" / name for name in sorted(_list(directory / "CAs"))] if "CAs" in names else []
    if "ca.crt" in names:
        paths.append(directory / "ca.crt")
    found = []
    for path in paths:
        try:
            found.append(_read_authority(path))
        except TlsFileError as error:
            if skipped is not None:
                skipped.append(f"Not trusted as a certificate authority: {error}")
    return "".join(found)


def _read_authority(path: Path) -> str:
    if os.path.isdir(path):  # noqa: PTH112 - Path.is_dir raises PermissionError
        raise TlsFileError(f"{path} is a folder. Move the certificates that you need directly into CAs.")
    if path.name == "ca.crt" and not _read(path).strip():  # cert-manager leaves it empty if the issuer is public.
        return ""
    certificates = _read_pem(path, "CERTIFICATE")
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=certificates)
    except ssl.SSLError:
        raise TlsFileError(f"{path} contains a damaged certificate. Replace or remove the file.") from None
    return certificates


def trust_authorities(directory: Path | None) -> None:
    """Make this process trust the directory's authorities, unless it has inherited them. Raise `TlsFileError`."""
    if directory is None or ca_bundle_path() is not None or not (certificates := read_authorities(directory)):
        return
    try:
        add_authorities(certificates.encode())
    except OSError as error:
        raise TlsFileError(
            f"Cannot add its authorities to those in {error.filename}: {error.strerror}. "
            "Correct or unset the environment variable that names this file."
        ) from None


def _list(directory: Path) -> set[str]:
    """Return the names in a directory, without hidden ones such as the `..data` of a Kubernetes volume."""
    try:
        return {path.name for path in directory.iterdir() if not path.name.startswith(".")}
    except OSError as error:
        raise _unreadable(directory, error) from None


def _read(path: Path) -> bytes:
    try:
        with path.open("rb") as file:
            content = file.read(_MAX_FILE_BYTES + 1)
    except OSError as error:
        raise _unreadable(path, error) from None
    if len(content) > _MAX_FILE_BYTES:
        raise TlsFileError(f"{path} is larger than {_MAX_FILE_BYTES >> 20} MiB. Replace it with a PEM file.")
    return content


def _read_pem(path: Path, label: str) -> str:
    """Return the file's PEM blocks whose label ends with `label`."""
    # PEM is ASCII, so dropping all other bytes also decodes UTF-16 and removes a byte-order mark.
    text = _read(path).translate(None, b"\0\r").decode("ascii", "ignore")
    blocks = list(_PEM_BLOCK.finditer(text))
    if len(blocks) != text.count("-----BEGIN "):
        raise TlsFileError(f"{path} is incomplete: a BEGIN line has no END line. Copy the file again.")
    if not (wanted := [block[0] for block in blocks if block[1].endswith(label)]):
        raise TlsFileError(
            f"{path} contains no {label.lower()} in PEM format (-----BEGIN {label}-----). "
            "Replace the file, or convert it with openssl if it is in DER or PKCS #12 format."
        )
    return "\n".join(wanted) + "\n"


def _unreadable(path: Path, error: OSError) -> TlsFileError:
    denied = isinstance(error, PermissionError)
    advice = "Make it readable for the account that runs Anvil." if denied else "Check the path."
    return TlsFileError(f"Cannot read {path}: {error.strerror}. {advice}")
