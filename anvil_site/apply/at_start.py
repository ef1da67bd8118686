"""Applies APPLY_FILE while a node starts."""

from __future__ import annotations

import logging
import os

from anvil.s3.text_files import UnreadableText
from anvil_site.configuration.option_definition import InvalidOptions
from anvil_site.configuration.options import Options
from anvil_site.configuration.provisioning_options import IMPORTING_VARIABLE
from control.services.origin import AuditOrigin

logger = logging.getLogger("anvil_site.apply.at_start")


def apply_at_start(options: Options, origin: AuditOrigin) -> None:
    """Raises `InvalidOptions` or `DomainError`."""
    if options.apply_file is None or IMPORTING_VARIABLE in os.environ:
        return
    from anvil_site.apply.tenants import apply_file  # noqa: PLC0415 - it loads the S3 gateway

    try:
        run = apply_file(options.apply_file, options, origin)
    except UnreadableText as error:
        raise InvalidOptions([f"APPLY_FILE: {error}"]) from None
    for warning in run.warnings:
        logger.warning("APPLY_FILE may not do what was meant", extra={"reason": warning})
    for change in run.changes:
        logger.info("APPLY_FILE has changed a setting", extra=change._asdict())
