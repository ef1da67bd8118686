"""Console pages that show what has happened: logs, live requests and the audit trail."""
