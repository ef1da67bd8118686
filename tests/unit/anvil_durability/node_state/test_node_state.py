"""The node record and the secret shares: what they survive, and what they refuse."""

from __future__ import annotations

import hashlib
import itertools
import json
import random
from pathlib import Path

import pytest

from anvil_durability.databases.mirrors.placement import MirrorPlacement
from anvil_durability.node_state import startup_checks
from anvil_durability.node_state.primary_store import find_layout, survey_for_command
from anvil_durability.node_state.record import NodeRecord, decode_record, write_record
from anvil_durability.node_state.replicas import NodeStateReplicas
from anvil_durability.node_state.secret_shares import combine_shares, split_files
from anvil_durability.node_state.stores import load_identity, prepare_stores
from anvil_durability.node_state.survey import survey_storage
from anvil_durability.storage_layout import StorageError, StorageLayout
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.option_sources import load_options

FILES = {"secrets/secret_encryption_key": b"0f" * 32, "node/identity.pem": b"identity"}


def make_node(root: Path, count: int) -> tuple[list[Path], NodeRecord]:
    """Create the stores of a node with an embedded database, and write its record to them."""
    paths = [root / f"d{number}" for number in range(1, count + 1)]
    node_id = load_identity(StorageLayout(paths[0])).node_id
    stores = {store.store_id: str(store.path) for store in prepare_stores(paths, StorageLayout(paths[0]))}
    record = NodeRecord(node_id, next(iter(stores)), stores, database="1")
    NodeStateReplicas(record, paths).synchronize(60)
    return paths, record


@pytest.mark.parametrize("count", [3, 6, 12])
def test_any_two_shares_restore_the_files_and_one_does_not(count: int) -> None:
    split = split_files(FILES, "node", [Path(f"/d{number}") for number in range(count)], [])
    shares = [{split.name: content} for content in split.contents.values()]
    assert all(combine_shares(pair, "node") == FILES for pair in itertools.combinations(shares, 2))
    assert all(combine_shares([share], "node") is None for share in shares)
    assert combine_shares(shares, "another node") is None


def test_damaged_shares_are_skipped() -> None:
    chance, split = random.Random(1), split_files(FILES, "node", [Path("/a"), Path("/b"), Path("/c")], [])
    first, *others = split.contents.values()
    for position in [*range(110), *chance.sample(range(len(first)), 40)]:
        damaged = bytearray(first)
        damaged[position] ^= 1 << chance.randrange(8)
        assert combine_shares([{split.name: content} for content in (bytes(damaged), *others)], "node") == FILES


def test_a_damaged_record_never_decodes_to_different_content(tmp_path: Path) -> None:
    [store], record = make_node(tmp_path, 1)
    path = store / "recovery" / "node.json"
    content = path.read_bytes()
    assert decode_record(content, path) == record
    for position, bit in itertools.product(range(len(content)), range(8)):
        damaged = bytearray(content)
        damaged[position] ^= 1 << bit
        assert decode_record(bytes(damaged), path) in (None, record)


def test_a_record_of_a_later_version_is_refused_by_name() -> None:
    document = {"format": 3}
    checksum = hashlib.sha256(json.dumps(document).encode()).hexdigest()
    with pytest.raises(StorageError, match="has the format 3"):
        decode_record(json.dumps({**document, "checksum": checksum}).encode(), Path("node.json"))


