"""The Django application of the control plane. Loading it starts no threads and opens no connections."""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from django.apps import AppConfig

if TYPE_CHECKING:
    from control.deployment import Deployment


class ControlConfig(AppConfig):
    name = "control"
    label = "control"
    verbose_name = "Control plane"
    default_auto_field = "django.db.models.BigAutoField"

    deployment: Deployment | Callable[[], Deployment] | None = None
    """The installed deployment, or a factory for it. Access it through `control.deployment`."""
