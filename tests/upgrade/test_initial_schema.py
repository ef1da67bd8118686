"""A database that is loaded from the shipped dump equals one that ran every migration."""

from __future__ import annotations

from collections.abc import Callable, Iterator

import psycopg
import pytest

from anvil_durability.databases.initial_schema import dump_path, load_initial_schema
from anvil_site.generate_schema import dump, run_migrations
from tests.support.postgres import test_cluster
from tests.upgrade.checkout import only_for_last_release

pytestmark = only_for_last_release()

RELATIONS = """
    SELECT regexp_replace(relname, '\\d{8}', 'DAY'), relkind, reloptions, attname, atttypid::regtype::text, attstorage
    FROM pg_class JOIN pg_attribute ON attrelid = oid
    WHERE relnamespace = 'public'::regnamespace AND relkind IN ('r', 'p') AND attnum > 0 AND NOT attisdropped
    ORDER BY relname, attnum
"""


@pytest.fixture
def new_database() -> Iterator[Callable[[], str]]:
    names: list[str] = []

    def create() -> str:
        names.append(f"initial_schema_{len(names)}")
        return test_cluster().create(names[-1])

    yield create
    for name in names:
        test_cluster().drop(name)


def columns(url: str) -> list[tuple[object, ...]]:
    with psycopg.connect(url) as connection:
        return connection.execute(RELATIONS).fetchall()


def test_the_dumps_match_the_migrations(new_database: Callable[[], str]) -> None:
    migrated = {"default": new_database(), "regional": new_database()}
    run_migrations(migrated)
    for alias, url in migrated.items():
        assert dump_path(alias).read_text().splitlines() == dump(url, alias).splitlines(), "Run `make schema`."
        loaded = new_database()
        load_initial_schema(loaded, alias)
        assert columns(loaded) == columns(url)


@pytest.mark.parametrize("statement", ["CREATE TABLE django_migrations (id int)", "CREATE EXTENSION vector"])
def test_a_database_that_is_not_empty_is_left_to_the_migrations(
    new_database: Callable[[], str], statement: str
) -> None:
    url = new_database()
    with psycopg.connect(url) as connection:
        connection.execute(statement)
    before = columns(url)
    load_initial_schema(url, "regional")
    assert columns(url) == before
