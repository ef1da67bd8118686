"""A backup place in MinIO behind a proxy that makes requests fail."""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack

import pytest

from anvil.s3 import retries
from anvil.s3.client import ObjectPath, S3Client
from anvil.s3.connection import S3Connection
from anvil.s3.endpoints import Endpoint
from anvil.s3.request_signing import Credential
from anvil_durability.backup.targets import s3 as s3_target
from anvil_durability.backup.targets.base import BackupFailed, DamagedFile, read_file, write_file
from anvil_durability.backup.targets.s3 import S3Target
from tests.support.ports import free_ports
from tests.support.programs.faulty_proxy import QUICK_FAULTS, Fault, FaultyProxy, faulty_proxy
from tests.support.programs.other_stores import OtherStore, minio

__all__ = ["minio"]

PlaceOpener = Callable[[str], S3Target]

PART_BYTES = 5 << 20
FILES = {"blobs/empty": b"", "blobs/large": os.urandom(PART_BYTES + 1000), "blobs/small": b"small"}


@pytest.fixture
def proxy(minio: OtherStore, monkeypatch: pytest.MonkeyPatch) -> Iterator[FaultyProxy]:
    monkeypatch.setattr(s3_target, "PART_BYTES", PART_BYTES)
    monkeypatch.setattr(retries, "_MAX_SECONDS", 0.01)
    with faulty_proxy(minio.url) as started:
        yield started


@pytest.fixture
def open_place(minio: OtherStore) -> Iterator[PlaceOpener]:
    with ExitStack() as stack:

        def open_at(url: str) -> S3Target:
            minio.s3().create_bucket(Bucket=(name := f"backups-{secrets.token_hex(4)}"))
            connection = S3Connection(Endpoint(url, credential=Credential(minio.access_key, minio.secret_key)))
            stack.callback(connection.close_all)
            return S3Target(S3Client(connection), ObjectPath(name, ""), f"store/{name}/")

        yield open_at


@pytest.mark.parametrize("fault", QUICK_FAULTS)
def test_every_request_is_retried(open_place: PlaceOpener, proxy: FaultyProxy, fault: Fault) -> None:
    place = open_place(proxy.url)
    proxy.fail(fault, only=lambda _: len(proxy.requests) % 2 == 1)
    for name, data in FILES.items():
        write_file(place, name, data)
    assert {entry.name: read_file(place, entry.name) for entry in place.entries("blobs")} == FILES
    for name in FILES:
        place.remove(name)
    assert not list(place.entries("blobs"))
    with pytest.raises(DamagedFile, match="is missing"):
        read_file(place, "blobs/small")


@pytest.mark.parametrize("fault", [Fault.RESET, Fault.SLOW_DOWN])
def test_an_outage_is_waited_for_beyond_the_usual_attempts(
    open_place: PlaceOpener, proxy: FaultyProxy, fault: Fault
) -> None:
    place = open_place(proxy.url)
    proxy.fail(fault, times=30)
    write_file(place, "file", b"content")
    assert len(proxy.requests) == 31
    assert read_file(place, "file") == b"content"


def test_a_response_that_stays_short_is_not_a_damaged_file_and_costs_one_wait(
    open_place: PlaceOpener, proxy: FaultyProxy, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(s3_target, "OUTAGE_SECONDS", 0.5)
    place = open_place(proxy.url)
    write_file(place, "file", b"content")
    proxy.fail(Fault.SHORT_BODY)
    for _ in range(2):
        proxy.requests.clear()
        with pytest.raises(BackupFailed, match="ended early") as raised:
            read_file(place, "file")
        assert not isinstance(raised.value, DamagedFile)
    assert len(proxy.requests) == 5


def test_a_refusal_and_a_wrong_url_are_reported_without_waiting(open_place: PlaceOpener, proxy: FaultyProxy) -> None:
    proxy.fail(Fault.ACCESS_DENIED)
    with pytest.raises(BackupFailed, match="AccessDenied"):
        read_file(open_place(proxy.url), "file")
    assert len(proxy.requests) == 1
    [port] = free_ports(1)
    began = time.monotonic()
    with pytest.raises(BackupFailed, match="does not answer"):
        read_file(open_place(f"http://127.0.0.1:{port}"), "file")
    assert time.monotonic() - began < s3_target.OUTAGE_SECONDS / 2
