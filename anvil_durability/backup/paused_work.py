"""Reports which activities are paused after a restore, and how to resume them."""

from __future__ import annotations

from dataclasses import dataclass

from anvil_durability.options import DurabilityOptions
from control.models import BackupSchedule, Remote, Webhook
from control.services.accounts.destination_pause import resume_command
from dataplane.metadata.models import TierRow


@dataclass(frozen=True, slots=True)
class PausedWork:
    """The paused remotes, webhooks, schedules and tiers, each as a mapping from name to resume command."""

    remotes: dict[str, str]
    webhooks: dict[str, str]
    schedules: dict[str, str]
    tiers: dict[str, str]


def paused_work(region: str) -> PausedWork:
    """Return the paused remotes and webhooks, and the paused backup schedules of the region."""
    remotes = Remote.objects.filter(paused=True).select_related("tenant")
    webhooks = Webhook.objects.filter(paused=True).select_related("tenant")
    schedules = BackupSchedule.objects.filter(paused=True, region__name=region)
    return PausedWork(
        {str(remote): resume_command(remote) for remote in remotes},
        {str(webhook): resume_command(webhook) for webhook in webhooks},
        {each.place: resume_command(each) for each in schedules},
        {tier.name: resume_command(tier) for tier in TierRow.objects.filter(paused=True)},
    )


def resume_instructions(paused: PausedWork, options: DurabilityOptions) -> list[str]:
    """Return the lines of instructions that are shown to the operator after a restore."""
    commands = [*paused.remotes.values(), *paused.webhooks.values(), *paused.schedules.values(), *paused.tiers.values()]
    lines = []
    if commands:
        lines.append(
            "These remotes, webhooks, backup schedules and tiers are paused, and their work waits. In a drill, leave "
            "them paused. If this cluster replaces the original, make sure that the original is stopped, then run:"
        )
        lines += [f"  {command}" for command in commands]
    if not paused.schedules:
        lines.append("No backup is scheduled. Set a schedule with `anvil backup schedule PLACE`.")
    if options.opensearch_url:
        lines.append("OPENSEARCH_URL is set. If the original still runs, this cluster needs an OpenSearch of its own.")
    return lines
