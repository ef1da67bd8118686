"""Reads a sequence of segments in spans, ahead of its consumer and within a memory limit that all reads share."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from itertools import islice
from typing import TypeVar

FIRST_SPAN_SEGMENTS = 2
"""The size of a span while the speed of its source is unknown. It is small because it delays the first byte."""
SPAN_SECONDS = 1.0
"""The target duration of a span. On a slow network or drive, spans shrink so that they do not run into timeouts."""

Segment = TypeVar("Segment")
Result = TypeVar("Result")


class SpanSizer:
    """Chooses the number of segments in each span of one read, from the duration of the previous span."""

    def __init__(self, max_segments: int, first_segments: int = FIRST_SPAN_SEGMENTS) -> None:
        self._max_segments = max_segments
        self.segments = min(first_segments, max_segments)
        self.is_settled = max_segments <= FIRST_SPAN_SEGMENTS
        """Whether the size is reliable enough to read ahead."""

    async def measure(self, read: Callable[[Sequence[Segment]], Awaitable[Result]], span: Sequence[Segment]) -> Result:
        began = time.monotonic()
        result = await read(span)
        affordable = int(len(span) * SPAN_SECONDS / max(time.monotonic() - began, 1e-6))
        self.segments, self.is_settled = max(1, min(affordable, self._max_segments)), True
        return result


class ReadAhead:
    """Schedules the spans of a process's reads. `on_change` receives each change in the number of segments held."""

    def __init__(self, ahead_segments: int, max_bytes: int, on_change: Callable[[int], None]) -> None:
        self._ahead_segments = ahead_segments
        self._max_bytes = max_bytes
        self._on_change = on_change
        self._readers = 0
        self.used_bytes = 0

    async def spans(
        self,
        read: Callable[[Sequence[Segment]], Awaitable[Result]],
        segments: Sequence[Segment],
        segment_bytes: int,
        sizer: SpanSizer,
        window_bytes: Callable[[], int] = lambda: 0,
    ) -> AsyncGenerator[tuple[Sequence[Segment], Result]]:
        """Split the segments into spans and yield each with the result of `read`, while the following ones are read.

        A span counts against the memory limit until it has been consumed, and takes at most half of the free memory.
        At the limit, each read continues one segment at a time. `window_bytes` returns how much a distant source needs
        in flight. The read goes that far ahead if its share of the memory allows.
        """
        started = 0
        self._readers += 1
        pending: deque[tuple[Sequence[Segment], asyncio.Future[Result]]] = deque()
        try:
            while pending or started < len(segments):
                window = min(window_bytes(), self._max_bytes) // self._readers // segment_bytes
                max_ahead = max(self._ahead_segments, window - sizer.segments)
                while started < len(segments):
                    allowed = ((self._max_bytes - self.used_bytes) // segment_bytes + 1) // 2
                    ahead = sum(len(span) for span, _ in islice(pending, 1, None))
                    if pending and (not sizer.is_settled or ahead >= max_ahead or allowed < sizer.segments):
                        break
                    if pending and 2 * sizer.segments * segment_bytes * self._readers > self._max_bytes:
                        break  # A second span for this read would force others to use smaller, less efficient ones.
                    span = segments[started : started + max(1, min(allowed, sizer.segments))]
                    pending.append((span, asyncio.ensure_future(sizer.measure(read, span))))
                    self._account(len(span), segment_bytes)
                    started += len(span)
                yield pending[0][0], await pending[0][1]
                self._account(-len(pending.popleft()[0]), segment_bytes)
        finally:
            self._readers -= 1
            self._account(-sum(len(span) for span, _ in pending), segment_bytes)
            await _cancel_all(pending)

    def _account(self, segments: int, segment_bytes: int) -> None:
        self.used_bytes += segments * segment_bytes
        self._on_change(segments)


async def _cancel_all[Segment, Result](pending: deque[tuple[Sequence[Segment], asyncio.Future[Result]]]) -> None:
    """Cancel and remove the reads. A failed one would otherwise form a cycle with its traceback and keep its data."""
    tasks = [task for _, task in pending]
    pending.clear()
    for task in tasks:
        task.cancel()
    await asyncio.gather(*tasks, return_exceptions=True)
