"""Gives each test module a real Vault."""

from __future__ import annotations

from tests.support.programs.vault_server import vault

__all__ = ["vault"]
