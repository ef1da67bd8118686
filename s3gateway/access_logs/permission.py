"""May logs of a bucket be put into another one? Its policy or its ACL must say so, as on AWS. Pure."""

from __future__ import annotations

from typing import Final

from dataplane.access.decide import LOG_SERVICE, decide_log_delivery
from dataplane.access.policy.document import ARN_PREFIX
from dataplane.access.rules import BucketRules
from dataplane.log_lines import Destination, Source

SERVICE: Final = LOG_SERVICE


def may_receive_logs(rules: BucketRules, target_owner: str, destination: Destination, source: Source) -> bool:
    """Whether the target allows the logging service to put objects there on behalf of the source.

    Policies name the keys as `prefix*`, on Ceph also as the bare prefix. An ACL that lets the group of log delivery
    write does so for the buckets of the same owner.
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
