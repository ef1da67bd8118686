"""Rate-limits the frames of an HTTP/2 connection to defend against floods.

The limited frames cost the peer a few bytes, but cost the server a response, a lookup or a started request. See rapid
reset (CVE-2023-44487) and the SETTINGS, PING and empty-frame floods (CVE-2019-9512 and related).
"""

from __future__ import annotations

from anvil_http.errors import ErrorCodes, FrameError
from anvil_http.limits import KIB, ListenerLimits
from dataplane.runtime.token_bucket import TokenBucket


class FloodGuard:
    """The flood limits of one connection.

    Each method raises `FrameError` with ENHANCE_YOUR_CALM when its limit is exceeded.
    """

    def __init__(self, limits: ListenerLimits, now_seconds: float) -> None:
        self._control = TokenBucket(limits.control_per_second, now_seconds, capacity=limits.control_burst)
        self._updates = TokenBucket(limits.window_update_per_second, now_seconds, capacity=limits.window_update_burst)
        self._resets = TokenBucket(limits.reset_per_second, now_seconds, capacity=limits.reset_burst)
        self._credited_bytes = 0

    def control(self, now_seconds: float, what: str) -> None:
        """Count a frame that requires a response or does no useful work."""
        self._spend(self._control, now_seconds, what)

    def reset(self, now_seconds: float, what: str) -> None:
        """Count a stream that the peer cancelled or that had to be refused."""
        self._spend(self._resets, now_seconds, what)

    def window_update(self, now_seconds: float, sent_bytes: int) -> None:
        """Count a WINDOW_UPDATE. The allowance grows with `sent_bytes`, the total DATA sent on the connection."""
        self._updates.credit((sent_bytes - self._credited_bytes) / KIB)
        self._credited_bytes = sent_bytes
        self._spend(self._updates, now_seconds, "WINDOW_UPDATE frames")

    @staticmethod
    def _spend(bucket: TokenBucket, now_seconds: float, what: str) -> None:
        if not bucket.try_take(1, now_seconds):
            raise FrameError(ErrorCodes.ENHANCE_YOUR_CALM, f"too many {what}")
