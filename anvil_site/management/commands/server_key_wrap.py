"""Prints the server keys as Vault ciphertexts, for use in the node's configuration."""

from __future__ import annotations

import dataclasses
import os
from argparse import ArgumentParser
from typing import TYPE_CHECKING, Any

from django.core.management.base import CommandError

from control.management.output import EXIT_FAILURE, EXIT_USAGE, ControlCommand

if TYPE_CHECKING:
    from anvil_site.configuration.options import Options


class Command(ControlCommand):
    help = (
        "Wrap the server key and the previous keys with the newest version of VAULT_TRANSIT_KEY, and print the "
        "options to set. Nothing changes until the node is restarted with them."
    )

    def arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument(
            "--generate",
            metavar="ID",
            help="generate a new server key with this id; existing keys become previous keys",
        )
        parser.add_argument("--vault-key", metavar="NAME", help="wrap with this transit key instead")

    def run(self, **given: Any) -> None:
        from anvil_durability.node_state.primary_store import find_layout
        from anvil_site.node.state.recorded_options import key_conflict
        from dataplane.crypto.keys import KEY_BYTES
        from dataplane.crypto.vault import require_vault

        options, new_id = _load_options(), given["generate"]
        vault = require_vault(options.vault)
        transit_key = options.vault_transit_key if given["vault_key"] is None else given["vault_key"]
        if transit_key is None:
            raise CommandError("Set VAULT_TRANSIT_KEY to the name of a transit key.", returncode=EXIT_USAGE)
        if new_id is None and options.secret_encryption_key is None:
            raise CommandError(
                f"There is no server key: ANVIL_SECRET_ENCRYPTION_KEY is not set, and {options.storage_paths[0]} has "
                "no generated key. Check STORAGE_PATH. For a new deployment, add --generate primary.",
                returncode=EXIT_FAILURE,
            )
        if options.secret_encryption_key and (problem := key_conflict(find_layout(options.storage_paths), options)):
            raise CommandError(problem, returncode=EXIT_FAILURE)
        keys = options.open_configured_keys()
        if new_id is not None:
            _require_unused_id(new_id, list(keys))
            keys[new_id] = os.urandom(KEY_BYTES)
        wrapped = dict(zip(keys, vault.wrap(transit_key, [(key, "") for key in keys.values()]), strict=True))
        current_id = new_id or options.secret_encryption_key_id
        values = {
            "VAULT_TRANSIT_KEY": transit_key,
            "ANVIL_SECRET_ENCRYPTION_KEY": wrapped.pop(current_id),
            "ANVIL_SECRET_ENCRYPTION_KEY_ID": current_id,
            "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS": ",".join(f"{key_id}:{text}" for key_id, text in wrapped.items()),
        }
        if given["format"] == "table":
            self.stdout.write("\n".join(f"{name}={value}" for name, value in values.items()))
        else:
            self.show(values)
        self.stderr.write("Set these options on every node, keep a copy of them, and restart the nodes.")


def _load_options() -> Options:
    """Load the options, with the node's generated server key if none is configured."""
    from anvil_durability.node_state.primary_store import survey_for_command
    from anvil_durability.storage_layout import StorageError
    from anvil_site.configuration.option_definition import InvalidOptions
    from anvil_site.configuration.option_sources import load_options, option_text
    from anvil_site.node.state.disaster_recovery import with_server_key

    variable = "ANVIL_SECRET_ENCRYPTION_KEY"
    try:
        if option_text("GLOBAL_DATABASE_URL", os.environ) and not option_text(variable, os.environ):
            # A new cluster has no key yet, but its options are only valid with one.
            options = load_options({**os.environ, variable: "00" * 32})
            return dataclasses.replace(options, secret_encryption_key=None)
        options = load_options(os.environ)
        if options.secret_encryption_key is not None:
            return options
        survey = survey_for_command(options.storage_paths)
        is_used = any(facts.was_used or facts.has_database for facts in survey.found.values())
        for error in () if is_used else survey.faults.values():
            if not isinstance(error, FileNotFoundError):
                raise error
        return with_server_key(options, survey) if is_used else options
    except InvalidOptions as error:
        raise CommandError(str(error), returncode=EXIT_USAGE) from error
    except StorageError as error:
        raise CommandError(str(error), returncode=EXIT_FAILURE) from error
    except OSError as error:
        advice = "Run the command as the account that runs the node."
        raise CommandError(f"A store cannot be read: {error}. {advice}", returncode=EXIT_FAILURE) from error


def _require_unused_id(key_id: str, used: list[str]) -> None:
    from anvil_site.configuration.option_kinds import KEY_ID

    try:
        KEY_ID.parse(key_id)
    except ValueError as error:
        raise CommandError(f"--generate: {key_id!r} {error}.", returncode=EXIT_USAGE) from error
    if key_id in used:
        raise CommandError(
            f"A server key with the id {key_id!r} exists. Choose another id, or omit --generate to wrap that key.",
            returncode=EXIT_USAGE,
        )
