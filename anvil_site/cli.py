"""The entry point of `anvil` and `manage.py`, which translates a command line and runs the Django command.

For example, `anvil serve` runs `anvil_serve`, `anvil admin regions create` runs `regions_create`, `anvil repair run`
runs `repair_run`, and `anvil policy explain` runs `policies_explain`. Both spellings are accepted. See
`database_access.py` for how a command locates the databases.

Each step imports only what it needs: the command is looked up, a running node is asked to execute it if it only reads,
its arguments are parsed, and only then are the databases and models loaded.
"""

from __future__ import annotations

import errno
import gc
import importlib
import os
import signal
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import TYPE_CHECKING, NoReturn

from anvil_cli import COMMANDS
from anvil_site import __version__
from anvil_site.container_image import IMAGE_DROPS_ROOT, emulate_default_sigterm
from anvil_site.node.processes.environment import apply_prefixed_variables, isolate_libraries
from anvil_site.python_versions import align_standard_library, keep_file_errors
from anvil_site.server_registry import SELECTING_VARIABLES, parse_paths, remove_application_variables, server_variables
from control.management import commands
from control.management.command_names import cli_name, expand_positional_name
from control.management.command_table import COMMAND_TABLE, CommandInfo

if TYPE_CHECKING:
    from dataplane.crypto.keys import KeyRing

USAGE = 2
FAILED = 1
INTERRUPTED = 128 + signal.SIGINT
PIPE_CLOSED = 128 + signal.SIGPIPE

_OWN_WORDS = {name: info.spelling.split() for name, info in sorted(COMMAND_TABLE.items()) if info.own}
_GROUPS = {words[0] for words in _OWN_WORDS.values() if len(words) > 1} - {"policy"}
"""The first words that print a list of their subcommands."""
_BY_SPELLING = {COMMAND_TABLE[name].spelling: name for name in _OWN_WORDS}
_ADMIN_NOUNS = {words[1] for words in _OWN_WORDS.values() if words[0] == "admin"}
_SYNONYMS = {"start": "anvil_serve", "status": "cluster_status", "list": "ls", "mirror": "sync", "presign": "share"}
"""Words from other tools, and the command to suggest for each."""
_LEADING_FLAGS = {
    "--endpoint-url": 1,
    "--profile": 1,
    "--certs-dir": 1,
    "-S": 1,
    "--quiet": 0,
    "--json": 0,
    "--anonymous": 0,
}
"""The flags that may precede a command, and the number of values that each takes."""
MIGRATE = "migrate"
"""The only command besides `anvil_serve` and `recover` that creates a missing database."""
_NODE_COMMANDS = (*(name for name, info in COMMAND_TABLE.items() if info.starts_node), "recover", MIGRATE)
"""The commands that may initialize stores. They never take their options from a running `anvil server`."""
_SERVE_COMMANDS = ("anvil_serve", "server")
"""The commands that only start a node. They set up Django themselves, once the node's other work has begun."""
_MEMBER_COMMANDS = ("cluster_recover", "config", "database_upgrade", "recover", "server_key_wrap")
"""The commands that need a cluster member's options, although `anvil` opens no database for them."""
_KEY_COMMANDS = ("backup_create", "backup_restore", "backup_verify", "smoke", "speedtest", "verify")
"""The commands whose server keys are checked before they run. Those of the others are checked when they are used."""
_BRIEF_COMMANDS = ("du", "find", "ls", "mb", "rb", "rm", "share", "stat")
"""The client commands that skip the interpreter's teardown, which would take a twentieth of their time."""
_NODE_LOCATIONS = ("STORAGE_PATH", "ENV_FILE")
_OVERVIEW = """\
usage: anvil COMMAND ...

{users}
  serve              start a node
  server             start a node with MinIO's command line and variables
  config             show and validate all options of a node
  healthcheck        exit 0 if the node is ready
  apply              make tenants, buckets, apps and webhooks match a YAML file
  describe           print the present tenants, buckets, apps and webhooks as such a file
  backup create      back up everything while the nodes run; also list, verify, restore
  export             write plain files from a backup or from the drives of stopped nodes
  recover            rebuild lost databases from the metadata snapshots in the stores
  database upgrade   convert the embedded database to a new major version of PostgreSQL
  import minio       move a MinIO server or its volume: buckets, users, policies and keys; also accept, remove-minio
  import s3          copy buckets from another S3 store, with versions and policies
  smoke              try everything that users depend on, after a deployment
  speedtest          measure S3, the drives and the network, and name the slowest part
  verify             check that every object has all its shards, intact
  watch              print the changes of a bucket as they happen
  trace              print requests as the nodes answer them
  search             find objects by their words, key, size, time, tags and metadata
  index create       make the text index of a bucket; also show, delete
  cluster init       create a cluster that survives the loss of a machine; also join, token
  cluster remove     remove a running or lost node; also move-database, recover
  cluster status     show the nodes of the cluster and their health
  pod start          start a node in a pod of the Helm chart; also stop, run
  repair status      show degraded objects, scrubs, and what needs attention
  repair run         scan for damage now, and repair it
  policy explain     explain why a request, an app or a person is denied or allowed
  policy check       list stored policies that do not work as written
  relation check     check a permission; also schema, validate, add, remove, list, objects, subjects
  debug bundle       collect what a report of a fault needs, without secrets

"""
_HINTS = """
anvil COMMAND --help lists the arguments. `python manage.py regions_create` is `anvil admin regions create`.
The node is found by STORAGE_PATH. Django's own commands work too: anvil help --commands
"""


