"""Refuses to start a node with other server keys than its deployment's, and records the keys of one that starts."""

from __future__ import annotations

import logging
from typing import Final

from django.db import transaction

from anvil_durability.server_keys.key_check import KeyCheck
from anvil_durability.server_keys.node_keys import record_node_keys
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.options import Options
from anvil_site.configuration.wrapped_keys import parse_server_key, pin_server_keys
from anvil_site.node.state.recorded_options import read_recorded_options
from anvil_site.node.state.secret_files import describe_key_refusal
from control.services.provisioning_lock import lock_provisioning

logger = logging.getLogger("anvil_site.node.start.server_keys")

_GUIDE: Final = "docs/security/keys.md"


def refuse_wrong_keys(layout: StorageLayout, node_id: str, options: Options, *, accept_loss: bool) -> None:
    """Raise `StorageError` unless the node has the deployment's keys. Call this before the migrations."""
    check = KeyCheck()
    if (problem := check.node_problem(node_id, *options.secret_keys, accept_loss=accept_loss)) is None:
        return
    if check.node_problem(node_id, *options.secret_keys, accept_loss=True) is None:
        advice = (
            "If the earlier key is lost, or the node is empty and needs this key to restore a backup, start it once "
            "with --accept-data-loss: what the earlier key has encrypted is then unreadable"
        )
    else:
        advice = "A new key needs a new ANVIL_SECRET_ENCRYPTION_KEY_ID, also if the earlier key is lost"
    raise StorageError(f"{describe_key_refusal(problem, layout)} {advice} ({_GUIDE}).")


def adopt_server_keys(layout: StorageLayout, node_id: str, options: Options, *, accept_loss: bool) -> None:
    """Record the node's keys, and make its processes use them. Call this before the node encrypts anything."""
    with transaction.atomic():
        lock_provisioning()  # Another new node may be starting with another key.
        refuse_wrong_keys(layout, node_id, options, accept_loss=accept_loss)
        record_node_keys(node_id, *options.secret_keys)
    pin_server_keys(options.configured_keys)
    if read_recorded_options(layout) is None and _has_unused_key_file(layout, options):
        logger.warning(
            "The key file holds a key that this node does not use. Backups that were made without the node's options "
            "may need it: check them with `anvil backup list` (%s)",
            _GUIDE,
            extra={"path": str(layout.secret_encryption_key)},
        )


def _has_unused_key_file(layout: StorageLayout, options: Options) -> bool:
    try:
        stored = parse_server_key(layout.secret_encryption_key.read_text())
    except OSError, ValueError:
        return False
    return isinstance(stored, bytes) and stored not in options.secret_keys[1].values()
