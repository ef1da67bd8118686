"""The errors of the sync engine. Each message says what was wrong, with which value, and what to do."""

from __future__ import annotations


class SyncError(Exception):
    """The base class of all failures that the engine and its transports report."""


class AccessError(SyncError):
    """The node rejects the credential or the bucket, so a retry would fail too."""


class GroupExistsError(SyncError):
    """The name of a new group is taken."""


class DamagedPayloadError(SyncError):
    """The object of an entry is missing or has the wrong content."""


class DeclarationNeededError(SyncError):
    """A schema change has more than one possible meaning, and the user must say which."""

    def __init__(self, message: str, choices: list[list[str]]) -> None:
        super().__init__(message)
        self.choices = choices
        """For each open question, the flags of which one answers it."""
