"""Lets a starting node wait while its region is being renamed, and gives it the region's present name."""

from __future__ import annotations

import logging
import os
import time

from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options
from anvil_site.configuration.region_names import export_region
from control.global_copy.link import LINK
from control.services import region_renaming
from control.services.topology import region_database, regions
from dataplane.errors import Conflict

logger = logging.getLogger("anvil_site.node.start.region_name")

_POLL_SECONDS = 0.1


def follow_region_name(options: Options, node_id: str) -> Options:
    """Return the options with the present name of the region. Raises `Conflict` if that cannot be known."""
    while (region := regions.find(options.region)) is not None and region.renaming_until is not None:
        if LINK.is_cut_off:
            raise Conflict("The region was cut off while it was being renamed. Start the node when the link returns.")
        if region_renaming.is_requested(region.name):
            LINK.secure_reads()  # After a cut, the node must know that it may have confirmed.
            region_renaming.confirm_pause(region.name, node_id)
        time.sleep(_POLL_SECONDS)
    if region is None or not region.former_names:
        return options
    LINK.secure_reads()
    region_database.follow_renaming(region)
    export_region(region.name, region.former_names)
    if region.name != options.region:
        logger.info("The region has been renamed", extra={"region": region.name, "former_name": options.region})
    return load_options(os.environ)
