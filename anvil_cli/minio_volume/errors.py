"""The error for files that cannot be read, and the remedies that its messages share."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Final

import msgpack

from anvil.s3.errors import CommandFailed

MOUNT_DRIVES: Final = "mount any missing drives, or restore it from a backup"
USE_MINIO: Final = "start MinIO on the volume, and run `anvil import minio ALIAS:`"
USE_RUSTFS: Final = "start RustFS on the volume, and copy its buckets with `anvil import s3`"


class UnreadableData(CommandFailed):
    """Something on a volume is damaged, or cannot be read without help. The message gives the remedy."""


class MissingKmsKey(UnreadableData):
    """The KMS key that protects something was not given, or is wrong."""


@contextmanager
def parsing(what: str) -> Iterator[None]:
    """Raise `UnreadableData` if the block finds a missing field or a wrong type in untrusted data.

    The message omits the error's text, which could quote a secret.
    """
    try:
        yield
    except (
        ArithmeticError, AttributeError, LookupError, RecursionError, TypeError, ValueError, msgpack.UnpackException
    ) as error:  # fmt: skip
        raise UnreadableData(f"{what} is damaged ({type(error).__name__}); {MOUNT_DRIVES}") from None


def require(condition: object) -> None:
    """State what valid data looks like, inside `parsing`."""
    if not condition:
        raise ValueError


def describe_failure(error: OSError) -> str:
    advice = "give this account read access, as with `chmod -R a+rX`" if isinstance(error, PermissionError) else ""
    return f"{error.filename or 'a file'} cannot be read ({error.strerror}); {advice or MOUNT_DRIVES}"
