"""The operator's steps that change the deployment or undo what clients have done."""

from __future__ import annotations

import random
import secrets
import subprocess
import time
from dataclasses import replace

from tests.model.clients import KEYS, MARKER
from tests.model.deployment import COMMAND_SECONDS, KEY, KEY_ID, PREVIOUS_KEYS
from tests.model.reference import VERSIONED, Name, Version, Versions, current, require
from tests.model.single_node import DRIVES, SingleNode
from tests.model.three_machines import ThreeMachines
from tests.model.world import World
from tests.support.node_process import PRESENT, node_environment
from tests.support.waiting import next_second, wait_until


def restart(world: World, chance: random.Random) -> None:
    world.deployment.restart()


def upgrade(world: World, chance: random.Random) -> None:
    """A sequence with this step begins on the last release."""
    assert isinstance(world.deployment, SingleNode)
    world.deployment.software = PRESENT
    world.deployment.restart()


def set_recovery_window(world: World, chance: random.Random) -> None:
    """Keep all released data until the next recovery."""
    world.deployment.options["RECOVERY_WINDOW_SECONDS"] = "86400"
    world.deployment.restart()
    world.has_snapshot = False  # The promise covers only later snapshots.


def rotate_key(world: World, chance: random.Random) -> None:
    """Set a new server key, and wait until everything is rewrapped. The previous keys stay for older backups."""
    deployment, options = world.deployment, world.deployment.options
    key_id, key = f"key-{secrets.token_hex(3)}", secrets.token_hex(32)
    previous = [*filter(None, options.get(PREVIOUS_KEYS, "").split(","))]
    if deployment.is_concurrent:
        options[PREVIOUS_KEYS] = ",".join([*previous, f"{key_id}:{key}"])
        deployment.restart()
    options |= {PREVIOUS_KEYS: ",".join([*previous, f"{options[KEY_ID]}:{options[KEY]}"]), KEY_ID: key_id, KEY: key}
    deployment.restart()

    def is_rewrapped() -> bool:
        state = deployment.command("admin", "server-key", "status", status=None).json["state"]
        require(state != "blocked", "Rewrapping is blocked.")
        return state in ("waiting-to-verify", "complete")

    if chance.random() < 0.5:
        deployment.wait(is_rewrapped, "everything is rewrapped", 2)


def add_or_remove_drive(world: World, chance: random.Random) -> None:
    """Add the seventh drive, or remove any of the seven."""
    node = world.deployment
    assert isinstance(node, SingleNode)
    world.has_snapshot = False  # A recovered database would miss the change, which the operator has to repeat.
    if len(node.in_use) == DRIVES:
        node.in_use = [*node.in_use, *(drive for drive in node.drives if drive not in node.in_use)]
        node.restart()
        return world.heal()
    store = chance.choice(node.stores)

    def describe() -> dict[str, object]:
        rows = [row for row in node.command("admin", "stores", "list").json if row["path"] == str(store)]
        return max(rows, key=lambda row: row["number"])

    node.command("admin", "stores", "remove", "--number", describe()["number"])
    world.work(chance)
    node.wait(lambda: describe()["state"] == "removed", "the store is removed", 2)
    world.heal()
    node.in_use = [drive for drive in node.in_use if drive.path != store.parent]
    node.restart()
    node.erase(store)
    return world.heal()


def replace_machine(world: World, chance: random.Random) -> None:
    """Lose a machine with all its drives, remove its node, and join a new one."""
    assert isinstance(world.deployment, ThreeMachines)
    cluster = world.deployment.cluster
    victim = chance.choice(cluster.machines)
    name, survivor = victim.member.name, cluster.others(victim)[0]
    victim.kill()
    victim.empty_drives()
    wait_until(lambda: survivor.database_status.primary not in (None, name), "another node is the primary", 300, 0.5)
    survivor.anvil(f"cluster remove {name}")
    cluster.join(victim, survivor.anvil("cluster token").stdout.strip())
    cluster.wait_until_complete()
    world.heal()
    survivor.anvil(f"cluster remove {name}")


def undo_changes(world: World, chance: random.Random) -> None:
    """Overwrite and delete some objects, and then run `anvil undelete` or `anvil rewind`."""
    if time.time() < world.clock_was_ahead_until:
        print("    nothing is undone, because some versions are dated in the future")
        return
    names, client = [Name(VERSIONED, f"0/{key}") for key in KEYS], world.client(chance)
    then = {name: current(world.model[name]) for name in names}
    ended, started = next_second()
    changed = chance.sample(names, 4)
    for name in changed:
        if chance.random() < 0.5:
            client.write(name, client.new_version(name))
        if current(world.model[name]) and chance.random() < 0.6:
            client.remove(name)
    targets: dict[Name, Version | None]
    if chance.random() < 0.5:
        arguments = ("rewind", "--to", ended.isoformat())
        targets = {name: then[name] for name in changed if current(world.model[name]) != then[name]}
    else:
        arguments, past = ("undelete", "--since", started.isoformat()), world.model.at(started.timestamp())
        deleted = [
            name for name in changed if world.model[name] != past.get(name, ()) and not current(world.model[name])
        ]
        targets = {name: world.model[name][1] for name in deleted}
    restored = {name: version for name, version in targets.items() if not (version and version.has_customer_key)}
    began, done = time.time(), _run_client_command(world, *arguments, f"s3://{VERSIONED}/0/", "--yes")
    status = int(restored != targets)
    require(
        done.returncode == status, f"`anvil {arguments[0]}` exits with {done.returncode}: {done.stdout}{done.stderr}"
    )
    world.model.commit({name: _with_copy(version, world.model[name]) for name, version in restored.items()}, began)


def _with_copy(version: Version | None, older: Versions) -> Versions:
    return (replace(version, id="", etag="") if version else MARKER, *older)


def _run_client_command(world: World, *arguments: str) -> subprocess.CompletedProcess[str]:
    app, authority = world.app, world.deployment.authority_file
    variables = {
        "AWS_ENDPOINT_URL": app.url,
        "AWS_ACCESS_KEY_ID": app.access_key,
        "AWS_SECRET_ACCESS_KEY": app.secret_key,
        "AWS_EC2_METADATA_DISABLED": "true",
        **({"AWS_CA_BUNDLE": authority} if authority else {}),
    }
    environment = node_environment() | variables
    return subprocess.run(
        PRESENT.command(*arguments),
        env=environment,
        capture_output=True,
        text=True,
        check=False,
        timeout=COMMAND_SECONDS,
    )
