"""The statements whose cost may grow with other tenants' data, as regular expressions under their reasons."""

from __future__ import annotations

EXPECTED = {
    "The overview and the lists of the console show totals of the whole deployment.": (
        r"^SELECT COUNT\(\*\) AS __count FROM control_(bucket|app|credential)( WHERE control_credential.enabled)?$",
        r"^SELECT COUNT\(\*\) AS __count FROM control_bucket WHERE control_bucket.region_id",
        r"^SELECT SUM\(bucket_usage.* FROM bucket_usage$",
    ),
    "The overview counts the public buckets, and stores its verdict on each bucket that has changed.": (
        r"AS assessed_generation FROM control_bucket",
        r"^UPDATE control_bucket SET assessed_generation",
    ),
    "The console ranks the busiest of all buckets and clients.": (r"^SELECT statistics.subject AS subject, SUM",),
    "Every five minutes, the statistics job adds up the usage of each tenant and of the region.": (
        r"^SELECT control_bucket.id AS pk, control_bucket.tenant_id AS tenant_id FROM",
        r"^WITH last AS .* FROM statistics",
    ),
}
