"""The table of all steps, and how a seed chooses a sequence of them. A new feature adds its steps here.

1. Write a function of the `World` and a random generator, in the module of its kind. The methods of `world.client`
record their changes in the model. Record any other with `world.model.commit`, as `undo_changes` does.

2. Add it to `KINDS` and to at least one story. A client's step is instead a method of `Client`, with a weight in
`OPERATIONS`. A new fail point needs an activity that reaches it, in `crash_steps.py`.

3. Run it with `--steps`. Then undo a fix in the feature, and check that the step fails.
"""

from __future__ import annotations

import enum
import random
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass
from typing import NamedTuple

from tests.model import background_steps as background
from tests.model import backup_steps as backups
from tests.model import clients, crash_steps
from tests.model import dump_steps as dumps
from tests.model import export_steps as exports
from tests.model import fault_steps as faults
from tests.model import mount_steps as mounts
from tests.model import operator_steps as operator
from tests.model import space_steps as space
from tests.model.world import World


class Trait(enum.Flag):
    NONE = 0
    CLIENT = enum.auto()
    """The step checks its own responses, so the driver does not read everything afterwards."""
    DISRUPTS = enum.auto()
    """Requests may fail during the step."""
    EXCLUSIVE = enum.auto()
    """No other client may work during the step."""
    WITH_DAMAGE = enum.auto()
    """The step may run while data is lost. Before any other step, the operator deals with the loss."""
    ONE_NODE = enum.auto()
    THREE_MACHINES = enum.auto()


@dataclass(frozen=True)
class Kind:
    run: Callable[[World, random.Random], None]
    traits: Trait = Trait.NONE


class Step(NamedTuple):
    """A step makes its choices from its own seed, so it stays meaningful when other steps are removed."""

    name: str
    seed: int

    def __str__(self) -> str:
        return f"{self.name}:{self.seed}"


def _client_kind(operation: Callable[[clients.Client], None]) -> Kind:
    traits = Trait.CLIENT | Trait.EXCLUSIVE | Trait.WITH_DAMAGE
    return Kind(lambda world, chance: world.client(chance).run(operation), traits)


KINDS = {operation.__name__: _client_kind(operation) for operation in clients.OPERATIONS} | {
    kind.run.__name__: kind
    for kind in (
        Kind(background.pack, Trait.WITH_DAMAGE | Trait.ONE_NODE),
        Kind(background.stop_packing, Trait.ONE_NODE),
        Kind(background.move_to_tier, Trait.ONE_NODE),
        Kind(background.replicate, Trait.EXCLUSIVE),
        Kind(background.apply_lifecycle, Trait.EXCLUSIVE),
        Kind(background.take_snapshot, Trait.ONE_NODE),
        Kind(background.change_profile),
        Kind(background.scrub),
        Kind(backups.back_up, Trait.WITH_DAMAGE),
        Kind(backups.back_up_without_the_key),
        Kind(backups.restore, Trait.EXCLUSIVE | Trait.WITH_DAMAGE),
        Kind(backups.restore_bucket, Trait.ONE_NODE),
        Kind(backups.repair_from_backups, Trait.WITH_DAMAGE | Trait.ONE_NODE),
        Kind(backups.recover, Trait.ONE_NODE),
        Kind(dumps.restore_global_database, Trait.ONE_NODE),
        Kind(dumps.restore_regional_database, Trait.ONE_NODE),
        Kind(exports.export_backup, Trait.EXCLUSIVE),
        Kind(exports.export_drives, Trait.EXCLUSIVE),
        Kind(operator.restart, Trait.DISRUPTS | Trait.WITH_DAMAGE),
        Kind(operator.upgrade, Trait.ONE_NODE),
        Kind(operator.set_recovery_window, Trait.ONE_NODE),
        Kind(operator.rotate_key, Trait.DISRUPTS),
        Kind(operator.add_or_remove_drive, Trait.ONE_NODE),
        Kind(operator.replace_machine, Trait.DISRUPTS | Trait.THREE_MACHINES),
        Kind(operator.undo_changes, Trait.EXCLUSIVE),
        Kind(crash_steps.crash, Trait.DISRUPTS | Trait.ONE_NODE),
        Kind(faults.kill, Trait.DISRUPTS),
        Kind(faults.kill_in_turn, Trait.DISRUPTS | Trait.EXCLUSIVE | Trait.THREE_MACHINES),
        Kind(faults.lose_power, Trait.DISRUPTS),
        Kind(faults.fail_flushes, Trait.DISRUPTS | Trait.ONE_NODE),
        Kind(faults.lose_drives, Trait.DISRUPTS),
        Kind(faults.corrupt_drives),
        Kind(mounts.mount_late, Trait.ONE_NODE),
        Kind(mounts.mount_some_late, Trait.DISRUPTS | Trait.ONE_NODE),
        Kind(space.fill_drive, Trait.DISRUPTS | Trait.ONE_NODE),
        Kind(space.crowd_drives, Trait.ONE_NODE),
        Kind(space.run_out_of_space, Trait.ONE_NODE),
        Kind(faults.freeze_machine, Trait.DISRUPTS | Trait.THREE_MACHINES),
        Kind(faults.cut_off_machine, Trait.DISRUPTS | Trait.THREE_MACHINES),
        Kind(faults.impair_network, Trait.DISRUPTS | Trait.THREE_MACHINES),
        Kind(faults.impair_hardware, Trait.DISRUPTS | Trait.THREE_MACHINES),
        Kind(faults.fail_remote_store, Trait.DISRUPTS),
        Kind(faults.jump_clock, Trait.ONE_NODE),
        Kind(faults.lose_data, Trait.WITH_DAMAGE | Trait.ONE_NODE),
        Kind(faults.damage_backups, Trait.ONE_NODE),
    )
}

