"""Reads a sequence of segments in spans, ahead of its consumer and within a memory limit that all reads share."""

from __future__ import annotations

import asyncio
import time
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Sequence
from itertools import islice
from typing import NamedTuple, TypeVar

from dataplane.runtime.batch_memory import BatchAccount

FIRST_SPAN_SEGMENTS = 2
"""The size of a span while the speed of its source is unknown. It is small because it delays the first byte."""
SPAN_SECONDS = 1.0
"""The target duration of a span. On a slow network or drive, spans shrink so that they do not run into timeouts."""
MIN_CONCURRENT_SPANS = 2
"""The number of full spans that should fit into the memory for reads."""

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
        self.segments, self.is_settled = _affordable(len(span), began, self._max_segments), True
        return result


class _Span[Segment, Result](NamedTuple):
    segments: Sequence[Segment]
    result: asyncio.Future[Result]
    taken_bytes: int


class ReadAhead:
    """Schedules the spans of a process's reads. `on_change` receives each change in the number of segments held."""

    def __init__(self, ahead_segments: int, memory: BatchAccount, on_change: Callable[[int], None]) -> None:
        self._ahead_segments = ahead_segments
        self.memory = memory
        self._on_change = on_change
        self._readers = 0

    async def spans(
        self,
        read: Callable[[Sequence[Segment]], Awaitable[Result]],
        segments: Sequence[Segment],
        segment_bytes: int,
        sizer: SpanSizer,
        window_bytes: Callable[[], int] = lambda: 0,
    ) -> AsyncGenerator[tuple[Sequence[Segment], Result]]:
        """Split the segments into spans and yield each with the result of `read`, while the following ones are read.

        A span holds memory until it has been consumed. A read that finds too little for a whole span continues with
        one segment, which its admission covers. A slow consumer gets short spans. `window_bytes` returns how much a
        distant source needs in flight. The read goes that far ahead if its share of the memory allows.
        """
        started, memory = 0, self.memory
        largest = paced = max(FIRST_SPAN_SEGMENTS, memory.max_bytes // MIN_CONCURRENT_SPANS // segment_bytes)
        self._readers += 1
        pending: deque[_Span[Segment, Result]] = deque()
        try:
            while pending or started < len(segments):
                window = min(window_bytes(), memory.max_bytes) // self._readers // segment_bytes
                while started < len(segments):
                    size = min(sizer.segments, paced)
                    ahead = sum(len(each.segments) for each in islice(pending, 1, None))
                    if pending and (not sizer.is_settled or ahead >= max(self._ahead_segments, window - size)):
                        break
                    if pending and 2 * size * segment_bytes * self._readers > memory.max_bytes:
                        break  # A second span for this read would leave others without one.
                    span = segments[started : started + size]
                    if not (taken_bytes := memory.try_take(len(span) * segment_bytes)):
                        if pending:
                            break
                        span = span[:1]
                    pending.append(_Span(span, asyncio.ensure_future(sizer.measure(read, span)), taken_bytes))
                    self._on_change(len(span))
                    started += len(span)
                await pending[0].result
                began = time.monotonic()
                yield pending[0].segments, pending[0].result.result()
                paced = _affordable(len(pending[0].segments), began, largest)
                self._release(pending.popleft())
        finally:
            self._readers -= 1
            await self._cancel_all(pending)

    def _release(self, span: _Span[Segment, Result]) -> None:
        self.memory.give(span.taken_bytes)
        self._on_change(-len(span.segments))

    async def _cancel_all(self, pending: deque[_Span[Segment, Result]]) -> None:
        """Cancel and remove the reads. A failed one would otherwise form a cycle with its traceback."""
        tasks = [span.result for span in pending]
        while pending:
            pending[0].result.cancel()
            self._release(pending.popleft())
        await asyncio.gather(*tasks, return_exceptions=True)


def _affordable(segments: int, began: float, most: int) -> int:
    """Return how many segments take `SPAN_SECONDS`, if these have taken since `began`."""
    return max(1, min(int(segments * SPAN_SECONDS / max(time.monotonic() - began, 1e-6)), most))