def main(argv: Sequence[str] | None = None) -> None:
    emulate_default_sigterm()
    keep_file_errors()
    if sys.stdout is None:  # The caller has closed it, as in `anvil serve >&-`.
        sys.stdout = open(os.devnull, "w", encoding="utf-8")  # noqa: SIM115 - it stays open until the exit
    try:
        _run(_command_first(sys.argv[1:] if argv is None else argv))
    except KeyboardInterrupt:  # It may also arrive while a command waits for its database.
        sys.exit(INTERRUPTED)
    except OSError as error:
        if error.errno != errno.ENOSPC:
            raise
        _flush_output()
        _exit(FAILED, error)
    finally:
        _flush_output()


def _flush_output() -> None:
    """Write what is still buffered. At its exit, Python would report a failure as an ignored exception."""
    try:
        sys.stdout.flush()
    except BrokenPipeError:
        _exit_without_reader()
    except OSError as error:
        _discard_output()
        _exit(FAILED, f"The output could not be written: {error.strerror}")


def _run(given: list[str]) -> None:
    match given:
        case ["help", name, *_] if name in COMMANDS:
            _run_client_command([name, "--help"])
        case [name, *_] if name in COMMANDS:
            _run_client_command(given)
    arguments = expand_positional_name(translate(given))
    match arguments:
        case ["help", "migrate"]:
            arguments = [MIGRATE, "--help"]
        case ["help", group, *words] if group in _GROUPS:
            _show_group_help(group, words)
        case [] | ["help" | "--help" | "-h"]:
            own = "".join(f"  {name:<19}{text}\n" for name, text in COMMANDS.items())
            sys.stdout.write(_OVERVIEW.format(users=own) + _verbs("admin") + _HINTS)
            return
        case ["version"] | ["--version"] | [_, "--version"]:
            from anvil_site.source_commit import source_commit  # noqa: PLC0415 - other commands do not need it

            sys.stdout.write(f"anvil {__version__} (commit {source_commit()})\n")
            return
    isolate_libraries(os.environ)
    if arguments[0] not in _NODE_COMMANDS:
        remove_application_variables(os.environ)
    gc.disable()  # Imports create no garbage, and collection took a tenth of a command's time.
    info = COMMAND_TABLE.get(arguments[0], CommandInfo(""))
    if info.runs_in_node and {"--help", "-h"}.isdisjoint(arguments):
        _exit_if_node_answers(arguments)
    _run_management_command(arguments, info)


