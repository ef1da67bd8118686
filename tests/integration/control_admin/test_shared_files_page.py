"""Groups that share a SQLite file, as the console lists them."""

from __future__ import annotations

import uuid

import pytest
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from django.test import Client
from django.urls import reverse

from anvil.personaldb.format.entries import GENESIS, EntryKind, EntryStatement, sha256
from control.deployment import Deployment
from control.services.accounts import tenants
from control.services.buckets import buckets
from dataplane.metadata.models import PersonalDbEntryRow, PersonalDbGroupRow, PersonalDbKeyRow
from tests.support.console import ORIGIN

pytestmark = pytest.mark.django_db(databases=["default", "regional"])


def test_who_changed_a_file_last(viewer_client: Client) -> None:
    group = PersonalDbGroupRow.objects.create(
        bucket_id=7, name="notes", uid=uuid.uuid4(), head_index=2, head_hash=GENESIS, tables={}
    )
    for index, author in ((1, "app:acme/laptop"), (2, "app:acme/<phone>")):
        text = EntryStatement(
            str(group.uid), index, GENESIS, EntryKind.CHANGESET, GENESIS, 9, author, 10**15, "k"
        ).text()
        PersonalDbEntryRow.objects.create(group_id=group.pk, index=index, statement=text, signature=b"", payload=b"")
    listing = viewer_client.get(reverse("admin:metadata_personaldbgrouprow_changelist")).content.decode()
    assert "7/notes" in listing
    assert "2001-09-09 01:46 UTC by app:acme/&lt;phone&gt;" in listing
    page = viewer_client.get(reverse("admin:metadata_personaldbgrouprow_change", args=[group.pk])).content.decode()
    assert "app:acme/laptop" in page


def test_a_group_is_found_as_the_list_names_it(viewer_client: Client, installed: Deployment) -> None:
    tenant, regional = tenants.create("acme", origin=ORIGIN), installed.regional
    bucket = buckets.create(
        "phones", tenant_id=tenant.pk, region=regional.region, object_lock=False, origin=ORIGIN, regional=regional
    )
    PersonalDbGroupRow.objects.create(bucket_id=bucket.pk, name="ann/notes", uid=uuid.uuid4(), head_index=0, tables={})
    url = reverse("admin:metadata_personaldbgrouprow_changelist")
    terms = ("phones/ann/notes", "phones", "ann/notes", "tablets/ann/notes", "phones/bob")
    assert [viewer_client.get(url, {"q": term}).context["cl"].result_count for term in terms] == [1, 1, 1, 0, 0]


def test_the_chain_is_checked(viewer_client: Client, monkeypatch: pytest.MonkeyPatch) -> None:
    key, previous = Ed25519PrivateKey.generate(), GENESIS
    PersonalDbKeyRow.objects.create(name="k", public_key=key.public_key().public_bytes_raw(), sealed_key=b"")
    group = PersonalDbGroupRow.objects.create(bucket_id=7, name="notes", uid=uuid.uuid4(), head_index=3, tables={})
    for index in (1, 2, 3):
        text = EntryStatement(
            str(group.uid), index, previous, EntryKind.CHANGESET, sha256(b"x"), 1, "ann", 10**15, "k"
        ).text()
        signature, previous = key.sign(text.encode()), sha256(text)
        PersonalDbEntryRow.objects.create(
            group_id=group.pk, index=index, statement=text, signature=signature, payload=b"x"
        )
    PersonalDbGroupRow.objects.update(head_hash=previous)

    def page() -> str:
        return viewer_client.get(reverse("admin:metadata_personaldbgrouprow_change", args=[group.pk])).content.decode()

    assert "Entries 1 to 3 match their signatures" in page()
    assert "<td>ann</td><td>2001-09-09 01:46 UTC</td><td>entry 3</td>" in page()
    monkeypatch.setattr("control.admin.personaldb.CHECKED_ENTRIES", 2)
    assert "Entries 2 to 3 match their signatures" in page()
    second = PersonalDbEntryRow.objects.filter(index=2)
    second.update(payload=b"y")
    assert "Damaged: entry 2: its changes are not" in page()
    second.update(statement="[")
    assert "Damaged: entry 2: an entry cannot be read" in page()
