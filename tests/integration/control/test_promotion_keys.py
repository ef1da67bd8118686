"""The merge of a superseded global database keeps every version of an encryption key readable."""

from __future__ import annotations

import time
from collections.abc import Sequence
from dataclasses import replace
from types import SimpleNamespace
from uuid import uuid4

import pytest
from django.utils import timezone

from anvil_durability.promotion import rejoining
from control import deployment
from control.models import AuditEntry, Credential, EncryptionKey, Promotion, Tenant
from control.services.accounts import credentials, encryption_keys
from dataplane.crypto.vault import VaultTransit
from dataplane.errors import Unavailable, VaultUnavailable
from tests.integration.control.conftest import REGION
from tests.integration.control.test_global_copy import copy
from tests.integration.control.test_promotion import BY, RING, Fork, fork, new_key

__all__ = ["copy", "fork"]


class MemoryVault(VaultTransit):
    def __init__(self) -> None:
        self.is_sealed = False
        self._wrapped: dict[tuple[str, str, str], bytes] = {}

    def wrap(self, name: str, keys: Sequence[tuple[bytes, str]]) -> list[str]:
        self._require_open()
        made = {(name, f"vault:v1:{uuid4()}", context): secret for secret, context in keys}
        self._wrapped |= made
        return [text for _, text, _ in made]

    def unwrap(self, name: str, wrapped: Sequence[tuple[str, str]]) -> list[bytes]:
        self._require_open()
        return [self._wrapped[name, text, context] for text, context in wrapped]

    def _require_open(self) -> None:
        if self.is_sealed:
            raise VaultUnavailable("Vault is sealed.")


@pytest.fixture
def vault(fork: Fork) -> MemoryVault:
    deployment.install(replace(deployment.get_deployment(), vault=(made := MemoryVault())))
    return made


def rotate(key: EncryptionKey, vault: VaultTransit | None = None) -> dict[str, bytes]:
    encryption_keys.rotate(key, key_ring=RING, vault=vault, **BY)
    return versions(key, vault)


def versions(key: EncryptionKey, vault: VaultTransit | None = None) -> dict[str, bytes]:
    found = encryption_keys.find(key.tenant_id, str(key.pk), key_ring=RING)
    assert found is not None
    return dict(encryption_keys.plaintext_versions(found, vault))


@pytest.mark.parametrize(("before", "after"), [(None, "transit"), ("transit", None), ("transit", "other")])
def test_a_version_is_wrapped_like_the_others_of_its_key(
    fork: Fork, tenant: Tenant, vault: MemoryVault, before: str | None, after: str | None
) -> None:
    key = encryption_keys.create(tenant, "key", key_ring=RING, vault=vault, vault_key=before, **BY)
    fork.promote()
    encryption_keys.rewrap(key, key_ring=RING, vault=vault, vault_key=after, without_vault=after is None, **BY)
    ours = rotate(key, vault)
    with fork.there():
        theirs = rotate(key, vault)
    fork.rejoin()
    assert versions(key, vault) == ours | theirs and len(ours | theirs) == 3
    assert EncryptionKey.objects.get().vault_key == (after or "")


def test_a_sealed_vault_delays_the_version_but_no_revocation(fork: Fork, tenant: Tenant, vault: MemoryVault) -> None:
    key, leaked = encryption_keys.create(tenant, "key", key_ring=RING, **BY), new_key(tenant, "leaked")
    fork.promote()
    encryption_keys.rewrap(key, key_ring=RING, vault=vault, vault_key="transit", **BY)
    with fork.there():
        theirs = rotate(key)
        credentials.delete(leaked, **BY)
    target, vault.is_sealed = f"version 2 of the encryption key key ({key.pk})", True
    assert fork.rejoin()[target] == "not_applied" and not Credential.objects.exists()
    entries = AuditEntry.objects.count()
    fork.rejoin()
    assert AuditEntry.objects.count() == entries

    vault.is_sealed = False
    fork.rejoin()
    assert versions(key, vault) == theirs and Promotion.objects.get().sealed_url is None
    assert AuditEntry.objects.filter(target=target, after__outcome="applied").count() == 1


def test_a_third_region_keeps_its_copy_until_vault_answers(fork: Fork, tenant: Tenant, vault: MemoryVault) -> None:
    key = encryption_keys.create(tenant, "key", key_ring=RING, **BY)
    fork.promote()
    encryption_keys.rewrap(key, key_ring=RING, vault=vault, vault_key="transit", **BY)
    with fork.there():
        theirs = rotate(key)
    fork.follow_as_third_region()
    vault.is_sealed = True
    for _ in range(2):
        with pytest.raises(Unavailable, match="keeps its old copy"):
            rejoining.merge_copy(REGION)
    vault.is_sealed = False
    rejoining.merge_copy(REGION)
    assert versions(key, vault) == theirs


def test_two_promoted_regions_can_rotate_a_key_in_the_same_second(
    fork: Fork, tenant: Tenant, monkeypatch: pytest.MonkeyPatch
) -> None:
    now = time.time()
    monkeypatch.setattr(encryption_keys, "time", SimpleNamespace(time=lambda: now))
    Promotion.objects.create(generation=1, database_id=uuid4(), copy_token=uuid4(), copied_at=timezone.now())
    key = encryption_keys.create(tenant, "key", key_ring=RING, **BY)
    fork.promote()
    ours = rotate(key)
    with fork.there():
        theirs = rotate(key)
    fork.rejoin()
    assert set(versions(key).values()) == {*ours.values(), *theirs.values()}
