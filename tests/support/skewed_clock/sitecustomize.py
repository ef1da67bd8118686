"""Loaded by processes under libfaketime, whose version 0.9.10 makes Python's `time.sleep` fail with EINVAL."""

from __future__ import annotations

import select
import time

time.sleep = lambda seconds: select.select([], [], [], seconds)
