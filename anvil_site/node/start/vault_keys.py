"""Unwraps the server keys when a node starts, and waits for Vault if necessary."""

from __future__ import annotations

import importlib.util
import logging
import math
import time
from urllib.parse import urlsplit

from anvil.s3.backoff import Backoff
from anvil_site.configuration.option_kinds import ListenAddress
from anvil_site.configuration.options import Options
from dataplane.crypto.vault import MISSING_CLIENT
from dataplane.errors import VaultUnavailable

logger = logging.getLogger("anvil_site.node.start.vault_keys")

_BACKOFF = Backoff(first_seconds=0.25, factor=2.0, max_seconds=2.0)
_LOG_INTERVAL_SECONDS = 30.0


def wait_for_server_keys(options: Options) -> None:
    """Block until all server keys are unwrapped. Raises `VaultUnavailable` for a fault that waiting cannot resolve."""
    if options.vault is not None and importlib.util.find_spec("hvac") is None:
        raise VaultUnavailable(MISSING_CLIENT)
    pause_seconds, logged_at, reason = 0.0, -math.inf, ""
    while True:
        try:
            options.open_configured_keys()
        except VaultUnavailable as error:
            if not error.is_transient:
                raise
            if str(error) != reason or time.monotonic() - logged_at >= _LOG_INTERVAL_SECONDS:
                reason, logged_at = str(error), time.monotonic()
                logger.warning("Waiting for Vault", extra={"reason": reason})
        else:
            return
        pause_seconds = _BACKOFF.next_seconds(pause_seconds)
        time.sleep(pause_seconds)


def warn_of_unprotected_keys(options: Options) -> None:
    """Log the settings under which Vault protects less than the operator probably expects."""
    if options.vault is None:
        return
    address = urlsplit(options.vault.settings.address)
    if address.scheme == "http" and not ListenAddress(address.hostname or "", 0).is_loopback:
        logger.warning("VAULT_ADDR is plain HTTP, so keys cross the network unencrypted")
    plaintext_ids = [key_id for key_id, key in options.configured_keys if isinstance(key, bytes)]
    if options.vault_transit_key and plaintext_ids:
        logger.warning(
            "VAULT_TRANSIT_KEY is set, but some server keys are not wrapped; run `anvil admin server-key wrap`",
            extra={"ids": plaintext_ids},
        )
