"""`verify` and `repair` as an operator types them: exit statuses, formats, with the node running and without."""

from __future__ import annotations

import json
import os
import signal
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.integration.node.conftest import Node, StartNode
from tests.support.waiting import wait_until

MIB = 1 << 20


@pytest.fixture
def node(start_node: StartNode, tmp_path: Path) -> Node:
    """Three stores, one object in shards, one in its row, one upload in progress."""
    paths = ",".join(str(tmp_path / name) for name in ("a", "b", "c"))
    started = start_node("a", {"STORAGE_PATH": paths, "WORKERS": "1", "SCRUB_INTERVAL_SECONDS": "86400"})
    started.wait_ready()
    s3 = started.s3()
    s3.create_bucket(Bucket="photos")
    s3.put_object(Bucket="photos", Key="2026/big\nname", Body=b"x" * MIB)
    s3.put_object(Bucket="photos", Key="small", Body=b"small")
    upload = s3.create_multipart_upload(Bucket="photos", Key="pending")["UploadId"]
    s3.upload_part(Bucket="photos", Key="pending", UploadId=upload, PartNumber=1, Body=b"y" * MIB)
    return started


def run(node: Node, *arguments: str) -> tuple[int, str, str]:
    done = node.command(*arguments, check=False)
    assert "Traceback" not in done.stderr
    return done.returncode, done.stdout, done.stderr


def lose_a_shard_of(node: Node) -> None:
    """One of the upload's part, which is the younger blob."""
    newest = max(node.storage.glob("shards/*/*/*"), key=lambda file: file.name)
    newest.unlink()


def totals_of(output: str) -> dict[str, Any]:
    return dict(json.loads(output)["totals"])


@pytest.mark.long
def test_verify_reports_a_missing_shard_by_exit_status_and_in_every_format(node: Node) -> None:
    code, out, err = run(node, "verify", "--read", "--format", "json")
    assert (code, err) == (0, "")
    totals = totals_of(out)
    assert (totals["objects"], totals["uploads"], totals["full"], totals["complete"]) == (2, 1, 3, True)
    assert totals["shards"] == {"good": 6, "missing": 0, "corrupt": 0, "unreachable": 0}

    # Without the node, whose repairs would be quicker: the database is started for as long as the command runs.
    node.stop()
    lose_a_shard_of(node)
    code, out, _ = run(node, "verify")
    assert code == 1
    [header, finding, empty, *_] = out.splitlines()
    assert header.split() == ["STATE", "BUCKET", "KEY", "VERSION", "UPLOAD", "SHARDS", "DETAIL"]
    assert finding.startswith("short  photos  pending")
    assert "missing on store 1" in finding
    assert empty == ""

    code, out, _ = run(node, "verify", "--quick", "--format", "jsonl")
    assert code == 1
    first, last = map(json.loads, out.splitlines())
    assert first["finding"]["shards"][0]["state"] == "missing"
    assert last["totals"]["short"] == 1

    code, out, _ = run(node, "verify", "photos/2026/", "--format", "json")
    assert code == 0
    assert totals_of(out)["objects"] == 1


@pytest.mark.long
def test_an_empty_part_is_not_lost_with_its_shards(node: Node, tmp_path: Path) -> None:
    s3, others = node.s3(), set(tmp_path.glob("?/shards/*/*/*"))
    upload = {"Bucket": "photos", "Key": "empty"}
    upload["UploadId"] = s3.create_multipart_upload(**upload)["UploadId"]
    part = {"PartNumber": 1, "ETag": s3.upload_part(**upload, PartNumber=1, Body=b"")["ETag"]}
    s3.complete_multipart_upload(**upload, MultipartUpload={"Parts": [part]})
    node.stop()
    for file in set(tmp_path.glob("?/shards/*/*/*")) - others:
        file.unlink()
    code, out, _ = run(node, "verify", "--read", "photos/empty", "--format", "json")
    totals = totals_of(out)
    assert (code, totals["shards"]["missing"], totals["short"], totals["lost"]) == (1, 3, 1, 0)


@pytest.mark.parametrize(
    ("typed", "code", "said"),
    [
        ("verify nowhere", 1, "The bucket 'nowhere' does not exist."),
        ("verify --quick --read", 2, "not allowed with"),
        ("verify --rate fast", 2, "is not a size"),
        ("verify --limit 0", 2, "--limit"),
        ("repair run --store 9", 1, "There is no store '9'."),
        ("repair status --format xml", 2, "--format"),
    ],
)
def test_invalid_arguments_are_refused(module_node: Node, typed: str, code: int, said: str) -> None:
    done = run(module_node, *typed.split())
    assert done[0] == code, done
    assert said in done[2]


@pytest.mark.long
def test_repair_run_rebuilds_a_shard_and_repair_status_reports_it(node: Node) -> None:
    code, out, _ = run(node, "repair", "run", "--store", "2", "--format", "json")
    assert code == 0
    assert {row["pass"] for row in json.loads(out)} == {"scrub/2", "losses", "orphans/2"}

    lose_a_shard_of(node)
    code, out, err = run(node, "repair", "run", "--wait", "--format", "json", "--reason", "a drill")
    assert (code, err) == (0, "")
    assert totals_of(out)["full"] == 3

    code, out, _ = run(node, "repair", "status", "--format", "json")
    status = json.loads(out)
    assert code == 0
    assert status["summary"]["known_short"] is False
    assert [store["scrub_pass"]["state"] for store in status["stores"]] == ["done"] * 3
    assert all(store["free_bytes"] > 0 for store in status["stores"])
    [entry, *_] = json.loads(run(node, "audit_list", "--action", "repair.run", "--format", "json")[1])
    assert entry["reason"] == "a drill"

    node.stop()
    code, _, err = run(node, "repair", "run")
    assert code == 1
    assert "repairs run in the node" in err


def test_waiting_for_a_repair_times_out(module_node: Node, freeze: Callable[[int], None]) -> None:
    freeze(wait_until(lambda: module_node.children().get("anvil-steward"), "the steward is started"))
    code, _, err = run(module_node, "repair", "run", "--wait", "--timeout", "2")
    assert code == 1
    assert "Not done within 2 s: passes under way:" in err


@pytest.fixture
def freeze() -> Any:
    frozen: list[int] = []

    def stop(pid: int) -> None:
        frozen.append(pid)
        os.kill(pid, signal.SIGSTOP)

    yield stop
    for pid in frozen:
        os.kill(pid, signal.SIGCONT)
