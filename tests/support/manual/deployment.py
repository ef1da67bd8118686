"""Prerequisites that several pages of the manual share: databases, a first app and a bucket with an object."""

from __future__ import annotations

import json
import secrets
from urllib.parse import quote

from psycopg.conninfo import conninfo_to_dict

from tests.support.manual.blocks import shell_block
from tests.support.manual.machine import Machine
from tests.support.postgres import Cluster, Databases
from tests.support.s3_node import App

SERVER_KEY = secrets.token_hex(32)
JWT_SECRET = secrets.token_hex(16)
PHOTO_KEY = "2026/cat.jpg"
PHOTO = secrets.token_bytes(300_000)
"""Large enough to be stored in shards rather than in the database."""


def database_host(server: Cluster) -> str:
    """Return the server's socket directory as the host of a URL."""
    return quote(str(conninfo_to_dict(server.url())["host"]), safe="")


def empty_databases(server: Cluster, prefix: str) -> Databases:
    return Databases(server.create(f"{prefix}_global"), server.create(f"{prefix}_regional"))


def use_databases(machine: Machine, databases: Databases) -> None:
    substitutions = {
        "postgresql://anvil:...@db.example.com/anvil_global": databases.global_url,
        "postgresql://anvil:...@db.example.com/anvil_regional": databases.regional_url,
        "JWT_SECRET=...": f"JWT_SECRET={JWT_SECRET}",
        "KEY=...": f"KEY={SERVER_KEY}",
    }
    machine.configure(shell_block("deploy/own-postgresql.md", "JWT_SECRET=...", substitutions))


def create_first_app(machine: Machine) -> App:
    block = shell_block("deploy/own-postgresql.md", "tenants create")
    _, app, _, user = machine.run_lines(block, stdin=secrets.token_hex(12) + "\n")
    assert "SuperAdmin" in user
    issued, _ = json.JSONDecoder().raw_decode(app, app.index("{"))
    return App(machine.url, "us-east-1", issued["client_id"], issued["client_secret"])


def upload_photo(app: App) -> None:
    s3 = app.s3()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key=PHOTO_KEY, Body=PHOTO)


def has_photo(machine: Machine, app: App, bucket: str = "photos") -> bool:
    """Return whether the node on `machine` serves the intact object to the app."""
    s3 = App(machine.url, app.region, app.access_key, app.secret_key).s3()
    return bool(s3.get_object(Bucket=bucket, Key=PHOTO_KEY)["Body"].read() == PHOTO)
