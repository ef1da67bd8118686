"""What the network between simulated nodes does to a datagram. Knows nothing of what it carries.

Each direction of each pair is a link of its own: one may be cut while the other works.
"""

from __future__ import annotations

import math
import random
from dataclasses import dataclass

RETRY_SECONDS = 0.2
"""After which a reliable stream sends a lost packet again."""


@dataclass(frozen=True, slots=True)
class Weather:
    """Of all links. Delays are drawn anew for each datagram, so datagrams overtake each other."""

    loss: float = 0.0
    duplicates: float = 0.02
    min_delay_seconds: float = 0.0005
    mean_delay_seconds: float = 0.005


class Links:
    def __init__(self, weather: Weather, chance: random.Random) -> None:
        self.weather = weather
        self._chance = chance
        self.cut: set[tuple[int, int]] = set()
        """From whom to whom nothing passes."""

    def delays(self, source: int, target: int) -> tuple[float, ...]:
        """After which a datagram arrives: never, once or twice."""
        draw, weather = self._chance.random, self.weather
        if draw() < weather.loss or (self.cut and (source, target) in self.cut):
            return ()
        if draw() < weather.duplicates:
            return (self._delay(), self._delay() * 10)
        return (self._delay(),)

    def stream_delay(self, source: int, target: int) -> float | None:
        """Of a reliable stream's next message; None where the stream breaks. Its acknowledgements need the way back."""
        if (source, target) in self.cut or (target, source) in self.cut:
            return None
        seconds = self._delay()
        while self._chance.random() < self.weather.loss:
            seconds += RETRY_SECONDS
        return seconds

    def _delay(self) -> float:
        return self.weather.min_delay_seconds - self.weather.mean_delay_seconds * math.log(1 - self._chance.random())
