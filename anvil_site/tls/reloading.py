"""Keeps the certificate of a running node up to date with the files in TLS_DIRECTORY.

The last usable pair is kept in shared memory, so a worker can restart while the files are broken.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import fcntl
import json
import logging
import os
import ssl
from collections.abc import Iterator
from pathlib import Path
from typing import Final

from anvil_site.tls.certificate import ServerCertificate, load_certificate
from anvil_site.tls.directory import KeyPair, NoCertificateError, TlsFileError, read_authorities, read_key_pair
from dataplane.memory_file import create_memory_file

logger = logging.getLogger("anvil_site.tls.reloading")

CHECK_SECONDS: Final = 10.0


@dataclasses.dataclass(frozen=True, slots=True)
class SharedCertificate:
    """The last usable key pair, in a memory file that the supervisor creates and the workers inherit."""

    descriptor: int

    def load(self) -> ServerCertificate:
        with self._locked():
            content = os.pread(self.descriptor, os.fstat(self.descriptor).st_size, 0)
        return load_certificate(KeyPair(**json.loads(content.partition(b"\n")[0])))

    def store(self, certificate: ServerCertificate) -> None:
        with self._locked():
            os.pwrite(self.descriptor, json.dumps(dataclasses.asdict(certificate.pair)).encode() + b"\n", 0)

    @contextlib.contextmanager
    def _locked(self) -> Iterator[None]:
        fcntl.lockf(self.descriptor, fcntl.LOCK_EX)
        try:
            yield
        finally:
            fcntl.lockf(self.descriptor, fcntl.LOCK_UN)


def open_certificate(
    directory: Path | None, *, required: bool, password: str | None = None
) -> SharedCertificate | None:
    """Load the certificate of a starting node, or return None if it serves only HTTP. Raise `TlsFileError`."""
    if directory is None:
        return None
    try:
        certificate = load_certificate(read_key_pair(directory, password))
    except NoCertificateError as error:
        if not read_authorities(directory):
            raise
        if required:
            raise TlsFileError(f"{error} To use only its authorities and serve HTTP, set TLS_REQUIRED=false.") from None
        return None
    if certificate.validity_problem():
        logger.warning("Clients will reject the TLS certificate", extra={"certificate": certificate.describe()})
    shared = SharedCertificate(create_memory_file("anvil-certificate"))
    shared.store(certificate)
    return shared


class CertificateReloader:
    """A worker's current certificate. A new one applies to new connections and does not affect open ones."""

    def __init__(self, shared: SharedCertificate, *, reports: bool) -> None:
        """Start with the shared certificate. Only one worker `reports`, so that the node logs each event once."""
        self._shared = shared
        self._reports = reports
        self._requested = asyncio.Event()
        self.current = shared.load()
        self._directory = Path(self.current.pair.chain_path).parent
        self.problem = ""
        """The reason why the files are not in use, or "" if they are."""

    def context(self) -> ssl.SSLContext:
        return self.current.context

    def request_check(self) -> None:
        self._requested.set()

    async def run(self) -> None:
        """Check the files periodically and on request, until cancelled."""
        while True:
            self._requested.clear()
            await asyncio.to_thread(self.check)
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(CHECK_SECONDS):
                    await self._requested.wait()

    def check(self) -> None:
        """Switch to the files' certificate if it has changed and is usable."""
        try:
            if (pair := read_key_pair(self._directory, self.current.pair.password)) != self.current.pair:
                self._replace(load_certificate(pair))
        except (TlsFileError, OSError) as error:
            if self._reports and str(error) != self.problem:
                logger.error("TLS certificate not reloaded; keeping the previous one", extra={"reason": str(error)})
            self.problem = str(error)
        else:
            self.problem = ""

    def _replace(self, certificate: ServerCertificate) -> None:
        if (problem := certificate.validity_problem()) and not self.current.validity_problem():
            raise TlsFileError(f"{certificate.pair.chain_path} {problem}. Check the file and this machine's clock.")
        self._shared.store(certificate)
        self.current = certificate
        if self._reports:
            logger.info("TLS certificate reloaded", extra={"certificate": certificate.describe()})
