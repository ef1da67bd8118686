"""Where backups go, as schedules keep it. Loads nothing."""

from __future__ import annotations

from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class BackupPlace:
    """A folder of a node; or of a bucket, with the endpoint and its credential."""

    text: str
    """As people write it."""
    bucket: str = ""
    folder: str = ""
    """Of the bucket; empty or ends with a slash."""
    endpoint_url: str = ""
    endpoint_region: str = ""
    access_key: str = ""
    secret_key: str = field(default="", repr=False)
    session_token: str = field(default="", repr=False)
    """Of a temporary credential. Schedules cannot use one."""

    @property
    def is_local(self) -> bool:
        return not self.bucket