def _run_management_command(arguments: Sequence[str], info: CommandInfo) -> None:
    align_standard_library()
    if arguments[0] != "server":  # It must first tell prefixed names from plain ones.
        apply_prefixed_variables(os.environ)
    _launch_preloader(arguments)
    _validate_arguments(arguments)
    if arguments[0] not in _NODE_COMMANDS:
        os.environ.update(server_variables(os.environ))
    if not info.keeps_root:
        _drop_container_root(arguments)
    if needs_database(arguments) or info.opens_database:
        _inherit_node_options(arguments[0])
        _choose_apps(info)
    if needs_database(arguments) or arguments[0] in _MEMBER_COMMANDS:
        _inherit_member_options()
    if not info.starts_node:
        _trust_authorities()
    run_migrate = None
    if needs_database(arguments):
        run_migrate = _connect(*arguments)
        _hide_shard_warnings()

    from django.core.management import ManagementUtility, load_command_class  # noqa: PLC0415

    gc.freeze()
    gc.enable()

    try:
        if arguments[0] in _SERVE_COMMANDS:
            load_command_class("anvil_site", arguments[0]).run_from_argv(["anvil", *arguments])
        elif run_migrate:
            run_migrate()
        else:
            ManagementUtility(["anvil", *arguments]).execute()
    except BrokenPipeError:
        _exit_without_reader()
    except Exception as error:
        if arguments[0] != MIGRATE and (needs_database(arguments) or info.opens_database):
            from anvil_site.node.command_migrations import exit_if_not_migrated  # noqa: PLC0415

            exit_if_not_migrated(error)
        raise


def _exit_if_node_answers(arguments: Sequence[str]) -> None:
    from anvil_site.node.command_socket import run_in_node  # noqa: PLC0415

    if _drops_root() or any(f"ANVIL_{name}" in os.environ for name in SELECTING_VARIABLES):
        align_standard_library()
        apply_prefixed_variables(os.environ)  # It takes long, so the node does it in other cases.
        os.environ.update(server_variables(os.environ))
        _drop_container_root(arguments)
    try:
        status = run_in_node(arguments, {**os.environ, **server_variables(os.environ)})
    except BrokenPipeError:
        _exit_without_reader()
    if status is not None:
        sys.exit(status)


def _exit_without_reader() -> NoReturn:
    """Exit because the reader, such as `head`, has closed the pipe."""
    _discard_output()
    sys.exit(PIPE_CLOSED)


def _discard_output() -> None:
    os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())


def _launch_preloader(arguments: Sequence[str]) -> None:
    """Begin the longest step of a node's start, unless this process has yet to give up root privileges."""
    if arguments[0] in _SERVE_COMMANDS and not _drops_root() and {"--help", "-h"}.isdisjoint(arguments):
        from anvil_site.node.processes.preloader import PRELOADER  # noqa: PLC0415

        PRELOADER.launch()


def _hide_shard_warnings() -> None:
    """Commands name the affected objects. Unformatted warnings about each of their shards would bury those lines."""
    import logging  # noqa: PLC0415

    if logging.lastResort is not None:
        logging.lastResort.addFilter(lambda record: not record.name.startswith("dataplane.shards.reading."))


def _drops_root() -> bool:
    return IMAGE_DROPS_ROOT in os.environ and os.geteuid() == 0


def _drop_container_root(arguments: Sequence[str], storage_path: str = "") -> None:
    """In the `minio` image, continue as the account that owns the stores."""
    if not _drops_root():
        return
    import argparse  # noqa: PLC0415

    from anvil_durability.storage_layout import StorageError  # noqa: PLC0415
    from anvil_site.configuration.option_sources import environment_with_flags, option_text  # noqa: PLC0415
    from anvil_site.node.start.container_account import drop_container_root  # noqa: PLC0415

    parser = argparse.ArgumentParser(prog="anvil", add_help=False, allow_abbrev=False)
    parser.add_argument("--storage-path", dest="storage_paths", default=storage_path or None)
    parser.add_argument("--env-file")
    environ = environment_with_flags(os.environ, vars(parser.parse_known_args(arguments)[0]))
    try:
        drop_container_root(parse_paths(option_text("STORAGE_PATH", environ)), prepare=arguments[0] in _NODE_COMMANDS)
    except StorageError as error:
        _exit(FAILED, error)


