"""Shell completion of buckets and keys."""

from __future__ import annotations

from anvil_cli.commands.completion import completion_script
from tests.support.doubles.aws_s3 import AwsS3, Response
from tests.support.programs.user_commands import Anvil, anvil, aws

__all__ = ["anvil", "aws"]


def test_buckets_and_keys_are_completed(anvil: Anvil, aws: AwsS3) -> None:
    aws.fill("b", {"a b": "x"})
    buckets = b"<ListAllMyBucketsResult><Buckets><Bucket><Name>b</Name></Bucket></Buckets></ListAllMyBucketsResult>"
    aws.before = lambda request: None if request.bucket else Response(body=buckets)
    for word, completed in (("s3://", "s3://b/"), ("s3://b", "s3://b/"), ("s3://b/", "s3://b/a b")):
        assert anvil.succeeds("completion", "places", word) == f"{completed}\n"


def test_zsh_is_left_to_quote_keys() -> None:
    assert "compadd -Q" not in completion_script("zsh", {})
