"""The errors of the sync engine. Each message says what was wrong, with which value, and what to do."""

from __future__ import annotations

from pathlib import Path


class SyncError(Exception):
    """The base class of all failures that the engine and its transports report."""


class AccessError(SyncError):
    """The node rejects the credential or the bucket, so a retry would fail too."""


class GroupExistsError(SyncError):
    """The name of a new group is taken."""


class DamagedPayloadError(SyncError):
    """The object of an entry is missing or has the wrong content."""


class DeclarationNeededError(SyncError):
    """A change has more than one possible meaning, and the user must say which."""

    def __init__(self, message: str, choices: list[list[str]]) -> None:
        super().__init__(message)
        self.choices = choices
        """For each open question, the flags of which one answers it."""


class ConfirmationNeededError(DeclarationNeededError):
    """A sync would remove so much that it may be an accident."""

    def __init__(self, effect: str, path: Path) -> None:
        super().__init__(
            f"{effect}. Nothing was sent. If that is intended, sync with --allow-deletions. To get the group's rows "
            f"back instead, close the programs that use {path}, move it away, and sync again",
            [["--allow-deletions"]],
        )
        self.effect = effect
