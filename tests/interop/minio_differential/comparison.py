"""Compares the outcomes of a step on both servers, and allows exactly the differences that the step names."""

from __future__ import annotations

import re
from collections.abc import Iterator

from dataplane.contracts.minio_differences import MinioDifference, Refusal
from tests.interop.minio_differential.outcomes import Outcome
from tests.interop.minio_differential.scripts import Step

FIELDS: dict[MinioDifference, str] = {
    MinioDifference.ENCRYPTION_AT_REST: (
        r"(?i)(server-side-encryption|encryption\.algorithm|sse_algorithm): MinIO None, Anvil 'AES256'"
    ),
    MinioDifference.CHECKSUMS: (
        r"(?i)(checksum[-.](crc64nvme|type)|mirror/pipe.headers.x-amz-checksum-crc32c): MinIO None"
    ),
    MinioDifference.ENCRYPTED_OBJECTS: (
        r"etag: MinIO .*, Anvil '.?\w{64}|/sse-(c|kms)/.*\.etag:|kms-key-id: .*:key/|encryption-context: .*Anvil None"
    ),
    MinioDifference.REGION: r"^status: MinIO 0|^result|Anvil None",
    MinioDifference.VERSION_IDS: r"/folder/|(?i:version-?id): .*Anvil 'null'",
    MinioDifference.LOCK_ERRORS: r"Anvil 'Access ?Denied|^status: MinIO 400, Anvil 403",
    MinioDifference.UNKNOWN_TIER: r"MinIO 'InvalidStorageClass', Anvil 'MalformedXML'",
    MinioDifference.QUOTA_ERROR: r"Anvil 'QuotaExceeded'",
    MinioDifference.FORM_TYPE: r"content-type: .*Anvil 'binary/octet-stream'",
    MinioDifference.SHARED_LINKS: r"cache-control: MinIO None, Anvil 'private'",
    MinioDifference.WATCH_RECORDS: (
        r"\.(source|awsRegion|event(Source|Version)|re\w+(Parameters|Elements)"
        r"|\w+Identity|configurationId|contentType|userMetadata)\b"
    ),
    MinioDifference.LISTED_OWNERS: r"\.owner_|^result\.3\.(etag|size|storage_class): .*Anvil None",
    MinioDifference.SETTING_DETAILS: (
        r"Sid: MinIO None, Anvil ''|[._]id: MinIO ''|updatedAt:|quotatype: .*None|size: MinIO 0"
    ),
    MinioDifference.KEY_POLICY: r"impliedPolicy: MinIO True|\.policy\..*Anvil None",
    MinioDifference.IDENTITY_DETAILS: r"svcaccs.*: MinIO (''|None|False),|updatedAt:",
    MinioDifference.SERVER_INFO: r"^result(?!(\.0)?(\.info)?\.(mode|servers\.0\.state|healthy|status):)",
}
"""The lines of a report that each difference explains. One without an entry explains all, if Anvil succeeds."""
EVERYWHERE = (MinioDifference.ENCRYPTION_AT_REST, MinioDifference.CHECKSUMS, MinioDifference.ENCRYPTED_OBJECTS)
"""The differences that so many steps show that only one has to name them."""
_PRINTS_ONLY_STATUS = re.compile(r"mc admin (cluster \w+ export|trace|scanner|prometheus)")
"""Matches the commands that discard the body of an error. Other steps request their routes directly."""


def problems(step: Step, minio: Outcome | None, anvil: Outcome) -> Iterator[str]:
    if minio is not None and minio.failed != step.fails:
        yield f"MinIO should {'refuse' if step.fails else 'accept'} this step, but returned {minio.text}"
    if refusals := [each for each in step.differences if isinstance(each.value, Refusal)]:
        expected = "501 Not Implemented" if _PRINTS_ONLY_STATUS.match(step.text) else refusals[0].message
        if expected not in anvil.text:
            yield f"Anvil should refuse this step and name the equivalent, but returned {anvil.text}"
        if changed := [path for path in anvil.fields if path.startswith("effects")]:
            yield f"The refused step changed {changed}"
        return
    assert minio is not None, f"only a refused step may skip MinIO: {step.text}"
    different = {
        path: f"{path}: MinIO {minio.fields.get(path)!r}, Anvil {anvil.fields.get(path)!r}"
        for path in minio.fields | anvil.fields
        if minio.fields.get(path) != anvil.fields.get(path)
    }
    for difference in dict.fromkeys((*step.differences, *EVERYWHERE)):
        if difference not in FIELDS and anvil.failed:
            yield f"Anvil should accept this step, but returned {anvil.text}"
        explained = [path for path, text in different.items() if re.search(FIELDS.get(difference, ""), text)]
        if not explained and difference in step.differences:
            yield f"The difference {difference.name} no longer exists here. Update the step and the table."
        different = {path: text for path, text in different.items() if path not in explained}
    yield from different.values()
