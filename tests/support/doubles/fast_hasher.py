"""A password hasher for tests that costs no time."""

from __future__ import annotations

from django.contrib.auth.hashers import PBKDF2PasswordHasher


class FastHasher(PBKDF2PasswordHasher):
    """The default algorithm with one iteration, so that nodes can verify its hashes."""

    iterations = 1
