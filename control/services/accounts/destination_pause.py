"""Holds the tasks of a paused remote or webhook in the queue, and wakes them when it is resumed."""

from __future__ import annotations

import shlex
from typing import Final

from django.db import transaction
from django.db.models import Q

from control.models import BackupSchedule, Remote, Webhook
from dataplane.metadata.models import TierRow
from dataplane.metadata.tasks.kinds import TaskKind
from dataplane.metadata.tasks.task_admin import wake_tasks
from dataplane.tasks.registry import TaskPostponed

RECHECK_SECONDS: Final = 300.0
"""How often a waiting task checks the flag. Resuming wakes only the tasks of the region in which it is done."""


def resume_command(destination: Remote | Webhook | BackupSchedule | TierRow) -> str:
    """Return the command that resumes the destination."""
    if isinstance(destination, BackupSchedule):
        return f"anvil backup schedule {shlex.quote(destination.place)} --resume --adopt"
    if isinstance(destination, TierRow):
        return f"anvil admin tiers resume {destination.name}"
    return f"anvil admin {_noun(destination)}s resume {destination.name} --tenant-name {destination.tenant.name}"


def postpone_if_paused(destination: Remote | Webhook) -> None:
    """Raise `TaskPostponed` if the destination is paused."""
    if destination.paused:
        raise TaskPostponed(_reason(destination), RECHECK_SECONDS)


def postpone_if_undefined(webhook: Webhook) -> None:
    """Raise `TaskPostponed` if the webhook is a target whose variables were removed."""
    if webhook.lacks_variables:
        raise TaskPostponed(_undefined_reason(webhook), RECHECK_SECONDS)


def wake_on_commit(destination: Remote | Webhook) -> None:
    """Make the tasks that wait for the destination due once the current transaction has committed."""
    waiting = Q(last_error__in=(_reason(destination), _undefined_reason(destination)))
    # Repeating a webhook's running task could deliver a message twice, so it waits for its next check instead.
    kinds = [TaskKind.REPLICATE_OBJECT] if isinstance(destination, Remote) else []
    transaction.on_commit(lambda: wake_tasks(waiting, running_kinds=kinds), robust=True)


def _reason(destination: Remote | Webhook) -> str:
    return f"The {_noun(destination)} {destination} is paused. Resume it with `{resume_command(destination)}`."


def _undefined_reason(destination: Remote | Webhook) -> str:
    return f"No node has the variables of the {_noun(destination)} {destination}. Set them again, or delete it."


def _noun(destination: Remote | Webhook) -> str:
    return "remote" if isinstance(destination, Remote) else "webhook"
