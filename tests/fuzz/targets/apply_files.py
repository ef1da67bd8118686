"""The files of `anvil apply`, which a chart or a repository of other people's changes may supply."""

from __future__ import annotations

from contextlib import suppress

from anvil_site.apply import documents
from anvil_site.apply.s3_settings import policy_text
from anvil_site.apply.source import Mistake, parse
from tests.fuzz.target import Target

_SEEDS = (
    b"Rules:\n- &a {Status: Enabled, Filter: {Prefix: 007}, Expiration: {Days: 3}}\n- {<<: *a, ID: b}\n",
    b"Rules: [{Status: Enabled, Prefix: '', Transitions: {Date: 2040-01-01, StorageClass: COLD}}]",
    b"'<LifecycleConfiguration><Rule><Status>Enabled</Status></Rule></LifecycleConfiguration>'",
)
_WORDS = (b"&a ", b"*a", b"<<: ", b"!!binary ", b"!x ", b"? ", b"null", b'"\\ud800"', b'"\\x01"', b"---\n", b"9" * 30)


def run(data: bytes) -> None:
    with suppress(Mistake):
        entry = parse(data.decode(errors="replace"))
        with suppress(Mistake):
            policy_text(entry)
        documents.canonical(documents.to_xml("PutBucketLifecycleConfiguration", entry))


TARGETS = (Target("apply_file", run, lambda: _SEEDS, _WORDS),)
