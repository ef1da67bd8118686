"""Finds the lifecycle rules that would delete files of a bucket's Iceberg tables."""

from __future__ import annotations

from django.db.models import Q

from control.models import Bucket
from dataplane.contracts.buckets import DocumentKind
from dataplane.lifecycle.document import UnreadableRulesError, read_configuration
from dataplane.metadata.models import IcebergTableRow
from dataplane.tables.names import folders_of


def lifecycle_warnings(bucket: Bucket, **table_filter: str) -> list[str]:
    """Return a warning for each enabled rule that expires current objects in the folder of a table."""
    text = bucket.documents.filter(kind=DocumentKind.LIFECYCLE).values_list("text", flat=True).first()
    tables = IcebergTableRow.objects.filter(bucket_id=bucket.pk, **table_filter).order_by("prefix")
    if text is None or not tables.exists():
        return []
    try:
        rules = read_configuration(text).rules
    except UnreadableRulesError:
        return ["This node cannot read the lifecycle rules, so check that they do not expire the files of tables."]
    warnings = []
    for rule in rules:
        if not rule.enabled or rule.expiration is None or (rule.expiration.days, rule.expiration.date) == (None, None):
            continue
        prefix = rule.filter.prefix or ""
        if table := tables.filter(Q(prefix__startswith=prefix) | Q(prefix__in=folders_of(prefix))).first():
            warnings.append(
                f"The lifecycle rule “{rule.id}” can delete files that tables such as {table.namespace}.{table.name} "
                "still use, which destroys those tables. Disable the rule, or limit it to another prefix."
            )
    return warnings
