"""Presents the live trace and the nodes' logs as the records of `mc admin trace` and `mc admin logs`.

A feed's `tenant` is the only one whose activity the caller may see, or "" for all. Its methods use the database.
"""

from __future__ import annotations

import logging
import re
from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Final

from django.db.models import Q

from anvil_site.minio_monitoring.series import API_NAMES
from control.deployment import get_deployment
from control.iam.minio.cluster import region_nodes, server_names
from control.management.output import printable
from control.models import Bucket
from control.services.accounts.tenants import has_always_been_alone
from control.statistics.tracing import poll_trace, start_trace, stop_trace
from dataplane.contracts.minio_admin import unsupported_route
from dataplane.errors import AccessDenied, InvalidArgument
from dataplane.metadata.models.trace import LogLineRow
from dataplane.runtime.durations import parse_duration
from dataplane.telemetry.live_trace import TraceFilter

MAX_LOG_LINES: Final = 1000
_S3_TRACE_TYPE: Final = 4


class TraceFeed:
    def __init__(self, query: Mapping[str, str], tenant: str) -> None:
        if "true" not in (query.get("s3"), query.get("all")):
            raise unsupported_route("GET", "trace")
        self._tenant = tenant
        self._names = server_names(region_nodes())
        self._after = 0
        slower_ms = _parse_milliseconds(query.get("threshold", "0s")[:64])
        self._watcher = start_trace(TraceFilter(slower_ms=slower_ms, errors=query.get("err") == "true"))

    def poll(self) -> list[dict[str, Any]]:
        self._after, lines, _ = poll_trace(self._watcher, self._after)
        return [self._record(line) for line in self._visible(lines) if line["operation"] != "MinioAdmin"]

    def close(self) -> None:
        stop_trace(self._watcher)

    def _visible(self, lines: Sequence[Mapping[str, Any]]) -> Sequence[Mapping[str, Any]]:
        """Keep the tenant's requests, and unauthenticated ones for its buckets.

        An unknown key in any other request may be the secret of another tenant, whose client swapped key and secret.
        """
        if not lines or not _hides_tenants(self._tenant):
            return lines
        buckets = Bucket.objects.filter(name__in={line["bucket"] for line in lines}, tenant__name=self._tenant)
        own = set(buckets.values_list("name", flat=True))

        def is_visible(line: Mapping[str, Any]) -> bool:
            if sender := line["tenant"] or (line.get("key_owner") or "").partition("/")[0]:
                return bool(sender == self._tenant)
            return line["bucket"] in own

        return list(filter(is_visible, lines))

    def _record(self, line: Mapping[str, Any]) -> dict[str, Any]:
        began = (datetime.fromisoformat(line["time"]) - timedelta(milliseconds=line["duration_ms"])).isoformat()
        server, path, key = self._names.get(line["node"], line["node"]), printable(line["path"]), line.get("access_key")
        sent = {"Host": server, "User-Agent": line["user_agent"], "Authorization": key and f"Credential={key}"}
        returned = {"X-Amz-Request-Id": line["request_id"], "X-Minio-Error-Code": line["error"]}
        request = {"time": began, "method": line["method"], "path": path, "client": printable(line["client"])}
        status = int(line["status"]) if line["status"].isdecimal() else 500
        return {
            "type": _S3_TRACE_TYPE,
            "nodename": server,
            "funcname": f"s3.{API_NAMES.get(line['operation'], line['operation'])}",
            "time": began,
            "path": path,
            "dur": round(1e6 * line["duration_ms"]),
            "bytes": line["received_bytes"] + line["sent_bytes"],
            "http": {
                "request": request | {"headers": _headers(sent)},
                "response": {"time": line["time"], "statuscode": status, "headers": _headers(returned)},
                "stats": {
                    "inputbytes": line["received_bytes"],
                    "outputbytes": line["sent_bytes"],
                    "timetofirstbyte": round(1e6 * (line["ttfb_ms"] or 0)),
                },
            },
        }


class LogFeed:
    def __init__(self, query: Mapping[str, str], tenant: str) -> None:
        self._tenant = tenant
        self._require_access()
        self._names = server_names(region_nodes())
        self._lines = LogLineRow.objects.all()
        if name := query.get("node"):
            if name not in self._names.values():
                raise InvalidArgument("node", name[:64], f"choose one of {', '.join(self._names.values())}.")
            self._lines = self._lines.filter(node__in=[node for node, each in self._names.items() if each == name])
        limit = query.get("limit", "0")
        if not re.fullmatch(r"[0-9]{1,9}", limit):
            raise InvalidArgument("limit", limit[:64], "give a number of lines.")
        count = int(limit) or MAX_LOG_LINES
        self._start = next(iter(self._lines.order_by("-id").values_list("id", flat=True)[count : count + 1]), 0)
        self._last_ids: dict[str, int] = {}
        """The position of each node. Only the lines of one node become visible in the order of their IDs."""

    def poll(self) -> list[dict[str, Any]]:
        self._require_access()
        self._names = server_names(region_nodes())
        unseen = Q(pk__in=())
        for node in self._names:
            unseen |= Q(node=node, id__gt=self._last_ids.get(node, self._start))
        lines = list(self._lines.filter(unseen).order_by("id")[:MAX_LOG_LINES])
        self._last_ids |= {line.node: line.id for line in lines}
        return [self._record(line) for line in lines]

    def close(self) -> None:
        """Do nothing, because reading logs leaves no state in the database."""

    def _require_access(self) -> None:
        if _hides_tenants(self._tenant):
            raise AccessDenied(
                f"The logs concern all tenants. Use `anvil admin logs list`, or set OPERATOR_TENANT={self._tenant}."
            )

    def _record(self, line: LogLineRow) -> dict[str, Any]:
        message, is_error = printable(line.message), line.level >= logging.ERROR
        fields = {name: printable(str(value)) for name, value in {"process": line.process, **line.fields}.items()}
        return {
            "deploymentid": get_deployment().regional.region,  # mc hides records without one.
            "node": self._names[line.node],
            "time": line.at.isoformat(),
            "level": logging.getLevelName(line.level),
            "message": "" if is_error else message,
            "error": {"message": message if is_error else "", "variables": fields},
        }


def _headers(values: Mapping[str, str | None]) -> dict[str, list[str]]:
    return {name: [printable(value)] for name, value in values.items() if value}


def _parse_milliseconds(duration: str) -> int:
    try:
        return round(1000 * parse_duration(duration))
    except ValueError:
        raise InvalidArgument("threshold", duration, "give a duration such as 500ms.") from None


def _hides_tenants(tenant: str) -> bool:
    return bool(tenant) and not has_always_been_alone(tenant)
