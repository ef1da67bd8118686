"""The page of what lies on drives and in backups, with the numbers of the code that writes it."""

from __future__ import annotations

import struct

from anvil_durability.backup import manifest, ownership
from anvil_durability.backup.content import blob_files, stored_blobs
from anvil_durability.backup.targets import packed_files
from anvil_durability.databases.mirrors.directory import MIRROR_DIRECTORY
from anvil_durability.node_state import record
from anvil_durability.snapshots import descriptor, layout
from dataplane.crypto.envelope import TAG_BYTES
from dataplane.erasure import frames
from dataplane.erasure.stripes import CHUNK_BYTES, FRAME_HEAD_BYTES, SHARD_HEADER_BYTES
from dataplane.objects.compression.blocks import BLOCK_BYTES
from dataplane.objects.settings import ObjectSettings
from dataplane.shards import snapshot_ids
from dataplane.shards.store.layout import SHARDS_DIRECTORY, TEMPORARY_DIRECTORY, TEMPORARY_FAN_OUT
from dataplane.shards.store.sweep_mark import REMOVAL_MARK_FILE
from dataplane.shards.writing.store_selection import WriteSettings
from dataplane.tiers import layout as tier_layout
from docs.generator.markdown import code, page, table


def formats_page() -> str:
    return page(
        "File formats",
        "This page describes the files that Anvil writes to stores and backups. Later releases can read all of these "
        "formats. Numbers are big-endian.",
        "## Compressed bodies",
        "If a blob's row has an `original_size`, or that of an inline or packed version a `compressed_size`, the body "
        f"was cut into blocks of {BLOCK_BYTES >> 20} MiB before any other step. Each block is stored as the length of "
        "its payload (4 bytes), the XXH3-64 of its original bytes with the block's number as the seed (8 bytes), and "
        "the payload. That is a Zstandard frame, or the original bytes if it has their length. A body of several "
        "blocks ends with the end offset of each (8 bytes).",
        "## Segments",
        f"An object of more than {ObjectSettings().inline_bytes // 1024} KiB (`INLINE_OBJECT_BYTES`) is a **blob**. "
        f"It is cut into segments of {WriteSettings().segment_bytes >> 20} MiB (`SEGMENT_BYTES`); the last one may "
        "be shorter, and an empty body has none. Each segment goes through the following steps.",
        table(("step", "description"), _steps()),
        "## Shard file",
        f"The format version is {frames.VERSION} for a blob with chunks, and {frames.VERSION_WITHOUT_CHUNKS} "
        "otherwise. Shard *i* of a blob holds fragment *i* of every segment. The file consists of a header followed by "
        "one frame per segment.",
        table(("offset", "bytes", "header"), _header()),
        table(("property of a frame", "description"), _frame()),
        "## Packs",
        "A [pack](../operate/drives.md) is an unencrypted blob that consists of bodies without separators. Each body "
        "is encrypted as one chunk with its own data key. Its row in `object_version` holds that key, the offset, and "
        "the XXH3-64 of the stored bytes.",
        "## Objects on a tier",
        f"A blob's segments are concatenated and cut into blocks of {tier_layout.BLOCK_BYTES >> 10} KiB. Each block is "
        f"encrypted like a segment of one chunk, with `{tier_layout.FORMAT}`, the blob ID and the "
        f"copy ID as its binding. The key "
        "is the HMAC-SHA256 of that binding under the tier's data key. Up to "
        f"{tier_layout.BLOCKS_PER_OBJECT:,} blocks form the object `{tier_layout.FORMAT}/XX/YY/BLOB.COPY.N`, where "
        "the blob ID ends in YYXX and N counts from 0.",
        "## Paths in a store",
        table(("path", "contents"), _paths()),
        "Blob ids are version 7 UUIDs, and the directory names below `shards` come from their timestamp. If a store "
        "lacks these folders or has an unexpected `store.json`, Anvil treats the drive as unmounted or swapped and "
        "does not write to it.",
        "## The node's state in its stores",
        f"The format version is {record.FORMAT}. A node refuses to start on a record of a later version. "
        "[Durability](../design/durability.md) explains how these files are used.",
        table(("path", "content"), _node_state()),
        "## Files of a backup",
        f"[`anvil backup`](../operate/back-up.md) writes the following files, in format version {manifest.FORMAT}.",
        table(("file", "contents"), _backup()),
        "In the manifest, `instant` is the time of the backup by the regional database's clock. `migrations` lists "
        "the applied database migrations; a restore needs the same or a later release. `keys` holds a test value "
        "encrypted with each required server key, and `sequences` holds the last value of each database sequence. "
        "`unreadable` reports the blobs that could not be read.",
        "## Metadata snapshots",
        f"[`anvil recover`](../operate/recover.md) reads format version {descriptor.FORMAT}. A snapshot consists of "
        f"shard files in `{SHARDS_DIRECTORY}/{snapshot_ids.LEAF}`, whose segments are not encrypted again. Their blob "
        f"ids are version 8 UUIDs, `{snapshot_ids.MARKER}-TTTT-8TTT-8TTT-RRRRRRPPPPPP`: T is the Unix time in seconds, "
        "R is random, and P is the number of the piece.",
        table(("piece", "contents"), _snapshot()),
    )


