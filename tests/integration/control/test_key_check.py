"""Nodes and commands are compared with the recorded fingerprints and with the ciphertext in real databases."""

from __future__ import annotations

import pytest

from anvil_durability.server_keys.key_check import KeyCheck
from anvil_durability.server_keys.node_keys import record_node_keys
from control.models import App, Lease
from control.services.accounts import credentials
from control.services.origin import AuditOrigin
from control.services.topology import nodes
from dataplane.crypto.envelope import Envelope
from dataplane.crypto.keys import KeyRing
from dataplane.metadata.models import ObjectVersionRow
from tests.integration.control.conftest import REGION

pytestmark = pytest.mark.usefixtures("region")

Keys = dict[str, bytes]
"""Server keys by ID, of which the last is the current one."""

RIGHT, WRONG, NEW = {"primary": b"r" * 32}, {"primary": b"w" * 32}, {"k2": b"n" * 32}
DISTRIBUTED, ROTATED = NEW | RIGHT, RIGHT | NEW
DIFFERS = "is not the key that this deployment uses"
ORIGIN = AuditOrigin("test")


def ring(keys: Keys) -> KeyRing:
    return KeyRing(list(keys)[-1], keys)


def node_problem(keys: Keys, node_id: str = "a", *, accept_loss: bool = False) -> str:
    return KeyCheck().node_problem(node_id, list(keys)[-1], keys, accept_loss=accept_loss) or ""


def command_problem(keys: Keys, *, exact: bool = False) -> str:
    return KeyCheck().command_problem(list(keys)[-1], keys, exact=exact) or ""


def start(keys: Keys, node_id: str = "a", *, accept_loss: bool = False) -> None:
    assert not node_problem(keys, node_id, accept_loss=accept_loss)
    record_node_keys(node_id, list(keys)[-1], keys)
    nodes.register_node(node_id, region=REGION, origin=ORIGIN)


def start_release(keys: Keys, version: str) -> None:
    """Leave the records of a release: none in version 0.1, and whatever key it was given in version 0.2."""
    nodes.register_node("a", region=REGION, origin=ORIGIN)
    if version == "0.2.0":
        record_node_keys("a", list(keys)[-1], keys)
        for row in Lease.objects.filter(name__startswith="server-key-used/"):
            Lease.objects.filter(name=row.name).update(cursor={"fingerprint": row.cursor["fingerprint"]})


def put(keys: Keys, count: int = 1) -> None:
    body, first = Envelope(ring(keys)).seal_inline(b"data"), ObjectVersionRow.objects.count()
    assert body.encryption is not None
    values = {
        "body": body.data,
        "encryption_key_id": body.encryption.key_id,
        "wrapped_key": body.encryption.wrapped_key,
    }
    ObjectVersionRow.objects.bulk_create(
        ObjectVersionRow(bucket_id=1, key=str(number), change=1, **values) for number in range(first, first + count)
    )


def test_a_checked_record_decides_while_nothing_is_encrypted() -> None:
    start(RIGHT)
    assert DIFFERS in node_problem(WRONG)
    assert DIFFERS in node_problem(WRONG, "b")
    assert "needs the server key 'primary'" in node_problem(NEW, "b")
    assert DIFFERS in command_problem(WRONG)


@pytest.mark.parametrize(("version", "last_keys"), [("0.1.0", RIGHT), ("0.2.0", RIGHT), ("0.2.0", WRONG)])
def test_ciphertext_decides_after_an_upgrade(app: App, version: str, last_keys: Keys) -> None:
    put(RIGHT)
    credentials.issue(app, key_ring=ring(WRONG), origin=ORIGIN)  # A command of the release had the unused key file.
    start_release(last_keys, version)
    assert DIFFERS in node_problem(WRONG, accept_loss=True)
    assert DIFFERS in command_problem(WRONG)
    assert "'primary', which is not set" in node_problem(NEW)
    assert command_problem(NEW)
    assert not command_problem(RIGHT)
    start(RIGHT)


