"""Two clusters that replicate to each other, each with databases of its own."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import ExitStack

import pytest

from tests.support.sites import BUCKET, Site
from tests.support.waiting import wait_until

pytestmark = [pytest.mark.long, pytest.mark.slow]

PART_BYTES = 5 << 20


@pytest.fixture(scope="module")
def sites(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Site, Site]]:
    with ExitStack() as stack:
        found = []
        for name in ("berlin", "madrid"):
            found.append(Site(tmp_path_factory.mktemp(name)))
            stack.callback(found[-1].kill)
        found[0].replicate_to(found[1])
        found[1].replicate_to(found[0])
        yield found[0], found[1]


def agree(here: Site, there: Site, versions: int) -> bool:
    return len(here.history()) == versions and here.history() == there.history()


def test_both_have_everything_also_what_was_written_while_one_was_down(sites: tuple[Site, Site]) -> None:
    here, there = sites
    here.s3.put_object(
        Bucket=BUCKET, Key="a ü+", Body=b"1", Metadata={"who": "me"}, Tagging="colour=red&x=%2B+b",
        CacheControl="no-store", ChecksumAlgorithm="SHA256",
    )  # fmt: skip
    there.s3.put_object(Bucket=BUCKET, Key="b", Body=bytes(3_000_000))
    here.s3.delete_object(Bucket=BUCKET, Key="c")
    begun = here.s3.create_multipart_upload(Bucket=BUCKET, Key="parts", ContentType="text/x", ChecksumAlgorithm="CRC32")
    named = {"Bucket": BUCKET, "Key": "parts", "UploadId": begun["UploadId"]}
    parts = []
    for number, size in ((1, PART_BYTES), (3, 10)):
        put = here.s3.upload_part(**named, PartNumber=number, Body=bytes(size), ChecksumAlgorithm="CRC32")
        parts.append({"PartNumber": number, "ETag": put["ETag"], "ChecksumCRC32": put["ChecksumCRC32"]})
    here.s3.complete_multipart_upload(**named, MultipartUpload={"Parts": parts})
    wait_until(lambda: agree(here, there, 4), "both to have all versions")
    wait_until(lambda: (here.statuses(), there.statuses()) == ({"COMPLETED", "REPLICA"},) * 2, "each to know it")
    for key in ("a ü+", "parts"):
        originals, copies = (site.s3.get_object(Bucket=BUCKET, Key=key, ChecksumMode="ENABLED") for site in sites)
        assert originals.pop("Body").read() == copies.pop("Body").read()
        for one in (originals, copies):
            del one["ResponseMetadata"], one["ReplicationStatus"]
        assert originals == copies

    there.kill()
    here.s3.put_object(Bucket=BUCKET, Key="both", Body=b"here")
    here.s3.delete_object(Bucket=BUCKET, Key="b")
    wait_until(lambda: "FAILED" in here.statuses(), "the failure to be shown")
    there.start()
    there.s3.put_object(Bucket=BUCKET, Key="both", Body=b"there")
    wait_until(lambda: agree(here, there, 7), "both to have all versions again")
    assert here.s3.get_object(Bucket=BUCKET, Key="both")["Body"].read() == b"there"
