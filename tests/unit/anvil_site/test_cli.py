"""The two spellings of every command, and which of them need a database."""

from __future__ import annotations

import gc
import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from django.core.management import get_commands

from anvil_site import __version__
from anvil_site.cli import main, needs_database, translate
from anvil_site.source_commit import source_commit
from control.management.command_names import expand_positional_name
from control.management.command_table import COMMAND_TABLE
from control.management.commands import tasks_list, tenants_create, users_create
from control.models import Role
from control.models.tenant import DEFAULT_BUCKET_LIMIT
from control.services.repair.tasks import TaskDisplayState

ROOT = Path(__file__).resolve().parents[3]


_SERVER_MODULES = {"django", "asyncio", "psycopg", "sqlite3", "difflib", "anvil_site.configuration.options"}
_TRANSFER_MODULES = {"_colorize", "concurrent.futures", "dataclasses", "inspect", "logging", "shutil", "tempfile"}


class _NotFound(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(404)
        self.end_headers()

    do_HEAD = do_PUT = do_DELETE = do_GET


@pytest.fixture(scope="module")
def empty_store() -> Iterator[str]:
    with HTTPServer(("127.0.0.1", 0), _NotFound) as server:
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()
        thread.join()


@pytest.mark.parametrize(
    "command",
    [
        "--help",
        "cp README.md s3://photos/",
        "cp s3://photos/a .",
        *(f"{name} s3://photos" for name in ("ls", "stat", "du", "find", "mb", "rb")),
        *(f"{name} s3://photos/a" for name in ("rm", "share")),
    ],
)
def test_help_and_user_commands_load_no_slow_modules(command: str, empty_store: str, tmp_path: Path) -> None:
    """Shells call them for completion and scripts call them in loops, so they must start quickly."""
    environment = {name: value for name, value in os.environ.items() if name.startswith("PYTHON")} | {
        "HOME": str(tmp_path),
        "AWS_ENDPOINT_URL": empty_store,
        "AWS_ACCESS_KEY_ID": "key",
        "AWS_SECRET_ACCESS_KEY": "secret",
        "AWS_EC2_METADATA_DISABLED": "true",
        "AWS_MAX_ATTEMPTS": "1",
    }
    arguments = [sys.executable, "-X", "importtime", "manage.py", *command.split()]
    done = subprocess.run(arguments, cwd=ROOT, capture_output=True, text=True, check=False, env=environment)
    assert "usage: anvil" in done.stdout or "\nanvil: " in done.stderr
    loaded = {line.rpartition("|")[2].strip() for line in done.stderr.splitlines()}
    assert "anvil_site.cli" in loaded
    assert command == "--help" or "anvil.s3.connection" in loaded
    assert not loaded & _SERVER_MODULES
    assert not loaded & _TRANSFER_MODULES


def test_the_table_has_a_row_for_every_command() -> None:
    installed = {name: app in ("anvil_site", "control") for name, app in get_commands().items()}
    replaced = {"help": False, "drf_create_token": False}
    assert {name: info.own for name, info in COMMAND_TABLE.items()} == installed | replaced


def test_every_spelling_leads_to_its_command() -> None:
    for name, info in COMMAND_TABLE.items():
        assert translate(info.spelling.split()) == [name]


def test_every_command_prints_its_help_before_django_is_set_up() -> None:
    """A command that imported models at the top of its module would fail with AppRegistryNotReady."""
    program = (
        "import contextlib, sys; from anvil_site.cli import main\n"
        "for name in sys.argv[1:]:\n"
        "    with contextlib.suppress(SystemExit): main([name, '--help'])"
    )
    names = [name for name, info in COMMAND_TABLE.items() if info.own and info.parse_early]
    output = subprocess.check_output([sys.executable, "-c", program, *names], cwd=ROOT, text=True)
    assert sum(line.startswith("usage: ") for line in output.splitlines()) == len(names)


def test_command_argument_constants_match_the_models() -> None:
    assert tuple(state.value for state in TaskDisplayState) == tasks_list.STATES
    assert tuple(Role.values) == users_create.ROLES
    assert tenants_create.BUCKET_LIMIT == DEFAULT_BUCKET_LIMIT


@pytest.mark.parametrize(
    ("typed", "command"),
    [
        ("serve --workers 2", "anvil_serve --workers 2"),
        ("anvil_serve", "anvil_serve"),
        ("admin regions create --name R", "regions_create --name R"),
        ("admin apps reset-secret --app-name A", "apps_reset_secret --app-name A"),
        ("admin buckets set-public-access --bucket B", "buckets_set_public_access --bucket B"),
        ("regions_create --name R", "regions_create --name R"),
        ("repair status --format json", "repair_status --format json"),
        ("repair run --wait", "repair_run --wait"),
        ("cluster status", "cluster_status"),
        ("cluster", "help cluster"),
        ("policy explain --action a", "policies_explain --action a"),
        ("admin grants create --action a", "policies_grant --action a"),
        ("admin policies grant", "help admin policies grant"),
        ("admin grants delete ann", "policies_revoke ann"),
        ("admin encryption-keys rotate payroll", "keys_rotate payroll"),
        ("verify photos/2026/", "verify photos/2026/"),
        ("migrate", "migrate"),
        ("help admin regions create", "regions_create --help"),
        ("repair", "help repair"),
        ("repair --help", "help repair"),
        ("admin", "help admin"),
        ("admin regions", "help admin regions"),
        ("admin regions --help", "help admin regions"),
        ("admin regions crate --name R", "help admin regions crate --name R"),
        ("", ""),
    ],
)
def test_typed_commands_translate_to_management_commands(typed: str, command: str) -> None:
    assert translate(typed.split()) == command.split()


@pytest.mark.parametrize(
    ("typed", "command"),
    [
        ("buckets_show photos --format json", "buckets_show --bucket photos --format json"),
        ("credentials_create app", "credentials_create --app-name app"),
        ("buckets_show --bucket photos", "buckets_show --bucket photos"),
        ("policies_grant ann --action a", "policies_grant --app-name ann --action a"),
        ("buckets_list photos", "buckets_list photos"),
        ("index_show s3://photos", "index_show s3://photos"),
        ("migrate control", "migrate control"),
    ],
)
def test_a_positional_name_expands_to_its_flag(typed: str, command: str) -> None:
    assert expand_positional_name(typed.split()) == command.split()


@pytest.mark.parametrize(
    "command", ["regions_create --name R", "migrate", "shell", "createsuperuser", "backup_verify --rep"]
)
def test_database_commands_need_the_database(command: str) -> None:
    assert needs_database(command.split())


@pytest.mark.parametrize(
    "command", ["", "--help", "help", "check", "anvil_serve", "config", "regions_create --help", "region_create"]
)
def test_other_commands_do_not_need_the_database(command: str) -> None:
    assert not needs_database(command.split())


def test_help_lists_what_an_operator_types(capsys: pytest.CaptureFixture[str]) -> None:
    main([])
    shown = capsys.readouterr().out
    assert (
        "admin regions      create | delete | failover | list | promote | reinstate | rename | resume | show" in shown
    )
    for info in COMMAND_TABLE.values():
        assert not info.own or f"\n  {info.spelling.split()[0]} " in shown
    assert "startproject" not in shown


@pytest.mark.parametrize(
    ("typed", "status", "said"),
    [
        ("admin regions", 0, "create | delete"),
        ("starta", 2, "Did you mean `anvil serve`?"),
        ("bucket", 2, "Did you mean `anvil admin buckets`?"),
        ("--endpoint-url http://node.test index show --help", 0, "usage: anvil index show"),
        ("repair", 0, "run | status"),
        ("admin regions crate", 2, "There is no command 'anvil admin regions crate'"),
        ("admin region", 2, "There is no command 'anvil admin region'"),
    ],
)
def test_an_incomplete_command_is_explained(
    capsys: pytest.CaptureFixture[str], typed: str, status: int, said: str, request: pytest.FixtureRequest
) -> None:
    request.addfinalizer(gc.enable)  # `main` disables garbage collection until it runs a command.
    with pytest.raises(SystemExit) as ended:
        main(typed.split())
    assert ended.value.code == status
    captured = capsys.readouterr()
    assert said in (captured.err if status else captured.out)


def test_version_shows_the_number_and_the_commit(capsys: pytest.CaptureFixture[str]) -> None:
    main(["--version"])
    assert capsys.readouterr().out == f"anvil {__version__} (commit {source_commit()})\n"


def test_an_interruption_while_connecting_prints_no_traceback(tmp_path: Path) -> None:
    script = (
        "import signal; from anvil_site import cli; signal.signal(signal.SIGINT, signal.default_int_handler); "
        "cli._connect = lambda _: signal.raise_signal(signal.SIGINT); cli.main(['cluster', 'rotate-ca'])"
    )
    environment = {**os.environ, "STORAGE_PATH": str(tmp_path)}
    result = subprocess.run([sys.executable, "-c", script], cwd=ROOT, env=environment, capture_output=True, check=False)
    assert (result.returncode, result.stderr) == (130, b"")