def test_secrets_decide_if_there_are_no_objects_and_no_records(app: App) -> None:
    credentials.issue(app, key_ring=ring(RIGHT), origin=ORIGIN)
    assert DIFFERS in node_problem(WRONG)
    start(RIGHT)


def test_a_start_of_a_release_under_another_id_is_not_trusted() -> None:
    put(RIGHT)
    start_release(NEW, "0.2.0")
    assert "needs the server key 'primary'" in node_problem(NEW)
    start(RIGHT)


def test_a_key_of_existing_objects_is_never_locked_out() -> None:
    put(RIGHT)
    put(WRONG, 500)
    start_release(WRONG, "0.2.0")
    start(WRONG)
    assert DIFFERS in command_problem(RIGHT)
    start(RIGHT)
    assert DIFFERS in command_problem(WRONG)


def test_nodes_and_their_commands_work_throughout_a_rolling_rotation() -> None:
    running = {"a": RIGHT, "b": RIGHT}
    for node_id, keys in running.items():
        start(keys, node_id)
    put(RIGHT, 500)
    for keys in (DISTRIBUTED, ROTATED):
        for node_id in running:
            start(keys, node_id)
            running[node_id] = keys
            put(keys)
            assert [command_problem(each, exact=True) for each in running.values()] == ["", ""]
    assert "the nodes encrypt with the server key 'k2'" in command_problem(RIGHT)
    assert "needs the server key 'k2'" in node_problem(RIGHT)
    assert "needs the server key 'primary'" in node_problem(NEW)
    assert "needs the server key 'primary'" in command_problem(NEW)
    assert "ANVIL_SECRET_ENCRYPTION_PREVIOUS_KEYS, fingerprint" in node_problem(WRONG | NEW)

    ObjectVersionRow.objects.filter(encryption_key_id="primary").delete()
    assert "needs the server key 'primary'" in command_problem(NEW), "no pass has confirmed that it is unused"
    start(NEW, "a")
    assert [command_problem(each, exact=True) for each in (NEW, ROTATED)] == ["", ""]


def test_a_key_cannot_be_removed_while_rows_outside_the_sample_may_need_it() -> None:
    start(RIGHT)
    start(ROTATED)
    for keys, count in ((ROTATED, 250), (RIGHT, 1), (ROTATED, 250)):
        put(keys, count)
    assert "needs the server key 'primary'" in node_problem(NEW)
    assert not node_problem(NEW, accept_loss=True)


def test_a_mistake_in_a_key_that_is_not_in_use_yet_can_be_corrected() -> None:
    start(RIGHT, "b")
    start({"k2": b"x" * 32} | RIGHT)
    assert DIFFERS in node_problem(DISTRIBUTED, "b")
    start(DISTRIBUTED)
    start(DISTRIBUTED, "b")


def test_backups_and_restores_need_exactly_the_keys_of_the_nodes() -> None:
    start(RIGHT)
    assert "restart the nodes first" in command_problem(ROTATED)
    assert "no node has it" in command_problem(DISTRIBUTED, exact=True)
    assert not command_problem(DISTRIBUTED)


def test_an_empty_node_takes_the_rotated_keys_of_a_backup(app: App) -> None:
    credentials.issue(app, key_ring=ring(WRONG), origin=ORIGIN)
    start(WRONG)
    start(ROTATED, accept_loss=True)
    assert (node_problem(ROTATED), node_problem(ROTATED, "b"), command_problem(ROTATED, exact=True)) == ("", "", "")


def test_a_lost_key_is_given_up_once() -> None:
    start(RIGHT)
    put(RIGHT)
    start(NEW, accept_loss=True)
    assert (node_problem(NEW), node_problem(NEW, "b"), command_problem(NEW, exact=True)) == ("", "", "")
    start(ROTATED)  # The key has been found.