def _inherit_node_options(command: str) -> None:
    """Add the options that the node has recorded to the environment, and exit if the environment contradicts them."""
    from anvil_site.configuration.option_definition import InvalidOptions  # noqa: PLC0415
    from anvil_site.node.command_options import inherit_node_options  # noqa: PLC0415

    try:
        inherited = inherit_node_options(command, os.environ)
    except InvalidOptions as error:
        _exit(USAGE, error)
    os.environ.update(inherited.variables)
    sys.stderr.writelines(f"anvil: warning: {warning}\n" for warning in inherited.warnings)


def _choose_apps(info: CommandInfo) -> None:
    """Spare a command that only reads the Django apps of the console and the REST API."""
    from anvil_durability.databases.database_urls import READ_ONLY_VARIABLE  # noqa: PLC0415

    if info.read_only:
        os.environ[READ_ONLY_VARIABLE] = "1"


def _inherit_member_options() -> None:
    """On a cluster member, add the options from its membership record to the environment."""
    from anvil_site.configuration.option_definition import InvalidOptions  # noqa: PLC0415
    from anvil_site.node.cluster.member_stores import variables_for_command  # noqa: PLC0415

    try:
        os.environ.update(variables_for_command(os.environ))
    except InvalidOptions as error:
        _exit(USAGE, error)


def _trust_authorities() -> None:
    """Trust the authorities in TLS_DIRECTORY. A failure is only a warning, because most commands do not need them."""
    from anvil_site.configuration.option_sources import option_text  # noqa: PLC0415

    if directory := option_text("TLS_DIRECTORY", os.environ):
        from anvil_site.tls.directory import TlsFileError, trust_authorities  # noqa: PLC0415

        try:
            trust_authorities(Path(directory).expanduser())
        except TlsFileError as error:
            sys.stderr.write(f"anvil: The authorities in TLS_DIRECTORY are not used. {error}\n")


def _run_client_command(arguments: Sequence[str]) -> NoReturn:
    gc.disable()  # Collection resumes once the command is loaded.
    align_standard_library()
    from anvil_cli.main import main as run  # noqa: PLC0415 - a node does without

    remove_application_variables(os.environ, only=_NODE_LOCATIONS)
    if any(f"ANVIL_{name}" in os.environ for name in _NODE_LOCATIONS):
        apply_prefixed_variables(os.environ)
    if os.environ.get("ENV_FILE"):
        from anvil_site.configuration.option_sources import client_variables  # noqa: PLC0415

        os.environ.update(client_variables(os.environ))
    if storage_path := server_variables(os.environ).get("STORAGE_PATH", ""):
        from anvil.s3.endpoints import FALLBACK_STORAGE_PATH  # noqa: PLC0415

        os.environ[FALLBACK_STORAGE_PATH] = storage_path
    _drop_container_root(arguments[:1], storage_path)
    status = run(arguments, _completions() if arguments[0] == "completion" else None)
    if status == 0 and arguments[0] in _BRIEF_COMMANDS:  # The output is flushed, and no file is open.
        sys.stderr.flush()
        os._exit(0)
    try:
        sys.stdout.flush()
    except OSError:  # The command has already reported a failure.
        _discard_output()
    sys.exit(status)


def _completions() -> Mapping[str, Sequence[str]]:
    """Return the shell completions for each command prefix, such as `create` and `delete` for `admin apps`."""
    found: dict[str, list[str]] = {}
    for words in _OWN_WORDS.values():
        for count, word in enumerate(words):
            following = found.setdefault(" ".join(words[:count]), [])
            if word not in following:
                following.append(word)
    return found


