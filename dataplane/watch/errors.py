"""The errors that reject or end a watch."""

from __future__ import annotations

from dataplane.errors import BadInput, Conflict, OverLimit, Unavailable


class WatchTokenInvalid(BadInput):
    def __init__(self, token: str) -> None:
        shown = token if len(token) <= 100 else f"{token[:100]}..."
        super().__init__(
            f"{shown!r} is not a watch token of this bucket: pass the last one that a watch of the same bucket gave you"
        )
        self.token = shown


class WatchCursorExpired(Conflict):
    """Changes after the client's token are missing. `oldest` is the earliest token that has no gap after it."""

    def __init__(self, oldest: str, reason: str) -> None:
        super().__init__(f"Changes after this token are missing: {reason}. List the bucket and watch from {oldest}")
        self.oldest = oldest


class TooManyWatches(OverLimit):
    def __init__(self, limit: int, whose: str) -> None:
        super().__init__(f"{whose} has {limit} watches open, which is the limit: close one, or ask another node")
        self.limit = limit


class WatchEnded(Unavailable):
    def __init__(self) -> None:
        super().__init__("The node is stopping: watch from another one, after the last token")
