"""Keeps a webhook for each target in the `MINIO_NOTIFY_*` variables."""

from __future__ import annotations

import logging
from collections.abc import Mapping

from anvil_site.configuration.minio_variables import SERVER_MODE_VARIABLE
from control.models import Node, Tenant
from control.services.accounts import webhooks
from control.services.origin import AuditOrigin
from control.services.topology import event_targets
from dataplane.crypto.keys import KeyRing
from dataplane.errors import InvalidArgument, QuotaExceeded
from dataplane.notifications.minio_variables import MinioTarget, defined_names, read_targets

logger = logging.getLogger("anvil_site.node.features.buckets.minio_targets")


def record_targets(environment: Mapping[str, str], node: Node) -> None:
    event_targets.record(node, defined_names(environment))


def provision_targets(
    environment: Mapping[str, str], tenant: Tenant | None, *, key_ring: KeyRing, origin: AuditOrigin
) -> None:
    """Apply the variables to the tenant's webhooks.

    An unusable target raises `InvalidArgument` under `anvil server`. Otherwise it causes only a warning, because the
    variables may be left over from MinIO. Targets that no node defines are disabled, so call `record_targets` first.
    """
    strict = SERVER_MODE_VARIABLE in environment
    targets, ignored = read_targets(environment, strict=strict)
    for variable, reason in ignored.items():
        _warn_ignored(variable, reason)
    for target in targets:
        try:
            _provision_target(target, tenant, key_ring, origin)
        except InvalidArgument as error:
            if strict:
                raise
            _warn_ignored(target.variable, str(error))
    own = defined_names(environment)
    for row, nodes in event_targets.disable_undefined(origin=origin).items():
        if not nodes:
            message = "A notification target was disabled, because no node has its variables. Its queued events wait"
            logger.warning(message, extra={"arn": row.minio_arn})
        elif row.name not in own:
            message = "A notification target stays enabled until these nodes start without its variables or are removed"
            logger.info(message, extra={"arn": row.minio_arn, "nodes": [one.hostname or str(one) for one in nodes]})


def _provision_target(target: MinioTarget, tenant: Tenant | None, key_ring: KeyRing, origin: AuditOrigin) -> None:
    if not target.url:
        if tenant is not None and (row := tenant.webhooks.filter(name=target.name).first()):
            webhooks.update(row, enabled=False, origin=origin)
        return
    if tenant is None:
        reason = "the target belongs to the root user's tenant; set ROOT_USER and ROOT_PASSWORD."
        raise InvalidArgument(target.variable, "on", reason)
    try:
        row = webhooks.ensure(tenant, target.name, target.url, target.credential, key_ring=key_ring, origin=origin)
    except (InvalidArgument, QuotaExceeded) as error:
        raise InvalidArgument(target.variable, "on", f"the target is not usable: {error}") from None
    others = tenant.webhooks.filter(enabled=True).exclude(pk=row.pk)
    if other := next((each for each in others if each.minio_arn == row.minio_arn), None):
        reason = f"The webhook {other} has the same ARN and takes precedence. Delete it to use the variables."
        _warn_ignored(target.variable, reason)
    else:
        logger.info("Notification target configured", extra={"arn": row.minio_arn, "paused": row.paused})


def _warn_ignored(variable: str, reason: str) -> None:
    logger.warning("A notification variable is ignored", extra={"variable": variable, "reason": reason})