def translate(arguments: Sequence[str]) -> list[str]:
    """Translate a command line into a Django command name and its arguments.

    A spelling of the command table, such as `admin apps list`, becomes its name. An incomplete command becomes a call
    of `help`.
    """
    match list(arguments):
        case ["help", group, *_] as asked if group in _GROUPS:
            command = translate([*asked[1:], "--help"])
            return command if command[0] != "help" else asked
        case ["admin", noun, verb, *rest] if name := _name("admin", noun, verb):
            return [name, *rest]
        case [noun, verb, *rest] if name := _name(noun, verb):
            return [name, *rest]
        case [group, *_] as asked if group in _GROUPS:
            return ["help", *(word for word in asked if word not in ("--help", "-h"))]
        case [first, *rest]:
            return [_name(first) or first, *rest]
        case _:
            return []


def _name(*words: str) -> str | None:
    return _BY_SPELLING.get(" ".join(words).replace("_", "-"))


def _suggestion(name: str) -> str:
    """Return a sentence that names the closest of Anvil's own commands, or an empty string."""
    import difflib  # noqa: PLC0415

    candidates = {each: cli_name(each) for each in (*_OWN_WORDS, *COMMANDS, *_GROUPS, MIGRATE)}
    candidates |= {spelling: cli_name(command) for spelling, command in _BY_SPELLING.items()}
    candidates |= {noun: f"anvil admin {noun}" for noun in _ADMIN_NOUNS}
    candidates |= {word: cli_name(command) for word, command in _SYNONYMS.items()}
    close = difflib.get_close_matches(name, candidates, n=1)
    return f" Did you mean `{candidates[close[0]]}`?" if close else ""


def _command_first(arguments: Sequence[str]) -> list[str]:
    """Move the flags that aws-cli and MinIO accept before a command behind it."""
    position = 0
    while position < len(arguments) and arguments[position].partition("=")[0] in _LEADING_FLAGS:
        position += 1 + _LEADING_FLAGS.get(arguments[position], 0)
    end = position + (2 if list(arguments[position : position + 1]) == ["index"] else 1)
    return [*arguments[position:end], *arguments[:position], *arguments[end:]]


def _validate_arguments(arguments: Sequence[str]) -> None:
    """Exit on invalid arguments or a request for help, before any database or large module is loaded."""
    name, *rest = arguments
    known = COMMAND_TABLE.keys() | COMMANDS.keys()
    if name not in known:
        _exit(USAGE, f"There is no command {name!r}.{_suggestion(name)} `anvil help` lists them.")
    if name == MIGRATE and not needs_database(arguments):
        from anvil_site.migration_request import read_migration_request  # noqa: PLC0415

        read_migration_request(["--help"])
    if name in _OWN_WORDS and COMMAND_TABLE[name].parse_early:
        folder = "control" if Path(commands.__path__[0], f"{name}.py").exists() else "anvil_site"
        command = importlib.import_module(f"{folder}.management.commands.{name}").Command()
        command._called_from_command_line = True
        command.create_parser("anvil", name).parse_args(rest)


def _verbs(group: str, noun: str = "") -> str:
    """Return a help line that lists the verbs of each noun in the group, or only those of `noun`."""
    verbs: dict[str, list[str]] = {}
    for words in _OWN_WORDS.values():
        if words[0] == group and len(words) > 1:
            verbs.setdefault(" ".join(words[:-1]), []).append(words[-1])
    lines = [f"  {words:<18} {' | '.join(found)}\n" for words, found in verbs.items() if words.endswith(noun)]
    return "".join(lines)


def _show_group_help(group: str, words: Sequence[str]) -> NoReturn:
    """Print the subcommands of a command group and exit. Unknown words are reported as a usage error."""
    noun = next(iter(words), "") if group == "admin" else ""
    known = _verbs(group, f" {noun}" if noun else "")
    is_invalid = len(words) > (1 if group == "admin" else 0) or not known
    if is_invalid:
        sys.stderr.write(f"anvil: There is no command {' '.join(['anvil', group, *words])!r}.\n")
    stream = sys.stderr if is_invalid else sys.stdout
    stream.write(f"usage: anvil {group} ...\n\n{known or _verbs(group)}")
    sys.exit(USAGE if is_invalid else 0)


