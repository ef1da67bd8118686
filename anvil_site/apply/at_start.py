"""Applies APPLY_FILE while a node starts, and ends the access that has left it or DEFAULT_BUCKETS."""

from __future__ import annotations

import logging
import os

from anvil.s3.text_files import UnreadableText
from anvil_site.apply import node_claims
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.options import Options
from anvil_site.configuration.provisioning_options import IMPORTING_VARIABLE
from control.models import AppliedFile
from control.services import skipped_settings
from control.services.origin import AuditOrigin
from control.services.provisioning import is_in_use

logger = logging.getLogger("anvil_site.apply.at_start")


def apply_at_start(options: Options, origin: AuditOrigin) -> None:
    """Raises `InvalidOptions` or `DomainError`. In a deployment that is in use, conflicts are only reported."""
    if IMPORTING_VARIABLE in os.environ:
        return
    _apply_file(options, origin)
    is_public = any(each.anonymous_access != "none" for each in options.default_buckets)
    if is_public or AppliedFile.objects.filter(name=node_claims.BUCKETS).exists():
        from anvil_site.apply.default_policies import review_default_policies  # noqa: PLC0415 - as below

        review_default_policies(options.default_buckets, origin)
    else:
        node_claims.record(origin, node_claims.BUCKETS, ())


def _apply_file(options: Options, origin: AuditOrigin) -> None:
    if options.apply_file is None:
        skipped_settings.record(origin.actor)
        node_claims.record(origin, node_claims.FILE, ())
        return
    from anvil_site.apply.files import apply_file  # noqa: PLC0415 - it loads the S3 gateway
    from anvil_site.apply.inputs import read_input  # noqa: PLC0415

    try:
        run = apply_file(
            read_input(options.apply_file),
            options,
            origin,
            is_unattended=is_in_use([each.name for each in options.default_buckets]),
        )
    except UnreadableText as error:
        raise InvalidOptions([f"APPLY_FILE: {error}"]) from None
    for conflict in run.mistakes:
        logger.warning("A setting of APPLY_FILE was skipped", extra={"reason": f"Line {conflict.line}, {conflict}"})
    for warning in run.warnings:
        logger.warning("APPLY_FILE may not do what was meant", extra={"reason": warning})
    for finding in (each for each in run.findings if each.action == "revoked"):
        logger.warning("A secret of APPLY_FILE may have been revoked", extra={"reason": finding.detail})
    for change in run.changes:
        logger.info("APPLY_FILE has changed a setting", extra=change._asdict())
    for finding in (each for each in run.findings if each.action == "prunable"):
        logger.warning(
            "Access that APPLY_FILE no longer gives still works; to end it now, run `anvil apply FILE --prune`",
            extra={"path": finding.path, "detail": finding.detail},
        )
    if count := sum(each.action in ("unlisted", "disabled") for each in run.findings):
        logger.info("Access differs from APPLY_FILE; `anvil apply FILE --check` lists it", extra={"count": count})
