"""Provides pytest fixtures with a real node. pytest loads this plugin automatically, and nothing starts until used."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Mapping
from typing import Any

import pytest
from anvil_store.testing import TemporaryNode, temporary_node


@pytest.fixture(scope="session")
def anvil_options() -> Mapping[str, str]:
    """The node's options. Override this fixture to set variables such as REGION or DEFAULT_BUCKETS."""
    return {}


@pytest.fixture(scope="session")
def anvil_node(anvil_options: Mapping[str, str]) -> Iterator[TemporaryNode]:
    """An Anvil node that all tests of the session share."""
    with temporary_node(anvil_options) as node:
        yield node


@pytest.fixture(scope="session")
def anvil_s3(anvil_node: TemporaryNode) -> Iterator[Any]:
    """An S3 client with full access to the node."""
    with contextlib.closing(anvil_node.client()) as client:
        yield client


@pytest.fixture
def anvil_bucket(anvil_s3: Any) -> str:
    """The name of a new, empty bucket. It is deleted with the node."""
    name, region = f"test-{os.urandom(8).hex()}", anvil_s3.meta.region_name
    location = {} if region == "us-east-1" else {"CreateBucketConfiguration": {"LocationConstraint": region}}
    anvil_s3.create_bucket(Bucket=name, **location)
    return name


@pytest.fixture
def anvil_env(anvil_node: TemporaryNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """Point AWS clients that are created during the test at the node."""
    for name in [name for name in os.environ if name.startswith("AWS_")]:
        monkeypatch.delenv(name)
    no_files = dict.fromkeys(("AWS_CONFIG_FILE", "AWS_SHARED_CREDENTIALS_FILE"), os.devnull)
    for name, value in (anvil_node.environment | no_files).items():
        monkeypatch.setenv(name, value)
    with contextlib.suppress(ImportError):
        monkeypatch.setattr("boto3.DEFAULT_SESSION", None)  # It caches the credentials of its first client.


@pytest.fixture
def anvil_storage(anvil_node: TemporaryNode, anvil_bucket: str, anvil_env: None) -> Iterator[Any]:
    """Django's default storage, which uses `anvil_bucket` during the test. It requires django-storages."""
    from django.conf import settings  # noqa: PLC0415
    from django.core.files.storage import storages  # noqa: PLC0415
    from django.test import override_settings  # noqa: PLC0415

    with override_settings(STORAGES={**settings.STORAGES, "default": anvil_node.django_storage(anvil_bucket)}):
        yield storages["default"]