_MOVES = "pack pack move_to_tier change_profile rotate_key apply_lifecycle"
_FAULTS = "crash crash crash kill lose_power fail_flushes lose_drives corrupt_drives fill_drive"
_DUMPS = "restore_global_database restore_regional_database"
_STORIES = (
    ("stop_packing", "lose_data", "back_up", "pack", "lose_data", "back_up", "restore repair_from_backups"),
    ("stop_packing", "take_snapshot", "pack", f"move_to_tier {_MOVES}", "recover"),
    ("set_recovery_window", "take_snapshot", "pack", "recover"),
    ("move_to_tier", "replicate", "fail_remote_store", "back_up_without_the_key"),
    ("back_up", "damage_backups", "restore restore back_up"),
    (_MOVES, _FAULTS, _FAULTS, "replicate undo_changes restore_bucket", "export_backup export_drives"),
    ("add_or_remove_drive jump_clock jump_clock undo_changes scrub restart", _FAULTS, f"back_up {_MOVES}"),
    ("mount_late mount_late mount_some_late", "crowd_drives run_out_of_space", _DUMPS),
)
"""Faults between features need several steps in order. A story takes one name from each of its strings."""
_MACHINE_FAULTS = "kill freeze_machine cut_off_machine lose_power"
_DRIVE_FAULTS = "lose_drives corrupt_drives replace_machine"
_CLUSTER_STORIES = (
    ("kill_in_turn", "fail_remote_store back_up_without_the_key", "restore"),
    ("change_profile", _DRIVE_FAULTS, _MACHINE_FAULTS, "export_backup export_drives"),
    ("rotate_key restart apply_lifecycle", _MACHINE_FAULTS, _DRIVE_FAULTS, "replicate undo_changes"),
    ("impair_network", "impair_hardware", "impair_network back_up"),
)
_ON_THE_LAST_RELEASE = ("pack", "move_to_tier", "back_up", "take_snapshot")


def draw_steps(seed: str, *, is_concurrent: bool) -> list[Step]:
    """Return every story once, in a random order, with client steps in between."""
    chance, stories = random.Random(seed), _CLUSTER_STORIES if is_concurrent else _STORIES
    names: list[str] = []
    if not is_concurrent and chance.random() < 0.25:
        names += [*chance.sample(_ON_THE_LAST_RELEASE, 2), "upgrade"]
    for story in chance.sample(stories, len(stories)):
        names += [chance.choice(choices.split()) for choices in story]
    return with_clients(names, chance)


def draw_steps_around(seed: str, names: Sequence[str], *, is_concurrent: bool) -> list[Step]:
    """Return each of the named steps once, in a random order, and each after one other step."""
    chance, stories = random.Random(seed), _CLUSTER_STORIES if is_concurrent else _STORIES
    others = [choices.split() for story in stories for choices in story]
    pairs = [(chance.choice(chance.choice(others)), name) for name in chance.sample(names, len(names))]
    return with_clients([name for pair in pairs for name in pair], chance)


def with_clients(names: Sequence[str], chance: random.Random) -> list[Step]:
    """Put client steps before each of the named steps."""

    def generate() -> Iterator[str]:
        for position, name in enumerate(names):
            count = chance.randint(10, 30) if position else 50
            yield from (clients.draw_operation(chance).__name__ for _ in range(count))
            yield name

    return [Step(name, chance.randrange(10_000)) for name in generate()]


def parse_steps(text: str, names: Collection[str] = KINDS) -> list[Step]:
    """Parse steps such as `put:17 pack`. The seed defaults to 0."""
    words = [word.partition(":") for word in text.split() or [""]]
    for name, colon, seed in words:
        if name not in names or not (seed or "0").isdecimal():
            raise ValueError(
                f"{name + colon + seed!r} is not a step. Write NAME or NAME:NUMBER, with one of: {', '.join(names)}"
            )
    return [Step(name, int(seed or 0)) for name, _, seed in words]


def each_step(steps: Sequence[Step], take: Callable[[Step], None], done: list[Step] | None) -> None:
    """Take the steps, and name the one that fails. `done` receives each step when it begins."""
    for number, step in enumerate(steps, 1):
        if done is not None:
            done.append(step)
        try:
            take(step)
        except Exception as error:
            error.add_note(f"Step {number} of {len(steps)} has failed: {step}")
            raise
