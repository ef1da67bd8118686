"""The files in TLS_DIRECTORY: which are accepted, how faults are explained, and what a reload keeps."""

from __future__ import annotations

import logging
import os
import shutil
import ssl
from collections.abc import Callable, Iterator
from datetime import UTC, datetime
from pathlib import Path

import pytest
import trustme
from cryptography.hazmat.primitives import serialization

from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options
from anvil_site.tls.certificate import load_certificate
from anvil_site.tls.directory import PAIR_NAMES, TlsFileError, read_authorities, read_key_pair
from anvil_site.tls.reloading import CertificateReloader, SharedCertificate, open_certificate
from tests.support.tls import Authority

PAST = datetime(2020, 1, 1, tzinfo=UTC)


@pytest.fixture
def authority(tmp_path: Path) -> Authority:
    return Authority(tmp_path)


@pytest.fixture
def directory(authority: Authority, tmp_path: Path) -> Path:
    authority.issue(tmp_path / "tls", "first.test")
    return tmp_path / "tls"


@pytest.fixture
def shared(directory: Path) -> Iterator[SharedCertificate]:
    opened = open_certificate(directory, required=True)
    assert opened is not None
    yield opened
    os.close(opened.descriptor)


@pytest.mark.parametrize("names", PAIR_NAMES)
@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16"])
def test_each_naming_convention_and_encoding_is_read(directory: Path, names: tuple[str, str], encoding: str) -> None:
    for old, new in zip(PAIR_NAMES[0], names, strict=True):
        path = (directory / old).rename(directory / new)
        path.write_text(f"subject=Müller\n{path.read_text()}", encoding=encoding, newline="\r\n")
    assert load_certificate(read_key_pair(directory)).names == ("first.test",)


def encrypt_key(directory: Path) -> None:
    key = serialization.load_pem_private_key((directory / "tls.key").read_bytes(), None)
    encryption = serialization.BestAvailableEncryption(b"passphrase")
    encrypted = key.private_bytes(serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, encryption)
    (directory / "tls.key").write_bytes(encrypted)


def other_key(kind: trustme.KeyType) -> Callable[[Path], object]:
    return lambda directory: trustme.CA(key_type=kind).private_key_pem.write_to_path(directory / "tls.key")


def edit(name: str, change: Callable[[str], str]) -> Callable[[Path], object]:
    return lambda directory: (directory / name).write_text(change((directory / name).read_text()))


@pytest.mark.parametrize(
    ("damage", "message"),
    [
        (shutil.rmtree, "Cannot read .*tls: No such file"),
        (lambda directory: (directory / "tls.key").unlink(), "contains tls.crt but not tls.key"),
        (lambda directory: [(directory / name).touch() for name in PAIR_NAMES[1]], "tls.crt and public.crt"),
        (encrypt_key, "tls.key is encrypted"),
        (other_key(trustme.KeyType.ECDSA), "tls.key is not the key of"),
        (other_key(trustme.KeyType.RSA), "tls.key is not the key of"),
        (edit("tls.crt", lambda text: ""), "tls.crt contains no certificate in PEM format"),
        (edit("tls.crt", lambda text: text + text[:200]), "tls.crt is incomplete"),
        (edit("tls.crt", lambda text: text[:40] + text[200:]), "tls.crt contains a damaged certificate"),
        (edit("tls.key", lambda text: text[:40] + text[80:]), "OpenSSL rejects .*tls.key"),
    ],
)
def test_unusable_files_prevent_a_start_but_do_not_replace_a_certificate(
    directory: Path,
    shared: SharedCertificate,
    caplog: pytest.LogCaptureFixture,
    damage: Callable[[Path], object],
    message: str,
) -> None:
    workers = [CertificateReloader(shared, reports=slot == 0) for slot in range(2)]
    damage(directory)
    with pytest.raises(TlsFileError, match=message) as refused:
        open_certificate(directory, required=False)
    for worker in workers * 2:
        worker.check()
        assert (worker.current.names, worker.problem) == (("first.test",), str(refused.value))
    assert [record.levelno for record in caplog.records] == [logging.ERROR]


