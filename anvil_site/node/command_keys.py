"""Keeps a command from using other server keys than its deployment's. Commands that use no key need none."""

from __future__ import annotations

import os
from typing import Any

from django.core.management.base import CommandError

from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.server_keys.key_check import KeyCheck
from anvil_site.configuration.option_sources import load_options
from anvil_site.node.state.recorded_options import SERVER_KEY
from anvil_site.node.state.secret_files import describe_key_refusal, ensure_secrets, secret_file_variables
from dataplane.crypto.keys import KeyRing


def require_server_keys(*, exact: bool = False) -> tuple[str, dict[str, bytes]]:
    """Return the command's server keys as `Options.secret_keys` does, after comparing them with the deployment's.

    See `KeyCheck.command_problem` for `exact`. Raises `CommandError`, `VaultUnavailable` or a database error.
    """
    options, check = load_options(os.environ), KeyCheck()
    layout = find_layout(options.storage_paths)
    if options.secret_encryption_key is None:
        if not check.has_no_key:
            raise CommandError(
                describe_key_refusal(f"This command needs the server key, but {SERVER_KEY} is not set.", layout)
            )
        ensure_secrets(layout, options)  # The command prepares a database before the first start of its node.
        os.environ.update(secret_file_variables(layout, options))
        options = load_options(os.environ)
    if (problem := check.command_problem(*options.secret_keys, exact=exact)) is None:
        return options.secret_keys
    raise CommandError(describe_key_refusal(problem, layout))


class CommandKeyRing(KeyRing):
    """A ring that loads and checks the keys when it is first used, because some services take one and never use it."""

    def __init__(self) -> None:
        pass

    def __getattr__(self, name: str) -> Any:
        super().__init__(*require_server_keys())
        return super().__getattribute__(name)
