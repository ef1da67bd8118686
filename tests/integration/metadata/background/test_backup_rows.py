"""What a backup still needs is not removed, for as long as its lease is renewed."""

from __future__ import annotations

import psycopg

from dataplane.contracts.objects import DeleteItem
from dataplane.metadata.redundancy.backup_rows import BackupRows
from dataplane.metadata.store import MetadataStore
from tests.support.metadata import make_blob, make_bucket, make_sharded


async def test_content_of_the_instant_is_held_until_the_lease_ends(store: MetadataStore, regional_url: str) -> None:
    backups, bucket = BackupRows(store.pool), make_bucket(regional_url)
    old, new = make_blob(), make_blob()

    async def held() -> tuple[bool, bool]:
        found = await backups.held([old.id, new.id])
        return old.id in found, new.id in found

    with psycopg.connect(regional_url, autocommit=True) as connection:
        await store.put(bucket, make_sharded(bucket, "old", old))
        assert await held() == (False, False)
        connection.execute(
            "INSERT INTO lease (name, holder, token, expires) VALUES ('backup', 'me', 1, now() + interval '1 hour')"
        )
        assert await held() == (True, False), "before its instant all that there is"
        connection.execute("UPDATE lease SET cursor = jsonb_build_object('before', clock_timestamp())")
        await store.put(bucket, make_sharded(bucket, "new", new))
        assert await held() == (True, False)

        await store.delete(bucket, [DeleteItem("old")])
        assert (await backups.blobs([old.id]))[old.id].stores == old.stores
        connection.execute("UPDATE lease SET expires = clock_timestamp()")
        assert await held() == (False, False)
