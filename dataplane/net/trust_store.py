"""Adds certificate authorities to those that a process and its children trust in outgoing connections.

Each TLS library reads its trusted certificates from a file that an environment variable names. Setting those variables
at startup covers `ssl`, aiohttp, requests (and so Authlib and hvac), botocore, gRPC and libldap. The files are in
memory, so they survive a failed drive and the cleanup of temporary files.
"""

from __future__ import annotations

import json
import os
import ssl
from functools import cache
from pathlib import Path
from typing import Final

from dataplane.memory_file import create_memory_file

_VARIABLES: Final = ("SSL_CERT_FILE", "REQUESTS_CA_BUNDLE", "GRPC_DEFAULT_SSL_ROOTS_FILE_PATH", "LDAPTLS_CACERT")
_OVERRIDES: Final = ("AWS_CA_BUNDLE", "VAULT_CACERT")
"""Variables that take precedence over REQUESTS_CA_BUNDLE. They are extended only if they are set."""
_ORIGINALS: Final = "ANVIL_ORIGINAL_CA_FILES"
"""The variable that records the replaced values, for a child that may not open its parent's descriptors."""


def ca_bundle_path() -> str | None:
    """Return a PEM file with the system's and the added authorities, or None if none were added.

    Only a library that ignores the environment needs it.
    """
    path = os.environ.get("SSL_CERT_FILE", "")
    return path if _ORIGINALS in os.environ and os.access(path, os.R_OK) else None


def add_authorities(certificates: bytes) -> None:
    """Trust the PEM `certificates` too. Raise OSError if a variable names a file that cannot be read.

    Call this before importing aiohttp, which creates its default context on import.
    """
    current = {name: value for name in (*_VARIABLES, *_OVERRIDES) if (value := os.environ.get(name))}
    originals: dict[str, str] = json.loads(os.environ.get(_ORIGINALS) or json.dumps(current))
    sources = dict.fromkeys(_VARIABLES, originals.get("SSL_CERT_FILE") or system_bundle()) | originals
    bundles = {source: _memory_file(_read(Path(source)) + b"\n" + certificates) for source in set(sources.values())}
    os.environ.update({name: bundles[source] for name, source in sources.items()})
    os.environ[_ORIGINALS] = json.dumps(originals)


@cache
def client_context() -> ssl.SSLContext:
    """Return the context for outgoing connections. It is shared, because loading the authorities takes 0.1 s."""
    return ssl.create_default_context()


def system_bundle() -> str:
    for path in (ssl.get_default_verify_paths().openssl_cafile, "/etc/ssl/certs/ca-certificates.crt"):
        if Path(path).is_file():
            return path
    import certifi  # noqa: PLC0415 - only for a system without a bundle

    return certifi.where()


def _read(source: Path) -> bytes:
    """Return the content of a bundle, or of a directory that `openssl rehash` has indexed."""
    files = sorted(source.glob("*.[0-9]")) if source.is_dir() else [source]
    return b"\n".join(file.read_bytes() for file in files)


def _memory_file(content: bytes) -> str:
    """Return the path of a file that exists until this process exits."""
    path = Path(f"/proc/{os.getpid()}/fd/{create_memory_file('anvil-authorities')}")
    path.write_bytes(content)
    return str(path)