@pytest.mark.parametrize("validity", [{"not_after": PAST}, {"not_before": PAST.replace(year=2500)}])
def test_a_valid_certificate_is_replaced_only_by_a_valid_one(
    authority: Authority, directory: Path, shared: SharedCertificate, validity: dict[str, datetime]
) -> None:
    worker = CertificateReloader(shared, reports=True)
    authority.issue(directory, "invalid.test", **validity)
    worker.check()
    assert worker.current.names == ("first.test",)
    assert "-01-01 00:00 UTC" in worker.problem
    authority.issue(directory, "b.test")
    worker.check()
    assert (worker.current.names, worker.problem) == (("b.test",), "")
    shutil.rmtree(directory)
    assert CertificateReloader(shared, reports=False).current.names == ("b.test",), "a restarted worker has it too"


def test_a_missing_certificate_never_turns_tls_off_by_accident(authority: Authority, tmp_path: Path) -> None:
    with pytest.raises(TlsFileError, match="contains no certificate"):
        open_certificate(tmp_path, required=False)
    authority.trust_in(tmp_path)
    with pytest.raises(TlsFileError, match="set TLS_REQUIRED=false"):
        open_certificate(tmp_path, required=True)
    assert open_certificate(tmp_path, required=False) is None


def test_authorities_are_read_from_both_places(authority: Authority, directory: Path) -> None:
    authority.trust_in(directory)
    (directory / "CAs" / "..data").mkdir()
    trustme.CA().cert_pem.write_to_path(directory / "ca.crt")
    assert len(ssl.create_default_context(cadata=read_authorities(directory)).get_ca_certs()) == 2
    (directory / "CAs" / "company.cer").write_bytes(ssl.PEM_cert_to_DER_cert(authority.file.read_text()))
    (directory / "CAs" / "old").mkdir()
    trustme.CA().cert_pem.write_to_path(directory / "CAs" / "old" / "retired.crt")
    shutil.copy(directory / "tls.key", directory / "CAs")
    skipped: list[str] = []
    assert read_authorities(directory, skipped).count("BEGIN") == 2
    for name, warning in zip(("company.cer", "old", "tls.key"), skipped, strict=True):
        assert f"CAs/{name} " in warning


def test_a_pair_may_exist_under_two_names(directory: Path) -> None:
    for old, new in zip(*PAIR_NAMES[:2], strict=True):
        shutil.copy(directory / old, directory / new)
    assert load_certificate(read_key_pair(directory)).names == ("first.test",)


def test_an_encrypted_key_is_loaded_and_reloaded_with_its_password(authority: Authority, directory: Path) -> None:
    encrypt_key(directory)
    with pytest.raises(TlsFileError, match="Correct TLS_KEY_PASSWORD"):
        open_certificate(directory, required=True, password="wrong")
    shared = open_certificate(directory, required=True, password="passphrase")
    assert shared is not None
    worker = CertificateReloader(shared, reports=True)
    authority.issue(directory, "second.test")
    encrypt_key(directory)
    worker.check()
    os.close(shared.descriptor)
    assert worker.current.names == ("second.test",)


@pytest.mark.parametrize(
    ("names", "bound", "host"),
    [
        (("s3.test", "127.0.0.1"), "0.0.0.0", "127.0.0.1"),
        (("localhost",), "127.0.0.1", "localhost"),
        (("*.s3.test", "s3.test"), "0.0.0.0", "s3.test"),
        (("localhost", "s3.test"), "192.0.2.1", "s3.test"),
        (("s3.test",), "127.0.0.1", "127.0.0.1"),
        (("::1",), "::", "[::1]"),
    ],
)
def test_urls_prefer_a_host_that_the_certificate_covers(
    authority: Authority, tmp_path: Path, names: tuple[str, ...], bound: str, host: str
) -> None:
    authority.issue(tmp_path, *names)
    assert load_certificate(read_key_pair(tmp_path)).url(bound, 443) == f"https://{host}:443"


def test_a_public_address_that_the_node_would_refuse_is_an_error() -> None:
    environ = {"TLS_DIRECTORY": "/etc/anvil/tls", "PUBLIC_API_ADDR": "s3.test:9000"}
    with pytest.raises(InvalidOptions, match=r"write https://s3\.test:9000"):
        load_options(environ)
    assert load_options({**environ, "TLS_REQUIRED": "false"}).public_api == "http://s3.test:9000"
