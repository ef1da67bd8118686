"""Keeps nodes of earlier releases away from data that they cannot read."""

from __future__ import annotations

from typing import Final, NamedTuple

from django.db import transaction

from control.models import Node, NodeState, Region


class StoredFormats(NamedTuple):
    """The formats that one release introduced."""

    release: str
    old_versions: tuple[str, ...]
    """The prefixes of the versions that cannot read them."""
    region_field: str
    """The field of a region that says whether it may hold them. A database trigger then refuses the old versions."""


FORMATS_OF_0_2: Final = StoredFormats("0.2", ("0.1.",), "refuses_old_nodes")
"""Packs, compression, tiers and one-time keys."""
FORMATS_OF_0_3: Final = StoredFormats("0.3", ("0.1.", "0.2."), "has_chunked_blobs")
"""Blobs that are encrypted in chunks."""
FORMATS_OF_0_5: Final = StoredFormats("0.5", ("0.1.", "0.2.", "0.3.", "0.4."), "has_encrypted_content")
"""Encrypted text indexes, PersonalDB entries and vector metadata."""
ALL_FORMATS: Final = (FORMATS_OF_0_5, FORMATS_OF_0_3, FORMATS_OF_0_2)
"""The newest come first."""


def is_old_version(version: str) -> bool:
    return version.startswith(FORMATS_OF_0_2.old_versions)


def old_nodes(region: str, formats: StoredFormats = FORMATS_OF_0_2) -> list[str]:
    """Return the IDs of the nodes that last started with a version that cannot read the formats."""
    return _nodes_with(region, formats.old_versions)


def has_nodes_before_0_4(region: str) -> bool:
    return bool(_nodes_with(region, (*FORMATS_OF_0_3.old_versions, "0.3.")))


def _nodes_with(region: str, version_prefixes: tuple[str, ...]) -> list[str]:
    nodes = Node.objects.filter(region__name=region).exclude(state=NodeState.REMOVED).values_list("node_id", "version")
    return [node_id for node_id, version in nodes if version.startswith(version_prefixes)]


def exclude_old_nodes(region: str, formats: StoredFormats = FORMATS_OF_0_2) -> list[str]:
    """Return the region's old nodes. If there are none, permanently prevent their versions from starting in it.

    Call this before writing one of the formats.
    """
    if Region.objects.filter(name=region, **{formats.region_field: True}).exists():
        return old_nodes(region, formats)
    with transaction.atomic():
        row = Region.objects.select_for_update(no_key=True).get(name=region)
        nodes = old_nodes(region, formats)
        if not nodes:
            setattr(row, formats.region_field, True)
            row.save(update_fields=[formats.region_field])
    return nodes