def test_a_store_whose_record_update_failed_does_not_count_for_the_quorum(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (_, second, third), record = make_node(tmp_path, 3)
    assert survey_storage([second, third], 60).has_quorum

    def full(*_: object, **__: object) -> None:
        raise OSError(28, "No space left on device")

    monkeypatch.setattr("anvil_durability.node_state.record.write_private", full)
    with pytest.raises(OSError, match="No space"):
        write_record(second, record.changed(database="2"))
    assert not survey_storage([second, third], 60).has_quorum


@pytest.mark.parametrize("count", [2, 4])
def test_a_start_on_half_of_the_stores_needs_every_copy_of_the_database(count: int, tmp_path: Path) -> None:
    paths, record = make_node(tmp_path, count)
    first, second = paths[: count // 2], paths[count // 2 :]
    mirrored = record.changed(mirrors={"mirror": list(record.stores)[-1]})
    NodeStateReplicas(mirrored, paths).synchronize(60)
    with pytest.raises(StorageError, match=f"only {count // 2} of the node's {count} stores"):
        startup_checks.refuse_possibly_outdated(survey_storage(first, 60))
    assert not survey_storage(second, 60).has_quorum
    assert survey_storage(second, 60, last_record=mirrored).has_quorum, "a running node still fails over"

    NodeStateReplicas(mirrored.changed(mirrors={}), first).synchronize(60)
    startup_checks.refuse_possibly_outdated(survey_storage(first, 60))
    assert not survey_storage(second, 60).has_quorum


def test_commands_find_the_primary_store_but_never_from_a_copy(tmp_path: Path) -> None:
    paths, _ = make_node(tmp_path, 3)
    assert find_layout(paths[::-1]).root == find_layout(paths[2:]).root == paths[0]
    copy = paths[2].rename(tmp_path / "copy")
    assert list(survey_for_command([copy]).paths) == [copy]


def test_stores_of_two_nodes_and_copies_of_a_store_are_refused(tmp_path: Path) -> None:
    (ours, _), (theirs, _) = make_node(tmp_path / "ours", 2), make_node(tmp_path / "theirs", 2)
    startup_checks.refuse_mixed_stores(survey_storage(ours, 60))
    with pytest.raises(StorageError, match=f"{theirs[1]} is a store of another node"):
        startup_checks.refuse_mixed_stores(survey_storage([*ours, theirs[1]], 60))
    (tmp_path / "link").symlink_to(ours[1])
    with pytest.raises(StorageError, match="same store id"):
        startup_checks.refuse_mixed_stores(survey_storage([*ours, tmp_path / "link"], 60))


def test_legacy_stores_without_their_first_store_are_not_treated_as_a_first_start(tmp_path: Path) -> None:
    first, second = paths = [tmp_path / "a", tmp_path / "b"]
    startup_checks.refuse_empty_start(survey_storage(paths, 60), StorageLayout(first))
    prepare_stores(paths, StorageLayout(first))
    for wrong in ([second], [tmp_path / "not-mounted", second]):
        with pytest.raises(StorageError, match="not a first start") as refusal:
            startup_checks.refuse_empty_start(survey_storage(wrong, 60), StorageLayout(wrong[0]))
        assert "empty" not in str(refusal.value)


def test_mirrors_go_to_other_drives_and_to_the_chosen_stores() -> None:
    a, b, c, d, e = paths = [Path(f"/{name}") for name in "abcde"]
    devices = {b: 1, c: 2, d: 2, e: 3}
    assert MirrorPlacement(paths, "auto").choose(2, devices, [], used=[1]) == [c, e]
    assert MirrorPlacement(paths, "auto").choose(2, devices, [d], used=[1]) == [d, e]
    assert MirrorPlacement(paths, (a, b)).choose(1, devices, [e], used=[1]) == [b]
    assert [MirrorPlacement(paths, choice).wanted_mirrors(a) for choice in ("auto", "off", (a, b))] == [2, 0, 1]


@pytest.mark.parametrize(
    ("value", "problem"), [("/c", "/c is not one of the paths"), ("2", "neither auto nor off"), (",", "names no")]
)
def test_a_wrong_choice_of_mirrors_is_refused(value: str, problem: str) -> None:
    with pytest.raises(InvalidOptions, match=problem):
        load_options({"STORAGE_PATH": "/a,/b", "EMBEDDED_DATABASE_MIRRORS": value})
