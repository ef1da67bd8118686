"""The secrets and options that must be equal on all members, and how they reach a joining node.

A plaintext server key that the operator has configured is neither sent nor written to a drive. A joining node must be
configured with the same key.
"""

from __future__ import annotations

import dataclasses
import hashlib
import json
import os
from collections.abc import Mapping
from functools import partial

from anvil_durability.cluster.membership import ClusterError
from anvil_durability.cluster.pod_enrollment import MIN_SECRET_CHARACTERS
from anvil_durability.cluster.shared_values import SERVER_KEY, JoinPolicy, SharedOptions, load_rotated_secrets
from anvil_durability.storage_layout import StorageLayout
from anvil_site.configuration.option_sources import format_option_value, option_text
from anvil_site.configuration.options import OPTIONS, Options

_KEY_ID = "ANVIL_SECRET_ENCRYPTION_KEY_ID"
_PREVIOUS_KEYS = "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS"
_KEY_VARIABLES = (SERVER_KEY, _KEY_ID, _PREVIOUS_KEYS)
COMPARED_VARIABLES = ("REGION", "JWT_SECRET", "CLUSTER_SECRET", "DJANGO_SECRET_KEY")
"""The options for which a joining node must have either no value or the cluster's."""
_VAULT_AUTH = "ANVIL_VAULT_AUTH"


def initial_shared_options(options: Options, layout: StorageLayout) -> SharedOptions:
    """Return the values to store on the node that creates a cluster."""
    shared = _shared_options(options, layout)
    if isinstance(options.secret_encryption_key, str) and layout.secret_encryption_key.exists():
        stored = layout.secret_encryption_key.read_text().strip()
        shared[SERVER_KEY] = stored if stored == shared[SERVER_KEY] else None  # Never overwrite an earlier key.
    return shared


def join_policy(options: Options, layout: StorageLayout) -> JoinPolicy:
    requires_tls = options.tls_directory is not None and options.tls_required
    options_for = partial(_options_for_joining_node, options, layout)
    return JoinPolicy(requires_tls, options_for, options.cluster_secrets, pod_join_secret)


def pod_join_secret() -> str:
    """Return POD_JOIN_SECRET, or "" if it is unusable. Its file is read each time, because Kubernetes may update it."""
    secret = option_text("POD_JOIN_SECRET", os.environ)
    return secret if len(secret) >= MIN_SECRET_CHARACTERS else ""


def _shared_options(options: Options, layout: StorageLayout) -> dict[str, str | None]:
    """Return the values that a node with these options shares with the other members."""
    shared: dict[str, str | None] = {**_values(options, COMPARED_VARIABLES)}
    if options.vault is not None:
        shared |= _values(options, ("VAULT_TRANSIT_KEY", "VAULT_TRANSIT_MOUNT"))
    key_file = layout.secret_encryption_key
    generated = key_file.read_text().strip().lower() if key_file.exists() else ""
    is_plain = [isinstance(key, bytes) for _, key in options.configured_keys]
    if not any(is_plain) or (len(is_plain) == 1 and format_option_value(options.secret_encryption_key) == generated):
        shared |= _values(options, (SERVER_KEY, _KEY_ID))
        if previous := options.secret_encryption_previous_keys:
            shared[_PREVIOUS_KEYS] = ",".join(f"{key_id}:{format_option_value(key)}" for key_id, key in previous)
    else:
        shared[SERVER_KEY if options.secret_encryption_key else _PREVIOUS_KEYS] = None
    return shared


def option_digests(options: Options) -> dict[str, str]:
    """Return hashes of the shared options, with which two nodes compare their values. Raises `VaultUnavailable`."""
    values = _values(options, COMPARED_VARIABLES)
    if options.secret_encryption_key is not None:
        values[SERVER_KEY] = json.dumps(sorted((name, key.hex()) for name, key in options.secret_keys[1].items()))
    if options.vault is not None:
        values[_VAULT_AUTH] = "enabled"
    return _digests(values)


def _digests(values: Mapping[str, str]) -> dict[str, str]:
    return {variable: hashlib.sha256(f"{variable}={text}".encode()).hexdigest() for variable, text in values.items()}


def _options_for_joining_node(
    options: Options, layout: StorageLayout, digests: Mapping[str, str], region: str
) -> SharedOptions:
    """Return the values to send to a node that has set the options in `digests`. Raises `ClusterError`."""
    if region:
        options = dataclasses.replace(options, region=region)
        if digests.get("REGION") not in (None, option_digests(options)["REGION"]):
            raise ClusterError(f"The token is for the region {region!r}, but this machine has another REGION.")
    shared, expected = _shared_options(options, layout), option_digests(options)
    if (rotated := load_rotated_secrets(layout)) is not None:
        shared |= rotated.as_options()
        expected |= _digests(rotated.as_options())
    if _VAULT_AUTH in expected and _VAULT_AUTH not in digests:
        raise ClusterError(
            f"The cluster keeps keys in Vault. Set {_VAULT_AUTH}, VAULT_ADDR and the credential for Vault on this "
            "machine, and repeat the command."
        )
    for variable in COMPARED_VARIABLES:
        if variable in digests and digests[variable] != expected.get(variable):
            raise ClusterError(f"{variable} differs from the cluster's value. Unset it: the cluster supplies it.")
    if SERVER_KEY not in digests and shared[SERVER_KEY] is not None:
        return shared
    if digests.get(SERVER_KEY) != expected[SERVER_KEY]:
        raise ClusterError(
            "This machine does not have the cluster's server keys, and keys that an operator has configured are not "
            f"copied. Set {', '.join(_KEY_VARIABLES)} as on the other nodes, and repeat the command."
        )
    return {**{name: text for name, text in shared.items() if name not in _KEY_VARIABLES}, SERVER_KEY: None}


def _values(options: Options, variables: tuple[str, ...]) -> dict[str, str]:
    values = {option.variable: getattr(options, option.name) for option in OPTIONS if option.variable in variables}
    return {variable: format_option_value(value) for variable, value in values.items() if value}