def _steps() -> list[tuple[str, str]]:
    return [
        (
            "chunks",
            "If the blob's row has a `chunk_bytes`, the segment is cut into chunks of that size. Otherwise it is a "
            f"single chunk. New encrypted blobs of more than {2 * CHUNK_BYTES >> 10} KiB get chunks of "
            f"{CHUNK_BYTES >> 10} KiB.",
        ),
        (
            "encryption",
            f"Unless `ENCRYPT_AT_REST` is off, each chunk is encrypted with AES-256-GCM, which adds {TAG_BYTES} "
            "bytes. Each blob has its own key, which is stored in its database row, wrapped by the server key with "
            "the blob id as associated data. The nonce is the chunk's number within the segment (32 bits), followed "
            "by the segment's number (64 bits). The associated data is the 16-byte blob id, followed by a byte that "
            "is 1 for the blob's last chunk and 0 otherwise.",
        ),
        (
            "erasure coding",
            "The segment is padded with zeros and encoded into k + m fragments of ceil(length / k) bytes, using "
            "Reed-Solomon with a Cauchy matrix. The first k fragments contain the segment itself. The coding "
            "library's 80-byte header is omitted, because it can be derived from the profile, index and length.",
        ),
    ]


def _header() -> list[tuple[str, str, str]]:
    rows, offset = [], 0
    for kind, meaning in frames.HEADER_FIELDS:
        size = struct.calcsize(f">{kind}")
        rows.append((str(offset), str(size), meaning))
        offset += size
    return [*rows, (str(offset), str(SHARD_HEADER_BYTES - offset), f"XXH3-128 of bytes 0 to {offset - 1}")]


def _frame() -> list[tuple[str, str]]:
    coded = f"segment bytes + {TAG_BYTES} * chunks in a segment"
    head = f"{SHARD_HEADER_BYTES} + n * ({FRAME_HEAD_BYTES} + ceil(({coded}) / k))"
    seed = f"(XXH3-64(blob id + index byte) + segment number * 0x{frames.SEED_STEP:X}) mod 2^64"
    return [
        ("content", "length of the fragment (4 bytes), its seeded XXH3-128 (16 bytes), the fragment"),
        ("seed", f"{code(seed)}: a fragment in the wrong file or position fails its checksum"),
        ("offset of frame n", f"{code(head)}, with no chunks counted if segments are not encrypted"),
        (
            "re-encoded objects",
            "the encrypted segments are coded with the new k and m. Header, seeds and names have a new id, "
            "`coded_as` in the blob's row; the encryption stays bound to the row's own id. The last 64 bits of both "
            "ids are normally equal, which `anvil recover` needs to match the shards with their row",
        ),
    ]


def _paths() -> list[tuple[str, str]]:
    return [
        ("`store.json`", "the identity of the store"),
        (
            f"`{TEMPORARY_DIRECTORY}/XX/BLOB.INDEX.XXXXXXXX`",
            f"a shard that is being written; `XX` is the blob id modulo {TEMPORARY_FAN_OUT}",
        ),
        (
            f"`{SHARDS_DIRECTORY}/XX/XX/BLOB.INDEX`",
            "a complete shard, made durable before the write is acknowledged; `XX/XX` are hexadecimal digits 5-6 and "
            "7-8 of the blob id",
        ),
    ]


