"""The summary of the foreign suite counts each case once, in the right area, with a cause that can be compared."""

from __future__ import annotations

from collections import Counter

import pytest

from tests.conformance.s3tests.areas import by_area, by_cause, merge, problems
from tests.conformance.s3tests.causes import REMARKS


def record(name: str, outcome: str = "passed", **more: object) -> dict[str, object]:
    return {"name": name, "file": "test_s3.py", "outcome": outcome, "markers": [], "why": "", **more}


@pytest.mark.parametrize(
    ("name", "area"),
    [
        ("test_bucket_list_delimiter_percentage", "listing"),
        ("test_object_copy_to_itself", "copy"),
        ("test_lifecycle_expiration_tags1", "lifecycle"),
        ("test_set_bucket_tagging", "tagging"),
        ("test_put_object_ifmatch_good", "conditional"),
        ("test_get_object_ifnonematch_failed", "conditional"),
        ("test_multipart_copy_small", "multipart"),
        ("test_object_raw_get_x_amz_expires_not_expired", "presigned, raw, anonymous"),
        ("test_object_write_to_nonexist_bucket", "bucket"),
        ("test_ranged_request_response_code", "object"),
    ],
)
def test_areas(name: str, area: str) -> None:
    (case,) = merge([record(name)])
    assert case.area == area


def test_a_failing_clean_up_fails_the_case() -> None:
    (case,) = merge([record("test_a"), record("test_a", "failed", why="boto3 said: no")])
    assert case.outcome == "failed"
    (case,) = merge([record("test_a", "failed", why="first"), record("test_a", "passed")])
    assert (case.outcome, case.why) == ("failed", "first")


def test_causes_are_grouped_and_the_most_frequent_comes_first() -> None:
    refused = "An error occurred (NotImplemented) when calling the GetObjectTorrent operation: x"
    cases = merge(
        [
            record("test_1", "failed", why="AssertionError: assert `a` ==\n b"),
            record("test_2", "failed", why=refused),
            record("test_3", "failed", why=refused),
            record("test_topic_4", "failed", file="test_sns.py", why="assert 501 == 400"),
            record("test_get_torrent_5", "failed", why="assert 501 == 400"),
            record("test_6"),
        ]
    )
    assert [(cause, len(failed)) for cause, failed in by_cause(cases)] == [
        ("Not served: torrents", 3),
        ("Another service: SNS", 1),
        ("", 1),
    ]
    assert cases[0].remark == "`AssertionError: assert 'a' == b`"


def test_a_remark_comes_before_every_rule(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(REMARKS, "test_bucket_policy_4", "Nobody knows.")
    (case,) = merge([record("test_bucket_policy_4[a-b]", "failed", why="assert 501 == 400")])
    assert (case.cause, case.remark) == ("", "Nobody knows.")


def test_counts_add_up() -> None:
    cases = merge(
        [record("test_bucket_list_a"), record("test_bucket_list_b", "skipped"), record("test_x", file="test_iam.py")]
    )
    counted = by_area(cases)
    assert counted == {"listing": Counter(passed=1, skipped=1), "IAM": Counter(passed=1)}


def test_only_missing_cases_and_unexplained_failures_fail_the_run() -> None:
    cases = merge(
        [
            record("test_passes[a/b]"),
            record("test_sse_kms_no_key", "failed", why="assert 400 == 200"),
            record("test_topic", "failed", file="test_sns.py", why="assert 501 == 200"),
            record("test_new", "failed", why="assert 500 == 200"),
        ]
    )
    node_ids = [f"s3tests/functional/{case.file}::{case.name}" for case in cases]
    assert problems(cases[:3], node_ids[:3]) == []
    assert problems(cases, [*node_ids, "s3tests/functional/test_iam.py::test_lost"]) == [
        "test_iam.py::test_lost did not run.",
        "test_s3.py::test_new failed without a cause in causes.py: `assert 500 == 200`",
    ]
