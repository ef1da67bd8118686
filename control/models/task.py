"""The table of global background tasks. `dataplane.tasks` implements the queue."""

from __future__ import annotations

from dataplane.metadata.models.queue import AbstractTaskRow


class Task(AbstractTaskRow):
    class Meta(AbstractTaskRow.Meta):
        ordering = ["id"]
