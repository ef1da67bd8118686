"""Checks that a target bucket's policy or ACL permits the delivery of access logs, as AWS requires."""

from __future__ import annotations

from typing import Final

from dataplane.access.decide import LOG_SERVICE, decide_log_delivery
from dataplane.access.policy.document import ARN_PREFIX
from dataplane.access.rules import BucketRules
from dataplane.contracts.log_lines import LogDestination, LogSource

SERVICE: Final = LOG_SERVICE


def may_receive_logs(rules: BucketRules, target_owner: str, destination: LogDestination, source: LogSource) -> bool:
    """Return whether the target allows the logging service to put objects on behalf of the source.

    A policy may name the keys as `prefix*` or, as on Ceph, by the bare prefix. An ACL that grants write access to the
    log delivery group applies only to source buckets with the same owner.
    """
    values = {
        "aws:sourcearn": (ARN_PREFIX + source.bucket,),
        "aws:sourceaccount": (source.owner,),
        "aws:principalisawsservice": ("true",),
        "aws:principalservicename": (SERVICE,),
        "aws:principalservicenameslist": (SERVICE,),
        "aws:resourceaccount": (target_owner,),
        "s3:resourceaccount": (target_owner,),
    }
    below = f"{destination.target_bucket}/{destination.prefix}"
    resources = (f"{below}{destination.folders}2", below)
    return decide_log_delivery(rules, resources, values.get, same_owner=source.owner == target_owner).allowed
