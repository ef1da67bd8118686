"""Lets a starting node wait while its region is being renamed, and gives it the region's present name."""

from __future__ import annotations

import logging
import os
import time

from anvil_site.configuration.option_sources import load_options
from anvil_site.configuration.options import Options
from anvil_site.configuration.region_names import export_region, former_region_names
from control.global_copy.link import LINK
from control.services import region_renaming
from dataplane.errors import Conflict
from dataplane.metadata.models.region import read_database_id

logger = logging.getLogger("anvil_site.node.start.region_name")

_POLL_SECONDS = 0.1


def follow_region_name(options: Options, node_id: str) -> Options:
    """Return the options with the present name of the region. Raises `Conflict` if that cannot be known."""
    database_id = read_database_id()
    while (region := region_renaming.find_own(options.region, database_id)) and region.renaming_until is not None:
        if LINK.is_cut_off:
            raise Conflict("The region was cut off while it was being renamed. Start the node when the link returns.")
        LINK.secure_reads()  # After a cut, the node must know that it may have confirmed.
        region_renaming.confirm_pause(region.name, node_id)
        time.sleep(_POLL_SECONDS)
    if region is None:
        return options
    first_name = region_renaming.relabel(region, database_id)
    if not region.former_names and not former_region_names():
        return options
    export_region(region.name, region.former_names, first_name)
    if region.name != options.region:
        logger.info("The region has been renamed", extra={"region": region.name, "former_name": options.region})
    return load_options(os.environ)
