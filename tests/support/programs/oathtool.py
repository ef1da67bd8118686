"""Computes TOTP codes with oathtool, which stands in for an authenticator app."""

from __future__ import annotations

import subprocess


def totp_code(setup_key: str, seconds: float) -> str:
    """Return the code for a Unix time. `setup_key` is the Base32 text that the console shows."""
    command = ["oathtool", "--totp", "--base32", f"--now=@{int(seconds)}", setup_key]
    return subprocess.run(command, check=True, capture_output=True, text=True).stdout.strip()