def needs_database(arguments: Sequence[str]) -> bool:
    if not arguments or "--help" in arguments or "-h" in arguments:
        return False
    if (info := COMMAND_TABLE.get(arguments[0])) is None:
        return False
    # argparse accepts abbreviated flags.
    return info.database or any(len(word) > 2 and info.database_flag.startswith(word) for word in arguments)


def _connect(command: str, *words: str) -> Callable[[], None] | None:
    """Open the databases. For `migrate`, return the function that carries it out."""
    from anvil_durability.databases.binaries import EmbeddedPostgresError  # noqa: PLC0415
    from anvil_durability.databases.configured_urls import urls_by_alias  # noqa: PLC0415
    from anvil_durability.databases.postgres import is_initialized  # noqa: PLC0415
    from anvil_durability.node_state.primary_store import find_layout  # noqa: PLC0415
    from anvil_durability.storage_layout import StorageError  # noqa: PLC0415
    from anvil_site.configuration.option_definition import InvalidOptions  # noqa: PLC0415
    from anvil_site.configuration.option_sources import load_options  # noqa: PLC0415
    from anvil_site.migration_request import MigrationScope, read_migration_request  # noqa: PLC0415
    from anvil_site.node.cluster.member_stores import guest_cluster  # noqa: PLC0415
    from anvil_site.node.database_access import (  # noqa: PLC0415
        StorageNotInitialized,
        install_deployment,
        open_databases,
        open_link,
    )
    from anvil_site.node.processes.running_node import is_node_running  # noqa: PLC0415

    request = read_migration_request(words) if command == MIGRATE else None
    try:
        given = load_options(os.environ)
        layout = find_layout(given.storage_paths)
        is_served, is_new = is_node_running(layout), not is_initialized(layout.postgres)
        options = open_databases(given, may_create=request is not None and request.scope is not MigrationScope.REPORT)
    except InvalidOptions as error:
        _exit(USAGE, error)
    except (EmbeddedPostgresError, StorageNotInitialized, StorageError) as error:
        _exit(FAILED, error)
    except PermissionError as error:
        _exit(FAILED, f"{error}: run the command as the account that runs the node.")

    if command == "repair_status" and given.embedded_database and not is_served:
        sys.stderr.write(f"anvil: No node runs on {layout.root}, so this is the last recorded state.\n")

    import django  # noqa: PLC0415

    django.setup()
    install_deployment(options, _command_key_ring)
    info, is_stopped = COMMAND_TABLE[command], given.embedded_database and not is_served and not guest_cluster()
    may_use_copy = info.read_only if info.works_in_cuts is None else info.works_in_cuts
    open_link(options, is_embedded=given.embedded_database, may_use_copy=may_use_copy)
    if request is not None:
        from anvil_site.node.command_migrations import run_migrate  # noqa: PLC0415

        return lambda: run_migrate(request, given, urls_by_alias(options), is_stopped=is_stopped, is_new=is_new)
    if is_stopped:
        from anvil_site.node.command_migrations import create_or_exit  # noqa: PLC0415

        create_or_exit(urls_by_alias(options))
    if command in _KEY_COMMANDS:
        _require_server_keys(command)
    return None


def _command_key_ring() -> KeyRing:
    from anvil_site.node.command_keys import CommandKeyRing  # noqa: PLC0415 - most commands use no key

    return CommandKeyRing()


def _require_server_keys(command: str) -> None:
    from django.core.management.base import CommandError  # noqa: PLC0415
    from django.db import InterfaceError, OperationalError  # noqa: PLC0415

    from anvil_site.node.command_keys import require_server_keys  # noqa: PLC0415
    from dataplane.errors import DomainError  # noqa: PLC0415

    try:
        require_server_keys(exact=command in ("backup_create", "backup_restore"))
    except (CommandError, DomainError) as error:
        _exit(FAILED, error)
    except (OperationalError, InterfaceError) as error:
        _exit(FAILED, f"The database is unreachable: {error}".strip())


def _exit(status: int, message: object) -> NoReturn:
    sys.stderr.write(f"anvil: {message}\n")
    sys.exit(status)
