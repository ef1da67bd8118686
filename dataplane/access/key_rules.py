"""Validates access keys and secret keys that users choose. The minimum lengths are the same as MinIO's."""

from __future__ import annotations

import re
from typing import Final

from dataplane.errors import InvalidArgument

ACCESS_KEY: Final = "access key"
SECRET_KEY: Final = "secret key"  # noqa: S105 - the name of an argument
MIN_SECRET_CHARACTERS: Final = 8
MAX_SECRET_CHARACTERS: Final = 256

_ACCESS_KEY: Final = re.compile(r"(?:(?![,=])[!-~]){3,128}")
_USER_NAME: Final = re.compile(r"[\w+.@-]{3,64}", re.ASCII)
_UNPRINTABLE: Final = re.compile(r"[\x00-\x1f\x7f\ud800-\udfff]")


def validate_access_key(access_key: str) -> None:
    """Raise `InvalidArgument` unless the key can be used in an Authorization header."""
    if _ACCESS_KEY.fullmatch(access_key) is None:
        reason = "use 3 to 128 printable ASCII characters other than spaces, commas and equals signs."
        raise InvalidArgument(ACCESS_KEY, access_key[:128], reason)


def validate_user_name(name: str) -> None:
    """Raise `InvalidArgument` unless the name is valid both as an access key and as the name of an IAM user."""
    if _USER_NAME.fullmatch(name) is None:
        raise InvalidArgument(ACCESS_KEY, name[:128], "a user name has 3 to 64 letters, digits and characters of _+.@-")


def validate_secret_key(secret_key: str) -> None:
    """Raise `InvalidArgument` for an unusable secret. The error does not contain the secret."""
    if not MIN_SECRET_CHARACTERS <= len(secret_key) <= MAX_SECRET_CHARACTERS:
        reason = f"it has {len(secret_key)} characters; use {MIN_SECRET_CHARACTERS} to {MAX_SECRET_CHARACTERS}."
        raise InvalidArgument(SECRET_KEY, "(hidden)", reason)
    if _UNPRINTABLE.search(secret_key):
        raise InvalidArgument(SECRET_KEY, "(hidden)", "remove its line breaks and other control characters.")
