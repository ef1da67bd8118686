"""Fixtures every tier shares: a real PostgreSQL, fresh databases, Django connected to a pair of its own.

This module also marks every test outside the quick tiers as `slow`.
"""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
from django.test import override_settings
from hypothesis import HealthCheck, settings
from pytest_django import DjangoDbBlocker

from tests.support.node_process import compile_once
from tests.support.postgres import Cluster, Databases, django_connected_to, test_cluster

QUICK_TIERS = ("conformance", "property", "tidy", "unit")
"""The directories of quick tests. The Makefile lists them too, and a tidy test compares the two lists."""
_QUICK_DIRECTORIES = tuple(Path(__file__).parent / tier for tier in QUICK_TIERS)

compile_once(os.environ)
# Collected tests and loaded modules are long-lived. The default threshold makes the collector scan them too often.
gc.set_threshold(20_000)
# Hypothesis must not fail a test because the machine is busy.
settings.register_profile("untimed", settings(), deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("untimed")
_kill = os.kill


def _kill_one(pid: int, sign: int) -> None:
    assert pid > 1, f"signal {sign} to pid {pid} would reach the tests themselves, or all processes"
    _kill(pid, sign)


os.kill = _kill_one


def pytest_itemcollected(item: pytest.Item) -> None:
    """Marks a test outside the quick tiers as slow, before `-m` selects by marker."""
    if not any(item.path.is_relative_to(directory) for directory in _QUICK_DIRECTORIES):
        item.add_marker(pytest.mark.slow)


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Starts the long upgrade tests first: two processes take the files in order, and the last ones must be short."""
    items.sort(key=lambda item: "upgrade" not in item.path.parts)


@pytest.fixture(scope="session", autouse=True)
def fast_password_hashes() -> Iterator[None]:
    """Avoid 0.4 s of PBKDF2 for each console user that a test creates in this process. Nodes keep the real hasher."""
    hashers = ["tests.support.doubles.fast_hasher.FastHasher"]
    with override_settings(PASSWORD_HASHERS=hashers):
        yield


@pytest.fixture(scope="session")
def postgres_cluster(django_db_blocker: DjangoDbBlocker) -> Cluster:
    """The test process's PostgreSQL server."""
    return test_cluster()


@pytest.fixture
def databases(postgres_cluster: Cluster, django_db_blocker: DjangoDbBlocker) -> Iterator[Databases]:
    """A fresh pair of migrated databases for one test. Django is not connected to them: use the URLs."""
    with django_db_blocker.unblock(), postgres_cluster.databases() as pair:
        yield pair


@pytest.fixture(scope="module")
def module_databases(postgres_cluster: Cluster, django_db_blocker: DjangoDbBlocker) -> Iterator[Databases]:
    """Like `databases`, shared by the tests of a module."""
    with django_db_blocker.unblock(), postgres_cluster.databases() as pair:
        yield pair


@pytest.fixture(scope="session")
def django_db_setup(postgres_cluster: Cluster, django_db_blocker: DjangoDbBlocker) -> Iterator[Databases]:
    """What `@pytest.mark.django_db(databases=["default", "regional"])` runs on: one pair for the session."""
    with django_db_blocker.unblock(), postgres_cluster.databases() as pair, django_connected_to(pair):
        yield pair


@pytest.fixture
def django_database_urls(django_db_setup: Databases) -> Databases:
    """The URLs behind Django's aliases, for tests that need a connection of their own next to the ORM's."""
    return django_db_setup
