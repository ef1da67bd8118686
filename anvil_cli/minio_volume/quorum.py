"""Decides which write of a version an erasure set serves.

Drives may disagree, because MinIO writes and deletes without those that are offline. The quorums are those of MinIO's
`findFileInfoInQuorum` and `listObjectParities`.

A version that could not reach its quorum even with the missing drives is a leftover. Anything in between fails the
whole key, because a noncurrent version could otherwise become current.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable, Sequence
from typing import NamedTuple

from anvil_cli.minio_volume.encryption import encryption_of
from anvil_cli.minio_volume.metadata import StoredVersion
from anvil_cli.minio_volume.shards import ShardPlace


class DriveVote(NamedTuple):
    """One drive's description of a version, and the location of its shard."""

    version: StoredVersion
    place: ShardPlace


def read_quorum(version: StoredVersion, set_size: int) -> int:
    """Return the number of drives that must agree. Versions that need no shards need fewer."""
    if version.coding is None or version.is_empty:
        return (set_size + 1) // 2
    return min(version.coding.data_shards, set_size // 2 + 1) if version.is_tiered else version.coding.data_shards


def agreeing_votes(votes: Sequence[DriveVote], set_size: int) -> Sequence[DriveVote]:
    """Return the largest group of drives that have the same content for one version ID. It may lack a quorum."""
    same_write = _largest_group(votes, lambda version: (version.order, _stored_form(version)))
    if len(same_write) >= read_quorum(same_write[0].version, set_size):
        return same_write
    return _largest_group(votes, lambda version: (version.headers.get("etag") or version.order, _stored_form(version)))


def common_description(votes: Sequence[DriveVote]) -> StoredVersion:
    """Return the metadata that most drives have. A drive may have missed a change of tags or locks."""
    return _largest_group(
        votes, lambda version: (version.order, frozenset(version.headers.items()), version.is_being_purged)
    )[0].version


def _stored_form(version: StoredVersion) -> Hashable:
    """Return what must be equal for shards to fit together. A stopped rebalance leaves different data directories."""
    coding = None if version.is_empty else version.coding
    return coding, version.parts, version.is_tiered, encryption_of(version), version.internal.get("compression")


def _largest_group(votes: Sequence[DriveVote], key: Callable[[StoredVersion], Hashable]) -> Sequence[DriveVote]:
    """Group the votes by `key`. A tie goes to the later write, and then to the first drive."""
    if len(votes) == 1:
        return votes
    groups = defaultdict(list)
    for vote in votes:
        groups[key(vote.version)].append(vote)
    return max(groups.values(), key=lambda group: (len(group), group[0].version.order))
