"""Finds the server keys of this machine without opening a database, and reports whether they open a backup."""

from __future__ import annotations

import dataclasses
import enum
import os
import re
from collections.abc import Mapping
from typing import Final

from anvil_durability.backup.manifest import Manifest
from anvil_durability.backup.server_keys import first_unusable_key
from anvil_durability.backup.targets.base import BackupTarget
from anvil_durability.node_state.primary_store import find_layout
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import SECRETS_OPTIONAL_VARIABLE, load_options
from anvil_site.configuration.options import Options
from anvil_site.configuration.wrapped_keys import ServerKey, parse_server_key
from anvil_site.node.cluster.member_stores import variables_for_command
from anvil_site.node.state.recorded_options import SERVER_KEY, RecordedOptions, read_recorded_options
from dataplane.errors import DomainError

_GUIDE: Final = "docs/security/keys.md"
_MALFORMED_KEY: Final = re.compile(r"ANVIL_SECRET_ENCRYPTION_\w+:")
_NEW_BACKUP: Final = f"Make a new backup with the node's options now ({_GUIDE})."


class KeyResult(enum.StrEnum):
    OPENS = "opens"
    WRONG = "wrong"
    NOT_CHECKED = "not-checked"


@dataclasses.dataclass(frozen=True, slots=True)
class KeyReport:
    result: KeyResult
    message: str


class LocalKeys:
    """The server keys that the environment gives, or else the one in the node's key file."""

    def __init__(self, environ: Mapping[str, str] = os.environ) -> None:
        self.options: Options | None = None
        """The options with usable keys, or None if there are none."""
        self._origin = environ.get(f"{SERVER_KEY}_FILE") or SERVER_KEY
        self._layout: StorageLayout | None = None
        self._recorded: RecordedOptions | None = None
        self._file_key: ServerKey | None = None
        self._without_keys = _not_checked(f"Set {SERVER_KEY} to your saved copy to check that it opens the backup.")
        try:
            self._load({**environ, SECRETS_OPTIONAL_VARIABLE: "1"})
        except InvalidOptions as error:
            if malformed := list(filter(_MALFORMED_KEY.match, error.problems)):
                self._without_keys = KeyReport(KeyResult.WRONG, f"The server key cannot be used: {malformed[0]}.")
            else:
                self._without_keys = _not_checked(f"{error.problems[0]}.")
        except DomainError as error:
            self._without_keys = _not_checked(str(error))

    def check_manifest(self, manifest: Manifest) -> KeyReport:
        """Report whether a restore would accept the keys."""
        if self.options is None:
            return self._check_unused_file(manifest) or self._without_keys
        current_id, keys = self.options.secret_keys
        if (key_id := first_unusable_key(manifest.keys, current_id, keys, manifest.id)) is None:
            return KeyReport(KeyResult.OPENS, f"The server key from {self._origin} opens this backup.")
        if other_id := _matching_id(manifest, keys[current_id], current_id):
            return KeyReport(
                KeyResult.WRONG,
                f"The server key from {self._origin} has the ID {other_id!r} in this backup, but {current_id!r} here. "
                f"Set {SERVER_KEY}_ID={other_id}, and give the previous keys too if there were any.",
            )
        if key_id in keys:
            reason = f"The backup was made with another key under the ID {key_id!r}."
        else:
            reason = (
                f"The backup needs the key {key_id!r}. Give it that ID in {SERVER_KEY}_ID, or add it to "
                "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS."
            )
        return self._check_unused_file(manifest) or KeyReport(
            KeyResult.WRONG,
            f"The server key from {self._origin} does not open this backup. {reason} If you have no such key, the "
            f"backup cannot be restored. If its cluster still runs, make a new one with the node's options ({_GUIDE}).",
        )

    def check_backup(self, target: BackupTarget, manifest: Manifest) -> KeyReport:
        """Also report whether the restored objects and secrets could be decrypted. This reads the table files."""
        from anvil_durability.server_keys.backup_check import first_key_unusable_for_rows  # noqa: PLC0415 - slow

        if (report := self.check_manifest(manifest)).result is not KeyResult.OPENS or self.options is None:
            return report
        if (key_id := first_key_unusable_for_rows(target, manifest, *self.options.secret_keys)) is None:
            return report
        return KeyReport(
            KeyResult.WRONG,
            f"The server key from {self._origin} opens the files of this backup, but not the objects or secrets in it, "
            f"which need the nodes' key {key_id!r}. The backup was made without that key. {_NEW_BACKUP}",
        )

    def _load(self, environ: Mapping[str, str]) -> None:
        options = load_options({**environ, **variables_for_command(environ)})
        try:
            self._layout = find_layout(options.storage_paths)
            self._recorded = read_recorded_options(self._layout)
            self._file_key = parse_server_key(self._layout.secret_encryption_key.read_text())
        except StorageError, OSError, ValueError:
            pass  # This machine has no key file, or this account cannot read it.
        if options.secret_encryption_key is None:
            if self._layout is None or self._file_key is None or not options.embedded_database:
                return
            options = dataclasses.replace(options, secret_encryption_key=self._file_key)
            if self._recorded is not None and not self._recorded.has_current_key(options):
                return  # The node has another key, so the file would raise a false alarm.
            self._origin = str(self._layout.secret_encryption_key)
        options.open_configured_keys()
        self.options = options

    def _check_unused_file(self, manifest: Manifest) -> KeyReport | None:
        """Report a backup that needs a key in the key file, although the node has another one under the same ID."""
        if self._layout is None or not isinstance(self._file_key, bytes):
            return None
        if self._recorded is not None:
            is_unused = {key_id: self._recorded.has_other_key(key_id, self._file_key) for key_id in manifest.keys}
        else:
            given = {} if self.options is None else self.options.secret_keys[1]
            is_unused = {key_id: given.get(key_id, self._file_key) != self._file_key for key_id in manifest.keys}
        for key_id in filter(is_unused.get, manifest.keys):
            check = {key_id: manifest.keys[key_id]}
            if first_unusable_key(check, key_id, {key_id: self._file_key}, manifest.id) is None:
                return KeyReport(
                    KeyResult.WRONG,
                    f"This backup was made with the key in {self._layout.secret_encryption_key}, which is not the "
                    f"configured server key {key_id!r}. It cannot be restored without that file, so save a copy of it. "
                    f"{_NEW_BACKUP}",
                )
        return None


def _matching_id(manifest: Manifest, key: bytes, given_id: str) -> str | None:
    """Return the ID that the key has in a backup, if that is not the given one."""
    others = ((key_id, check) for key_id, check in manifest.keys.items() if key_id != given_id)
    return next(
        (name for name, check in others if not first_unusable_key({name: check}, name, {name: key}, manifest.id)), None
    )


def _not_checked(advice: str) -> KeyReport:
    return KeyReport(KeyResult.NOT_CHECKED, f"The server key was not checked. {advice}")
