"""The backup destination that schedules store. This module imports nothing else from the project."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class BackupDestination:
    """A backup destination: a directory on a node, or a folder in a bucket with its endpoint and credential."""

    text: str
    """The destination as the operator wrote it."""
    bucket: str = ""
    folder: str = ""
    """The key prefix in the bucket. It is empty or ends with a slash."""
    endpoint_url: str = ""
    endpoint_region: str = ""
    access_key: str = ""
    secret_key: str = field(default="", repr=False)
    session_token: str = field(default="", repr=False)
    """The session token of a temporary credential. Schedules cannot use temporary credentials."""

    @property
    def is_local(self) -> bool:
        return not self.bucket
