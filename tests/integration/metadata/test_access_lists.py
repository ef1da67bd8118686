"""ACLs in the regional metadata: of one version, gone with it, and never put on another one than was judged."""

from __future__ import annotations

import pytest

from dataplane.contracts.buckets import Versioning
from dataplane.contracts.objects import DeleteItem, ObjectAttributes
from dataplane.errors import OperationAborted
from dataplane.metadata.store import MetadataStore
from dataplane.metadata.tasks.kinds import JournalKind
from tests.support.metadata import assert_consistent, make_bucket, make_inline, rows

OPEN = ObjectAttributes(owner="other", acl="READ @AllUsers,FULL_CONTROL other")


@pytest.mark.parametrize("versioning", Versioning)
async def test_an_acl_is_of_one_version(store: MetadataStore, regional_url: str, versioning: Versioning) -> None:
    bucket = make_bucket(regional_url, versioning)
    for attributes in (OPEN, ObjectAttributes(owner="acme"), OPEN):
        committed = await store.put(bucket, make_inline(bucket, "k", attributes=attributes))
        version = await store.lookup(bucket, "k", content=False)
        assert version is not None
        assert (version.owner, version.acl) == (attributes.owner, attributes.acl)
        assert version.last_modified == committed.last_modified
    await store.put_acl(bucket, version, "")
    changed = await store.lookup(bucket, "k", content=False)
    assert changed is not None
    assert (changed.acl, changed.owner, changed.last_modified) == ("", "other", version.last_modified)
    [(kind,)] = rows(
        regional_url, "SELECT kind FROM journal WHERE bucket_id = %s ORDER BY id DESC LIMIT 1", [bucket.id]
    )
    assert kind == JournalKind.ACL
    assert_consistent(regional_url)


@pytest.mark.parametrize("versioning", [Versioning.UNVERSIONED, Versioning.SUSPENDED])
async def test_who_judged_one_object_changes_no_other(
    store: MetadataStore, regional_url: str, versioning: Versioning
) -> None:
    bucket = make_bucket(regional_url, versioning)
    await store.put(bucket, make_inline(bucket, "k"))
    judged = await store.lookup(bucket, "k", content=False)
    assert judged is not None
    await store.put(bucket, make_inline(bucket, "k"))
    with pytest.raises(OperationAborted):
        await store.put_acl(bucket, judged, OPEN.acl)
    await store.delete(bucket, [DeleteItem("k", "")])
    with pytest.raises(OperationAborted):
        await store.put_acl(bucket, judged, OPEN.acl)


async def test_an_upload_keeps_what_was_said_when_it_began(store: MetadataStore, regional_url: str) -> None:
    bucket = make_bucket(regional_url)
    upload = await store.create_upload(bucket, "k", OPEN)
    found = await store.upload(bucket, "k", upload.upload_id)
    assert found.attributes == OPEN
    page = await store.list_uploads(bucket)
    assert [each.attributes.acl for each in page.uploads] == [OPEN.acl]
