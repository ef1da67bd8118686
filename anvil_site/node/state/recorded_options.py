"""Reads and writes `node/options.json`, in which a node tells its commands with which options it last started.

Of a secret, the file holds only a fingerprint and the place from which the node has read it.
"""

from __future__ import annotations

import dataclasses
import json
from collections.abc import Mapping, Sequence
from typing import Final

from anvil_durability.durable_files import write_private
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.options import Options
from dataplane.crypto.fingerprints import fingerprint_of

SERVER_KEY: Final = "ANVIL_SECRET_ENCRYPTION_KEY"
PREVIOUS_KEYS: Final = "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS"


@dataclasses.dataclass(frozen=True, slots=True)
class RecordedDatabase:
    address: str
    """The hosts, ports and name of the database, without credentials."""
    created: str
    """The time of its first migration, which identifies the database under any other address."""


@dataclasses.dataclass(frozen=True, slots=True)
class RecordedOptions:
    values: Mapping[str, str]
    """The text of each option that commands share with the node, by variable."""
    sources: Mapping[str, str]
    """The place from which the node has read each option, by variable. Options that it has not set are left out."""
    key_id: str
    key_fingerprints: Mapping[str, str]
    """The fingerprints of the current and the previous server keys, by ID."""
    cluster_secret_fingerprints: list[str]
    databases: Mapping[str, RecordedDatabase]
    """The databases by alias."""
    retained_names: list[str] | None = None
    """The plain variables that `anvil server` still reads, or None if the node has read all of them."""
    former_regions: Sequence[str] = ()
    """The former names of the node's region, which its options may still have."""

    def write(self, layout: StorageLayout) -> None:
        write_private(layout.recorded_options, json.dumps(dataclasses.asdict(self), indent=1).encode() + b"\n")

    def source_of(self, variable: str) -> str:
        """Return a sentence that says where the node's value of an option comes from."""
        if variable not in self.sources:
            return f"The node has not set {variable}."
        return f"The node took {variable} from {self.sources[variable]}."

    def has_current_key(self, options: Options) -> bool:
        """Return whether `options` have the node's current key under its ID. Raises `VaultUnavailable`."""
        key = options.open_configured_keys().get(self.key_id)
        return key is not None and not self.has_other_key(self.key_id, key)

    def has_other_key(self, key_id: str, key: bytes) -> bool:
        """Return whether the node has a different key under this ID."""
        return self.key_fingerprints.get(key_id) not in (None, fingerprint_of(key))


def read_recorded_options(layout: StorageLayout) -> RecordedOptions | None:
    """Return the record, or None if it is unreadable or the node has not started since it was upgraded from 0.2."""
    try:
        document = json.loads(layout.recorded_options.read_bytes())
        document["databases"] = {
            alias: RecordedDatabase(each["address"], each["created"]) for alias, each in document["databases"].items()
        }
        document.setdefault("retained_names", None)
        document.setdefault("former_regions", ())
        return RecordedOptions(**{field.name: document[field.name] for field in dataclasses.fields(RecordedOptions)})
    except OSError, ValueError, KeyError, TypeError:
        return None


def key_conflict(layout: StorageLayout, options: Options) -> str | None:
    """Return a message if the server keys contradict the node's. This check is for commands that open no database."""
    if (recorded := read_recorded_options(layout)) is None:
        return None
    keys = options.open_configured_keys()
    if recorded.has_current_key(options) and not any(recorded.has_other_key(*each) for each in keys.items()):
        return None
    return f"The server keys here are not those of the node on {layout.root}. {describe_key_source(layout)}"


def describe_key_source(layout: StorageLayout) -> str:
    """Return sentences that tell the operator where to find the server keys that the node last started with."""
    if (recorded := read_recorded_options(layout)) is None:
        return (
            f"Set {SERVER_KEY}, {SERVER_KEY}_ID and {PREVIOUS_KEYS} to the values that the deployment's nodes have run "
            "with, from their options or from your saved copy."
        )
    keys = f"the server key {recorded.key_id!r} (fingerprint {recorded.key_fingerprints[recorded.key_id]})"
    text = f"The node last started with {keys} from {recorded.sources[SERVER_KEY]}"
    if previous := sorted(recorded.key_fingerprints.keys() - {recorded.key_id}):
        text += f", and with the previous keys {', '.join(map(repr, previous))} from {recorded.sources[PREVIOUS_KEYS]}"
    return f"{text}. Use the same values."
