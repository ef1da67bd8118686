"""The metrics, trace spans and traffic counters that all packages record."""
