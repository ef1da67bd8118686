"""A pytest plugin for ceph/s3-tests that removes the user policies which a failed case leaves behind.

All cases share one second user. A Deny that stays attached to it would fail the setup of every later case. Like the
recorder, this plugin runs in the suite's own environment.
"""

from __future__ import annotations

import importlib

import pytest

_FILES_WITH_USER_POLICIES = ("test_iam.py", "test_sts.py")


def pytest_runtest_logreport(report: pytest.TestReport) -> None:
    if report.when == "call" and report.failed and report.location[0].endswith(_FILES_WITH_USER_POLICIES):
        suite = importlib.import_module("s3tests.functional")
        iam, user = suite.get_iam_client(), suite.get_alt_user_id()
        for name in iam.list_user_policies(UserName=user)["PolicyNames"]:
            iam.delete_user_policy(UserName=user, PolicyName=name)
