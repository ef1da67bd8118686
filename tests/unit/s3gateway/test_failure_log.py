"""What the gateway logs about failed requests, and what a flood of them costs."""

from __future__ import annotations

import logging
from collections import Counter
from typing import Any

import pytest

from dataplane.contracts.log_lines import FAILURE_LOGGER, FailureKind
from dataplane.contracts.principals import Principal
from dataplane.telemetry import failed_requests
from dataplane.telemetry.failed_requests import BURST, Failure
from s3gateway.accounting import RequestAccounting, RequestOutcome
from s3gateway.authorization.context import RequestContext
from s3gateway.http.request import S3Request


@pytest.fixture
def lines(monkeypatch: pytest.MonkeyPatch) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = []
    monkeypatch.setattr(logging.getLogger(FAILURE_LOGGER), "info", lambda _, extra: found.append(extra))
    monkeypatch.setattr(failed_requests, "PER_SECOND", 1e-9)
    return found


def finish(accounting: RequestAccounting, status: str, failure: Failure | None = None, **more: Any) -> None:
    outcome = RequestOutcome()
    outcome.code = status
    accounting.record(RequestContext("ID", S3Request("GET", b"/", b"", {}), failure=failure, **more), outcome, 0)


def test_a_flood_of_anonymous_failures_is_cut_off_and_hides_no_server_error(lines: list[dict[str, Any]]) -> None:
    accounting = RequestAccounting()
    for status in ("200", "304", "400", "403", "404") * BURST:
        finish(accounting, status)
    finish(accounting, "503")
    finish(accounting, "200", Failure("InternalError"))  # A slow copy reports its error after its status.
    assert Counter(line["kind"] for line in lines) == {FailureKind.ANONYMOUS: BURST, FailureKind.SERVER: 2}


def test_a_throttled_client_hides_no_server_error(lines: list[dict[str, Any]]) -> None:
    accounting = RequestAccounting()
    for _ in range(2 * BURST):
        finish(accounting, "503", Failure("SlowDown"))
    finish(accounting, "500", Failure("InternalError"))
    assert [line["error"] for line in lines if line["kind"] == FailureKind.SERVER] == ["InternalError"]
    assert len(lines) == BURST + 1


def test_a_tenants_flood_hides_no_other_tenant_and_the_total_is_bounded(lines: list[dict[str, Any]]) -> None:
    accounting = RequestAccounting()
    for tenant_id in range(1, 7):
        for _ in range(2 * BURST):
            finish(accounting, "403", principal=Principal(tenant_id, "tenant", 1, "app", "key"))
    assert Counter(line["tenant_id"] for line in lines) == dict.fromkeys((1, 2, 3, 4), BURST)


def test_a_quoted_condition_of_an_upload_form_is_not_kept(lines: list[dict[str, Any]]) -> None:
    detail = 'Policy Condition failed: ["eq", "$x-amz-server-side-encryption-customer-key", "c2VjcmV0"]'
    finish(RequestAccounting(), "403", Failure("AccessDenied", detail))
    assert lines[0]["detail"] == "Policy Condition failed: ..."
