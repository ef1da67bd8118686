"""The rule-based bucket configurations: lifecycle, replication, websites and access logging."""