def _node_state() -> list[tuple[str, str]]:
    recovery, mirror = record.RECOVERY_DIRECTORY, MIRROR_DIRECTORY
    return [
        ("`postgres/`, `secrets/`, `node/`, `credentials.env`", "in the primary store only"),
        (
            f"`{REMOVAL_MARK_FILE}`",
            "`ended`: the Unix time of the latest deletion or move whose previous data the node has removed",
        ),
        (
            f"`{recovery}/node.json`",
            "the record: the ids of the node, its `stores` and the `primary` one, the current `mirrors`, the system "
            "identifier of the `database`, and the `generation` with its `history`. The record with the highest "
            "`epoch`, `generation` and `serial` is the newest. `checksum` is the SHA-256 of the other fields as JSON "
            "with sorted keys. A store that could not take a newer record has its old one as `node.outdated`",
        ),
        (
            f"`{recovery}/secrets-NUMBER-ID.json`",
            "`files`: the identity, secrets and credentials as JSON, encrypted with AES-256-GCM, a nonce of zeros and "
            "the node id as associated data. `share` and `index`: this store's Shamir shares of both halves of that "
            "key, over GF(2^128). `threshold` files of the same name restore it",
        ),
        (
            f"`{mirror}/ID/base-POSITION-CHECKSUM.tar`",
            "a base backup as `pg_basebackup` writes it, with the WAL position of its start and its XXH3-128",
        ),
        (f"`{mirror}/ID/lineage`", "on a database node, the cluster's ID and the generation of its database"),
        (f"`{mirror}/ID/wal/`", "the WAL segments since then, as `pg_receivewal` writes them"),
        (
            "`postgres/data/anvil-inventory.json`",
            "only in a stopped database: `format` 1, the `sizes` of its files, and `control`, the SHA-256 of the "
            "`pg_control` for which they are valid, with its `system` identifier and `checkpoint` position",
        ),
        ("`postgres.restoring/`", "a database that is being rebuilt; it is deleted if that was interrupted"),
        ("`postgres.previewing/`", "a temporary copy of the database, which `anvil cluster recover` examines"),
        ("`postgres.upgrading/`", "the work of `anvil database upgrade`; it may hold the only copy of the database"),
        ("`postgres/fenced-GENERATION`", "an empty file that keeps this copy out of use after another was upgraded"),
        ("`set-aside/TIME-NUMBER/`", "a database and secrets that were replaced; the node never reads or deletes them"),
    ]


def _backup() -> list[tuple[str, str]]:
    one = f"{manifest.BACKUPS}/ID"
    return [
        (
            f"`{ownership.OWNER_FILE}`",
            "the `deployment` and `region` that may write here, and the backups that it has `adopted`",
        ),
        (f"`{one}/manifest.json`", "written last: without it the backup is incomplete. `ID` is its time in UTC"),
        (f"`{one}/deployment`", "the id of the deployment that made it; a backup without this file is valid too"),
        (f"`{one}/manifest.sha256`", "checksums of the two files above, for `sha256sum -c`"),
        (
            f"`{one}/global/TABLE`, `.../regional/TABLE`",
            "rows as PostgreSQL's `COPY` writes them, with the `columns` of the manifest: compressed with gzip, "
            f"cut into pieces of {packed_files.SEGMENT_BYTES >> 20} MiB, each encrypted like a segment "
            f"of one chunk, with "
            "`anvil/v1/backup/` and the file's name instead of the blob id. The key is `wrapped_key`, under the "
            "server key `key_id`",
        ),
        (f"`{one}/blobs.gz`", "the blobs that it needs: id, tab, length of the content"),
        (
            f"`{manifest.BLOBS}/XXXXXX/BLOB`",
            "a blob, shared by all backups, below the first digits of its id: the id (16 bytes), its encrypted "
            f"segments, and the SHA-256 of all that ({blob_files.OVERHEAD_BYTES - 16} bytes)",
        ),
        (
            f"`{manifest.BLOBS}/XXXXXX/BLOB{stored_blobs.DAMAGE_MARK}`",
            "an empty file that asks the next backup or repair to copy the blob again",
        ),
        (
            f"`{manifest.BLOBS}/XXXXXX/BLOB{blob_files.PARTIAL_SUFFIX}`",
            "a pack that was only partly readable, in the layout of a blob, with zeros in place of the missing bodies",
        ),
    ]


def _snapshot() -> list[tuple[str, str]]:
    return [
        (
            str(layout.DESCRIPTOR_PIECE),
            "the descriptor, written last, with the profile 1+0 on every store. It is JSON with `format`, `version`, "
            "`region`, `prefix` (the ids without P), `lineage` (the same for all snapshots of one database), `keys` "
            "as in a backup, and `sealed`",
        ),
        (
            "",
            "`sealed` is JSON, compressed with zlib, encrypted under the server key `key_id` and encoded as base64. "
            "It has the `manifest` of a backup without blobs, the `layout` (profile, store numbers and sizes), and "
            "the region's `stores` with their nodes",
        ),
        (
            "1 and up",
            "the table files of a backup, and those of nodes, stores, cells, server key uses and the deployment's id. "
            f"They are concatenated in the order of the manifest and cut into pieces of {layout.PIECE_BYTES >> 20} "
            "MiB. All pieces have the same profile and stores",
        ),
    ]
