"""Simulates a PersonalDB device that edits a file with sqlite3 and syncs it with `anvil personaldb`."""

from __future__ import annotations

import json
import os
import sqlite3
import subprocess
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path
from typing import Any

import psycopg

from anvil_durability.databases.postgres import REGIONAL_DATABASE, running_socket_dir, socket_url
from tests.support.node_process import PRESENT, Software, compile_once
from tests.support.s3_node import App, S3Node

SCHEMA = "CREATE TABLE notes (id INTEGER PRIMARY KEY, title TEXT, body TEXT)"


class Device:
    """A folder of a person, and what is done there."""

    def __init__(self, folder: Path, app: App, software: Software = PRESENT) -> None:
        folder.mkdir()
        self.software = software
        self.folder, self.file = folder, folder / "notes.db"
        self.environment = {
            **os.environ,
            "AWS_ENDPOINT_URL": app.url,
            "AWS_ACCESS_KEY_ID": app.access_key,
            "AWS_SECRET_ACCESS_KEY": app.secret_key,
            "AWS_REGION": app.region,
        }
        compile_once(self.environment)

    def use(self, app: App) -> None:
        """Another node from now on."""
        self.environment["AWS_ENDPOINT_URL"] = app.url

    def start(self, *arguments: str) -> subprocess.Popen[str]:
        command = self.software.command("personaldb", *arguments)
        pipe = subprocess.PIPE
        return subprocess.Popen(command, cwd=self.folder, env=self.environment, stdout=pipe, stderr=pipe, text=True)

    def run(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        with self.start(*arguments) as process:
            stdout, stderr = process.communicate()
        return subprocess.CompletedProcess(process.args, process.returncode, stdout, stderr)

    def anvil(self, *arguments: str) -> list[dict[str, Any]]:
        done = self.run(*arguments, "--json")
        assert done.returncode == 0, done.stderr
        return [json.loads(line) for line in done.stdout.splitlines()]

    def refusal(self, *arguments: str) -> str:
        done = self.run(*arguments)
        assert done.returncode == 1, done.stdout
        return done.stderr

    def sql(self, text: str, *values: Any) -> list[Any]:
        with closing(sqlite3.connect(self.file)) as database, database:
            return database.execute(text, values).fetchall()


@contextmanager
def unprotected(s3_node: S3Node, group: str) -> Iterator[None]:
    """Hide the group, so that its objects can be damaged as earlier versions allowed."""
    socket_dir = running_socket_dir(s3_node.process.storage[0] / "postgres")
    assert socket_dir is not None
    rename = "UPDATE personaldb_group SET name = %s WHERE name = %s"
    with psycopg.connect(socket_url(socket_dir, REGIONAL_DATABASE), autocommit=True) as connection:
        connection.execute(rename, (f"hidden-{group}", group))
        yield
        connection.execute(rename, (group, f"hidden-{group}"))
