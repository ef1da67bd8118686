"""Fixtures every tier shares: a real PostgreSQL, fresh databases, Django connected to a pair of its own."""

from __future__ import annotations

import atexit
import gc
import logging
import os
import tempfile
from collections.abc import Iterator

import pytest
from django.test import override_settings
from hypothesis import HealthCheck, settings
from pytest_django import DjangoDbBlocker

from anvil_site.python_versions import align_standard_library
from dataplane.contracts.log_lines import FAILURE_LOGGER
from tests.support.node_process import compile_once
from tests.support.postgres import Cluster, Databases, django_connected_to, test_cluster

pytest_plugins = [
    "tests.support.module_directories",
    "tests.support.seeds",
    "tests.support.skips",
    "tests.support.tiers",
]

align_standard_library()
compile_once(os.environ)
# After a fork, gRPC would restart its thread pool from the forking thread, which may be in a test's network namespace.
# All later gRPC connections of this process would then start there.
os.environ["GRPC_ENABLE_FORK_SUPPORT"] = "0"
# Tests that damage shard files or roll back must not depend on their duration. Set 0.2 to run others with packs.
os.environ.setdefault("PACK_AFTER_SECONDS", "86400")
# A node notes the mount points of its stores there, and a later run may use the same paths.
_state = tempfile.TemporaryDirectory(prefix="anvil-state-", ignore_cleanup_errors=True)
atexit.register(_state.cleanup)
os.environ["XDG_STATE_HOME"] = _state.name
# Collected tests and loaded modules are long-lived. The default threshold makes the collector scan them too often.
gc.set_threshold(20_000)
# Hypothesis must not fail a test because the machine is busy, and its examples depend only on the run's seed.
settings.register_profile(
    "untimed", deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=False, database=None
)
settings.load_profile("untimed")
_kill = os.kill


def _kill_one(pid: int, sign: int) -> None:
    assert pid > 1, f"signal {sign} to pid {pid} would reach the tests themselves, or all processes"
    _kill(pid, sign)


os.kill = _kill_one


def pytest_collection_finish() -> None:
    """Exclude the collected tests and loaded modules from garbage collection. Scanning them takes a second."""
    gc.freeze()


@pytest.fixture(scope="session", autouse=True)
def fast_password_hashes() -> Iterator[None]:
    """Avoid 0.4 s of PBKDF2 for each console user that a test creates in this process. Nodes keep the real hasher."""
    hashers = ["tests.support.doubles.fast_hasher.FastHasher"]
    with override_settings(PASSWORD_HASHERS=hashers):
        yield


@pytest.fixture(autouse=True)
def failure_logger_is_restored() -> Iterator[None]:
    """Configuring the logs enables the records of failed requests, which `caplog` would give to all later tests."""
    logger = logging.getLogger(FAILURE_LOGGER)
    level, propagates = logger.level, logger.propagate
    yield
    logger.setLevel(level)
    logger.propagate = propagates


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
