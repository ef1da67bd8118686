"""Reads `/metrics` with the token that `mc admin prometheus generate` would make."""

from __future__ import annotations

import warnings

import jwt
import requests


def scrape(url: str, access_key: str, secret_key: str) -> str:
    with warnings.catch_warnings(action="ignore"):  # Secret keys are shorter than the library recommends.
        token = jwt.encode(
            {"sub": access_key, "iss": "prometheus", "exp": 1 << 33}, jwt.Key.from_secret(secret_key, "HS512")
        )
    reply = requests.get(f"{url}/metrics", headers={"Authorization": f"Bearer {token}"}, timeout=60)
    reply.raise_for_status()
    return reply.text
