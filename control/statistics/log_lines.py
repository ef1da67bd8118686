"""Queries the log lines of all processes on the region's nodes, newest first."""

from __future__ import annotations

import logging
from collections.abc import Mapping
from typing import Any, Final

from django.db.models import Q, QuerySet

from control.services.topology.node_lifecycle import get_node
from dataplane.contracts.log_lines import FailureKind
from dataplane.errors import InvalidArgument
from dataplane.metadata.models.trace import LogLineRow

LEVELS: Final[Mapping[str, int]] = {
    "debug": logging.DEBUG, "info": logging.INFO, "warning": logging.WARNING, "error": logging.ERROR,
    "critical": logging.CRITICAL,
}  # fmt: skip
LOG_COLUMNS: Final = ("id", "at", "node", "process", "level", "message", "fields")


def log_lines(
    *, node: str = "", process: str = "", level: str = "", text: str = "", before: int = 0
) -> QuerySet[LogLineRow]:
    """Return the log lines that match the filters, newest first.

    `level` is the minimum level, `text` is searched in the message and fields, and `before` is the last ID of the
    previous page. A `text` that is the ID of a failed request also finds that request.

    Raises `InvalidArgument` or `NoSuchResource`.
    """
    if level and level not in LEVELS:
        raise InvalidArgument("level", level, f"give one of {', '.join(LEVELS)}.")
    of_nodes, failed = ~Q(node__in=FailureKind), Q(node__in=FailureKind, fields__request_id__iexact=text)
    if node:
        node_id = get_node(node).node_id
        of_nodes, failed = Q(node=node_id), failed & Q(fields__node=node_id)
    if text:
        of_nodes &= Q(message__icontains=text) | Q(fields__icontains=text)
    found = LogLineRow.with_denials.filter(of_nodes | failed if text else of_nodes).order_by("-id")
    if process:
        found = found.filter(process__startswith=process)
    if level:
        found = found.filter(level__gte=LEVELS[level])
    return found.filter(pk__lt=before) if before else found


def log_row(line: LogLineRow) -> dict[str, Any]:
    return {**{name: getattr(line, name) for name in LOG_COLUMNS}, "level": level_name(line.level)}


def level_name(level: int) -> str:
    return logging.getLevelName(level).lower()
