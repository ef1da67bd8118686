"""Decides whether the server keys of a starting node or of a command are those of the deployment.

The recorded fingerprints are not always reliable. Version 0.1 and `anvil recover` leave none, and version 0.2 recorded
whatever key it was started with. Unless a record is marked as checked, the stored ciphertext therefore decides.
"""

from __future__ import annotations

import functools
from collections.abc import Iterable, Mapping
from typing import TYPE_CHECKING, Final

from anvil_durability.server_keys.node_keys import NodeKeys, read_deployment_keys
from anvil_durability.server_keys.rewrap_state import RewrapPhase, read_rewrap_state

if TYPE_CHECKING:
    from anvil_durability.server_keys.stored_values import StoredValue

_KEY: Final = "ANVIL_SECRET_ENCRYPTION_KEY"
_PREVIOUS_KEYS: Final = "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS"


class KeyCheck:
    """Compares keys with the databases, which need not be migrated. Problems are sentences for the operator."""

    def __init__(self) -> None:
        self._deployment = read_deployment_keys()
        self._rings = {node_id: keys for node_id, keys in self._deployment.nodes.items() if keys.current_id}

    @property
    def has_no_key(self) -> bool:
        """Whether no node has ever started, and nothing is encrypted."""
        return not (self._deployment.nodes or self._deployment.used_ids or self._values)

    def node_problem(
        self, node_id: str, current_id: str, keys: Mapping[str, bytes], *, accept_loss: bool = False
    ) -> str | None:
        """Return why a node must not start with these keys, or None.

        With `accept_loss`, keys may be missing, and a key may take over an ID under which no object is encrypted.
        """
        own = NodeKeys.of(current_id, keys)
        others = [ring for other_id, ring in self._rings.items() if other_id != node_id]
        for key_id, key in keys.items():
            if self._is_checked(own, key_id) or self._fits_node(own, key_id, key, others):
                continue
            if not accept_loss or self._protects_objects(key_id):
                return _describe_difference(own, key_id)
        if accept_loss:
            return None
        missing = self._needed_ids(own)
        if not keys.keys() & self._deployment.used_ids:
            missing |= {ring.current_id for ring in others} - keys.keys()
        if missing:
            return _describe_missing(missing)
        if (unretired := self._unretired_ids(own) & self._deployment.used_ids) and self._is_sample_partial():
            return f"{_describe_missing(unretired)} Remove a key only when `anvil admin server-key status` is complete."
        return None

    def command_problem(self, current_id: str, keys: Mapping[str, bytes], *, exact: bool = False) -> str | None:
        """Return why a command must not use these keys, or None.

        With `exact`, it must not have keys that no node has either. A backup would need them, and a restore would
        bring back rows that the nodes cannot read.
        """
        own = NodeKeys.of(current_id, keys)
        for key_id, key in keys.items():
            if not self._fits_command(own, key_id, key):
                return _describe_difference(own, key_id)
        current_ids = {ring.current_id for ring in self._rings.values()}
        knows_all_nodes = bool(self._rings) and len(self._rings) == len(self._deployment.nodes)
        if knows_all_nodes and current_id not in current_ids:
            return (
                f"{_KEY}_ID is {current_id!r} here, but the nodes encrypt with the server key {_quote(current_ids)}. "
                "If the key has just been changed, restart the nodes first."
            )
        if missing := (current_ids - keys.keys()) or self._needed_ids(own) or self._unretired_ids(own):
            return _describe_missing(missing)
        if exact and knows_all_nodes and (extra := keys.keys() - self._deployment.configured_ids):
            return (
                f"{_PREVIOUS_KEYS} has the server key {_quote(extra)} here, but no node has it. Remove it, or restart "
                "the nodes with it."
            )
        return None

    @functools.cached_property
    def _values(self) -> dict[str, list[StoredValue]]:
        from anvil_durability.server_keys.stored_values import sample_stored_values  # noqa: PLC0415 - rarely needed

        return sample_stored_values()

    def _is_sample_partial(self) -> bool:
        from anvil_durability.server_keys.stored_values import is_sample_partial  # noqa: PLC0415 - rarely needed

        return is_sample_partial()

    def _is_checked(self, own: NodeKeys, key_id: str) -> bool:
        used = self._deployment.used.get(key_id)
        return used is not None and used.is_checked and used.fingerprint == own.fingerprints[key_id]

    def _fits_node(self, own: NodeKeys, key_id: str, key: bytes, others: Iterable[NodeKeys]) -> bool:
        used, values = self._deployment.used.get(key_id), self._values.get(key_id, [])
        # The key of existing objects is never locked out, not even by a checked record of another key.
        if used is not None and used.is_checked and not self._protects_objects(key_id):
            return False
        if values:
            return any(value.opens_with(key) for value in values)
        held = {ring.fingerprints[key_id] for ring in others if key_id in ring.fingerprints}
        return not held or own.fingerprints[key_id] in held

    def _fits_command(self, own: NodeKeys, key_id: str, key: bytes) -> bool:
        used = self._deployment.used.get(key_id)
        if (used is None or not used.is_checked) and (values := self._values.get(key_id)):
            return any(value.opens_with(key) for value in values)
        return used is None or used.fingerprint == own.fingerprints[key_id]

    def _needed_ids(self, own: NodeKeys) -> set[str]:
        """Return the IDs of the keys that `own` lacks although stored values need them.

        A key that no node has any more was given up, and does not count.
        """
        held = self._deployment.configured_ids - own.fingerprints.keys()
        if not held and self._rings and self._is_checked(own, own.current_id):
            return set()
        needed = self._values.keys() - own.fingerprints.keys()
        if not (self._is_checked(own, own.current_id) or self._values.keys() & own.fingerprints.keys()):
            return needed  # Nothing shows that `own` has any key of this deployment.
        return needed & held if self._rings else set(filter(self._protects_objects, needed))

    def _protects_objects(self, key_id: str) -> bool:
        return any(value.is_object_key for value in self._values.get(key_id, ()))

    def _unretired_ids(self, own: NodeKeys) -> set[str]:
        """Return the IDs of the nodes' keys that `own` lacks, unless some node or rewrapping has done without them.

        A sample can miss the last rows that need a key, and a backup without that key would silently lack them.
        """
        if not self._rings or any(ring.fingerprints.keys() <= own.fingerprints.keys() for ring in self._rings.values()):
            return set()
        if read_rewrap_state().phase is RewrapPhase.COMPLETE:
            return set()
        return self._deployment.configured_ids - own.fingerprints.keys()


def _describe_difference(own: NodeKeys, key_id: str) -> str:
    variable = _KEY if key_id == own.current_id else _PREVIOUS_KEYS
    return (
        f"The server key {key_id!r} here ({variable}, fingerprint {own.fingerprints[key_id]}) is not the key that this "
        "deployment uses under that ID."
    )


def _describe_missing(key_ids: Iterable[str]) -> str:
    return (
        f"This deployment needs the server key {_quote(key_ids)}, which is not set here. Check {_KEY}_ID and "
        f"{_PREVIOUS_KEYS}."
    )


def _quote(key_ids: Iterable[str]) -> str:
    return " and ".join(map(repr, sorted(key_ids)))
