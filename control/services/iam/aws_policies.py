"""The supported subset of the AWS managed policies, which tools attach by name."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Final


def _document(*actions: str) -> str:
    statement = {"Effect": "Allow", "Action": list(actions), "Resource": "*"}
    return json.dumps({"Version": "2012-10-17", "Statement": [statement]})


AWS_POLICIES: Final[Mapping[str, str]] = {
    "AdministratorAccess": _document("*"),
    "AmazonS3FullAccess": _document("s3:*"),
    "AmazonS3ReadOnlyAccess": _document("s3:Get*", "s3:List*", "s3:Describe*"),
    "IAMFullAccess": _document("iam:*"),
    "IAMReadOnlyAccess": _document("iam:GenerateCredentialReport", "iam:Get*", "iam:List*", "iam:Simulate*"),
}
