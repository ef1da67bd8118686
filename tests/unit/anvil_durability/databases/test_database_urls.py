"""PostgreSQL URLs in the forms that libpq takes."""

from __future__ import annotations

from typing import Any

import pytest
from psycopg.conninfo import conninfo_to_dict

from anvil_durability.databases.database_urls import DatabaseUrlError, django_database, to_writable


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        (
            "postgresql://anvil:p%40ss@db:5433/anvil_global?sslmode=require",
            {
                "NAME": "anvil_global",
                "USER": "anvil",
                "PASSWORD": "p@ss",
                "HOST": "db",
                "PORT": "5433",
                "OPTIONS": {"sslmode": "require"},
            },
        ),
        (
            "postgres://anvil@/global?host=%2Fvar%2Frun%2Fanvil",
            {"NAME": "global", "USER": "anvil", "PASSWORD": "", "HOST": "/var/run/anvil", "PORT": "", "OPTIONS": {}},
        ),
        ("postgresql://u:p#w@db/x", {"PASSWORD": "p#w", "HOST": "db", "NAME": "x"}),
        ("postgresql://[::1]/x", {"HOST": "::1", "NAME": "x"}),
        ("postgresql://[::1]:5433/x", {"HOST": "::1", "PORT": "5433"}),
        (
            "postgres://u:p@db1:5432,db2:5433/g?target_session_attrs=primary",
            {
                "HOST": "db1,db2",
                "PORT": "5432,5433",
                "USER": "u",
                "NAME": "g",
                "OPTIONS": {"target_session_attrs": "primary"},
            },
        ),
        (
            "postgresql://db1,[fd00::2]:5433/g",
            {"HOST": "db1,fd00::2", "PORT": ",5433", "OPTIONS": {"target_session_attrs": "read-write"}},
        ),
        (
            "postgresql:///g?host=db1,db2",
            {"HOST": "db1,db2", "PORT": "", "OPTIONS": {"target_session_attrs": "read-write"}},
        ),
    ],
)
def test_url_components_map_to_django_settings(url: str, expected: dict[str, Any]) -> None:
    database = django_database(url)
    assert {name: database[name] for name in expected} == expected
    assert database["ENGINE"] == "anvil_durability.databases.backend"
    assert database["CONN_MAX_AGE"] == 0


def test_a_pool_is_bounded() -> None:
    assert django_database("postgresql:///x", pool_size=7)["OPTIONS"]["pool"]["max_size"] == 7


@pytest.mark.parametrize(
    "url",
    [
        "",
        "mysql://u:hunter2@h/d",
        "postgresql://h",
        "postgresql://h:port/d",
        "postgresql://a:1,h:70000/d",
        "sqlite:///x",
    ],
)
def test_invalid_urls_are_refused_without_revealing_the_password(url: str) -> None:
    with pytest.raises(DatabaseUrlError) as refused:
        django_database(url)
    assert "hunter2" not in str(refused.value)


@pytest.mark.parametrize("url", ["postgresql://u@db/g", "postgresql://a,b/g?target_session_attrs=any"])
def test_an_unambiguous_url_is_unchanged(url: str) -> None:
    assert to_writable(url) == url


def test_a_multi_host_url_selects_the_writable_server() -> None:
    """By libpq too, which reads the URL itself."""
    given = conninfo_to_dict(to_writable("postgresql://u@a:1,b:2/g?sslmode=require"))
    assert given == {
        "user": "u",
        "host": "a,b",
        "port": "1,2",
        "dbname": "g",
        "sslmode": "require",
        "target_session_attrs": "read-write",
    }
