"""The `anvil` command of the Debian package, which runs administration commands with the service's account and options.

A caller who names a node, or who is neither root nor the service's account, gets the plain command.
"""

from __future__ import annotations

import argparse
import os
import pwd
import subprocess
import sys
from collections.abc import Sequence
from pathlib import Path

import anvil_store

ACCOUNT = "anvil"
ENV_FILE = Path("/etc/anvil/anvil.env")
DEFAULT_STORE = Path("/var/lib/anvil")
NODE_VARIABLES = ("ENV_FILE", "STORAGE_PATH", "GLOBAL_DATABASE_URL")
CLIENT_PREFIXES = ("import_", "index_", "search", "watch", "relation_validate", "-")
"""Management commands that use the caller's files and S3 credentials. Only such commands can follow a leading flag."""


def main() -> None:
    sys.path.insert(0, anvil_store.root())
    from anvil_cli import COMMANDS
    from anvil_site import cli

    name, *arguments = cli.translate(sys.argv[1:]) or ["help"]
    if name not in ("anvil_serve", "server", "help") and targets_service():
        from anvil.s3.endpoints import FALLBACK_STORAGE_PATH

        if name in COMMANDS or name.startswith(CLIENT_PREFIXES):
            os.environ[FALLBACK_STORAGE_PATH] = configured_storage_path() or str(DEFAULT_STORE)
        elif name in ("cluster_init", "cluster_join") and os.geteuid() == 0 and not {"-h", "--help"} & {*arguments}:
            sys.exit(enroll(arguments))
        else:
            become_service()
    cli.main()


def targets_service() -> bool:
    from anvil_site.server_registry import server_variables

    if server_variables(os.environ):
        return False
    if any(os.environ.get(form.format(name)) for name in NODE_VARIABLES for form in ("{}", "{}_FILE", "ANVIL_{}")):
        return False
    # ./anvil-data is the default storage path of a node that was started by hand.
    return os.geteuid() in (0, pwd.getpwnam(ACCOUNT).pw_uid) and not os.access("anvil-data", os.F_OK)


def configured_storage_path() -> str:
    """Return the STORAGE_PATH of the options file, or "" if it sets none."""
    from anvil_site.configuration.option_sources import option_text

    text = option_text("STORAGE_PATH", {"ENV_FILE": str(ENV_FILE)})
    return "" if text == option_text("STORAGE_PATH", {}) else text


def become_service() -> None:
    """Switch to the account and the options that anvil.service uses."""
    account = pwd.getpwnam(ACCOUNT)
    if os.geteuid() == 0:
        os.initgroups(ACCOUNT, account.pw_gid)
        os.setgid(account.pw_gid)
        os.setuid(account.pw_uid)
    os.umask(0o077)
    os.environ.update(HOME=account.pw_dir, USER=ACCOUNT, LOGNAME=ACCOUNT)
    if ENV_FILE.exists():
        os.environ["ENV_FILE"] = str(ENV_FILE)
    if not configured_storage_path():
        os.environ["STORAGE_PATH"] = str(DEFAULT_STORE)
    if not os.access(Path.cwd(), os.X_OK):
        os.chdir("/")


def enroll(arguments: Sequence[str]) -> int:
    """Run `cluster init` or `cluster join`, and leave the node to systemd. Return the exit status."""
    parser = argparse.ArgumentParser(prog="anvil cluster", add_help=False)
    parser.add_argument("--storage-path")
    parser.add_argument("--no-start", action="store_true")
    flags, _ = parser.parse_known_args(arguments)
    has_systemd = Path("/run/systemd/system").is_dir()
    if has_systemd and subprocess.call(["/bin/systemctl", "is-active", "--quiet", "anvil"]) == 0:
        sys.exit("anvil: The service is running. Stop it with `systemctl stop anvil`, and repeat the command.")
    try:
        stores = select_stores(flags.storage_path)
        for store in stores:
            prepare_store(store)
    except (OSError, ValueError) as error:
        sys.exit(f"anvil: The storage path cannot be used: {error}")
    command = [sys.executable, "-P", "-m", "anvil_store", *sys.argv[1:], "--no-start"]
    if status := subprocess.call(command, preexec_fn=become_service):  # noqa: S603 - the caller's own arguments
        return status
    if not configured_storage_path():
        with ENV_FILE.open("a", encoding="utf-8") as file:
            file.write(f"\nSTORAGE_PATH='{','.join(map(str, stores))}'\n")
            file.flush()
            os.fsync(file.fileno())
    if flags.no_start:
        return 0
    if not has_systemd:
        sys.exit(
            "anvil: The node is set up but not started, because systemd is not running. Run "
            f"`anvil serve --env-file {ENV_FILE}` as the account {ACCOUNT}."
        )
    sys.stderr.write("Starting anvil.service. Follow it with `anvil cluster status` or `journalctl -u anvil`.\n")
    return subprocess.call(["/bin/systemctl", "enable", "--now", "anvil"])


def select_stores(requested: str | None) -> list[Path]:
    """Return the node's stores. Raise ValueError if the service already has others, or could not use these."""
    from anvil_site.configuration.storage_paths import split_storage_paths

    current = configured_storage_path() or (str(DEFAULT_STORE) if (DEFAULT_STORE / "store.json").exists() else "")
    if not requested and not current:
        raise ValueError(
            "none is set. Name the drives, as in `--storage-path /mnt/disk{1...4}`, or keep the data on the system's "
            f"drive with `--storage-path {DEFAULT_STORE}`."
        )
    stores = [Path(path) for path in split_storage_paths(requested or current)]
    if current and set(stores) != {Path(path) for path in split_storage_paths(current)}:
        raise ValueError(
            f"the service uses {current}, not {requested}. Omit --storage-path, or set STORAGE_PATH in {ENV_FILE}."
        )
    for store in stores:
        if not store.is_absolute() or "'" in str(store):
            raise ValueError(f"{store} must be an absolute path without quotes.")
        for protected in ("/usr", "/boot", "/etc", "/home", "/root", "/tmp", "/var/tmp"):  # noqa: S108
            if store.resolve().is_relative_to(protected):
                raise ValueError(f"{store} is below {protected}, where the service cannot write. Mount it elsewhere.")
    return stores


def prepare_store(store: Path) -> None:
    """Give an empty directory to the service's account. A directory with other files keeps its owner."""
    account = pwd.getpwnam(ACCOUNT)
    if not store.is_dir():
        raise ValueError(f"{store} is not a directory. Mount the drive there, or create the directory.")
    if store.stat().st_uid == account.pw_uid or any(entry.name != "lost+found" for entry in store.iterdir()):
        return
    if store.stat().st_dev == Path("/").stat().st_dev:
        raise ValueError(
            f"{store} is on the root file system. Mount its drive, or confirm with `chown {ACCOUNT}: {store}`."
        )
    os.chown(store, account.pw_uid, account.pw_gid)
    store.chmod(0o700)


if __name__ == "__main__":
    main()
