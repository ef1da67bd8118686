"""The operator's steps that write plain files, which must equal the model."""

from __future__ import annotations

import json
import random
import shutil
from pathlib import Path

from tests.model.backup_steps import back_up
from tests.model.reference import LAKE, TABLE, by_version, digest_of, require
from tests.model.world import World

_SUFFIX = ".anvil.json"


def export_backup(world: World, chance: random.Random) -> None:
    back_up(world, chance)
    _export(world, world.place)


def export_drives(world: World, chance: random.Random) -> None:
    """Export after a crash of all nodes. Of three machines, only two are used."""
    world.heal()
    _export(world, *world.deployment.kill_all(chance))
    world.deployment.boot()


def _export(world: World, *sources: Path) -> None:
    """Only SSE-C objects may be missing, and the export must name them."""
    folder = world.place.with_name("export")
    flags = ("--versions", "--metadata")
    outcome = world.deployment.command("export", *sources, folder, *flags, status=None, json_flag="--json")
    versions = {
        name: each for name, each in by_version(world.model.state).items() if name[0] not in (LAKE, TABLE.bucket)
    }
    expected = {
        name: None if each.is_marker else (each.digest, each.note, each.has_legal_hold)
        for name, each in versions.items()
        if not each.has_customer_key
    }
    found = {}
    for path in folder.rglob(f"*{_SUFFIX}"):
        fields = json.loads(path.read_bytes())
        if fields["bucket"] != LAKE:
            digest = (
                digest_of(Path(str(path).removesuffix(_SUFFIX)).read_bytes())
                if path.name != _SUFFIX
                else digest_of(b"")
            )
            found[fields["bucket"], fields["key"], fields["version_id"]] = (
                None
                if fields["is_delete_marker"]
                else (digest, fields["metadata"].get("note", ""), fields["legal_hold"])
            )
    wrong = sorted(name for name in expected.keys() | found.keys() if expected.get(name, "") != found.get(name, ""))
    require(not wrong, f"The export differs in {wrong}. {outcome}")
    named = outcome.output.count("SSE-C")
    require(named == len(versions) - len(expected), f"The export does not name exactly the SSE-C objects. {outcome}")
    require(outcome.status == bool(named), f"The export's status is wrong. {outcome}")
    shutil.rmtree(folder)
