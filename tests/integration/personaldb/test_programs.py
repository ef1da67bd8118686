"""Files of real programs, which two devices write to offline: what belongs together stays together."""

from __future__ import annotations

import random
import sqlite3
import subprocess
import sys
from contextlib import closing
from pathlib import Path
from typing import Any

import pytest

pytest.importorskip("apsw")

from anvil.personaldb.engine.declarations import Declarations
from anvil.personaldb.engine.sync import SharedFile
from anvil.personaldb.engine.verify import verify
from tests.support.doubles.memory_group import MemoryGroup

BROWSER = """
    PRAGMA journal_mode = WAL;
    CREATE TABLE urls (id INTEGER PRIMARY KEY AUTOINCREMENT, url LONGVARCHAR);
    CREATE TABLE visits (id INTEGER PRIMARY KEY AUTOINCREMENT, url INTEGER NOT NULL, from_visit INTEGER);
    CREATE TABLE context_annotations (visit_id INTEGER PRIMARY KEY, duration INTEGER);
    CREATE TABLE cookies (host_key TEXT NOT NULL, name TEXT NOT NULL, value TEXT NOT NULL);
    CREATE UNIQUE INDEX cookies_unique_index ON cookies (host_key, name);
"""
VISITS = """
    SELECT urls.url, before.url, duration FROM visits JOIN urls ON urls.id = visits.url
    JOIN context_annotations ON visit_id = visits.id LEFT JOIN visits v ON v.id = visits.from_visit
    LEFT JOIN urls before ON before.id = v.url ORDER BY urls.url
"""
DJANGO = """
import sys
import django
from django.conf import settings
from django.core.management import call_command
files = {name: {"ENGINE": "django.db.backends.sqlite3", "NAME": name + "/file.db"} for name in ("laptop", "phone")}
apps = ["admin", "auth", "contenttypes", "sessions", "messages"]
settings.configure(
    DATABASES={**files, "default": {}}, USE_TZ=True, INSTALLED_APPS=["django.contrib." + app for app in apps]
)
django.setup()
from django.contrib.admin.models import LogEntry
from django.contrib.auth.models import Group, User
if sys.argv[1] == "migrate":
    call_command("migrate", database="laptop", verbosity=0)
for name in files if sys.argv[1] == "add" else ():
    for person in (name, "ann"):
        user = User.objects.using(name).create(username=person, password=name)
        user.groups.add(Group.objects.using(name).get_or_create(name=person + "s")[0])
        LogEntry.objects.using(name).create(user=user, action_flag=1, object_repr=person + " on " + name)
if sys.argv[1] == "read":
    for name in files:
        call_command("migrate", database=name, verbosity=0)
        print(sorted((str(one), one.user.username) for one in LogEntry.objects.using(name)))
"""


class Devices:
    def __init__(self, folder: Path, schema: str = "", **declared: Any) -> None:
        self.folder, group = folder, MemoryGroup(random.Random(1))
        self.paths = [folder / name / "file.db" for name in ("laptop", "phone")]
        for path in self.paths:
            path.parent.mkdir()
        self.files = [SharedFile(path, group, Declarations(**declared)) for path in self.paths]
        if schema:
            self.run(0, schema)

    def run(self, number: int, script: str) -> None:
        with closing(sqlite3.connect(self.paths[number])) as database:
            database.executescript(script)

    def request(self, query: str) -> list[Any]:
        """The same on both."""
        answers = []
        for path in self.paths:
            with closing(sqlite3.connect(path)) as database:
                answers.append(database.execute(query).fetchall())
        assert answers[0] == answers[1]
        return answers[0]

    def sync(self) -> None:
        for number in (0, 1, 0):
            self.files[number].sync()
        assert self.request("PRAGMA integrity_check") == [("ok",)]
        assert self.request("PRAGMA foreign_key_check") == []
        assert [verify(path).faults for path in self.paths] == [(), ()]

    def django(self, what: str) -> list[str]:
        command = [sys.executable, "-c", DJANGO, what]
        return subprocess.run(command, cwd=self.folder, check=True, capture_output=True, text=True).stdout.splitlines()


def test_visits_of_a_browser_lead_to_their_pages(tmp_path: Path) -> None:
    devices = Devices(tmp_path, BROWSER)
    devices.files[0].create()
    devices.files[1].sync()
    for number, place in enumerate(("home", "work")):
        devices.run(
            number,
            f"""
            INSERT INTO urls (url) VALUES ('{place}'), ('{place}/next');
            INSERT INTO visits (url, from_visit) VALUES (1, 0), (2, 1);
            INSERT INTO context_annotations VALUES (1, 10), (2, 20);
            INSERT INTO cookies VALUES ('{place}', 'seen', 'yes'), ('both', 'seen', '{place}');
            """,
        )
    devices.sync()
    assert devices.request(VISITS) == [
        ("home", None, 10),
        ("home/next", "home", 20),
        ("work", None, 10),
        ("work/next", "work", 20),
    ]
    assert devices.request("SELECT host_key FROM cookies ORDER BY host_key") == [("both",), ("home",), ("work",)]
    devices.run(
        1, "DELETE FROM cookies WHERE host_key = 'home'; UPDATE cookies SET value = 'no' WHERE host_key = 'work'"
    )
    devices.sync()
    assert devices.request("SELECT host_key, value FROM cookies ORDER BY host_key") == [
        ("both", "home"),
        ("work", "no"),
    ]


def test_people_of_a_django_project_keep_what_is_theirs(tmp_path: Path) -> None:
    devices = Devices(tmp_path, same_rows=["auth_user"])
    devices.django("migrate")
    devices.files[0].create()
    devices.files[1].sync()
    devices.django("add")
    devices.sync()
    names = [(f"Added “{one} on {at}”.", one) for at in ("laptop", "phone") for one in ("ann", at)]
    assert devices.django("read") == [str(sorted(names))] * 2
    assert devices.request(
        "SELECT username, name FROM auth_user u JOIN auth_user_groups ON user_id = u.id "
        "JOIN auth_group g ON group_id = g.id ORDER BY username"
    ) == [("ann", "anns"), ("laptop", "laptops"), ("phone", "phones")]


def test_rows_that_go_on_with_another_follow_it(tmp_path: Path) -> None:
    devices = Devices(
        tmp_path,
        "CREATE TABLE place (id INTEGER PRIMARY KEY, name TEXT);"
        "CREATE TABLE bar (place_ptr INTEGER PRIMARY KEY REFERENCES place, beer TEXT);"
        "CREATE TABLE _photo (id INTEGER PRIMARY KEY, file TEXT, place INTEGER REFERENCES place)",
    )
    devices.files[0].create()
    devices.files[1].sync()
    for number, name in enumerate(("Anchor", "Bell")):
        devices.run(
            number,
            f"INSERT INTO place VALUES (1, '{name}'); INSERT INTO bar VALUES (1, 'of {name}');"
            "INSERT INTO _photo VALUES (1, 'door.jpg', 1)",
        )
    devices.sync()
    joined = (
        "SELECT name, beer, file FROM place p JOIN bar ON place_ptr = p.id JOIN _photo f ON place = p.id ORDER BY 1"
    )
    assert devices.request(joined) == [("Anchor", "of Anchor", "door.jpg"), ("Bell", "of Bell", "door.jpg")]
