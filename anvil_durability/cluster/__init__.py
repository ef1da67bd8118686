"""A self-managed cluster: its membership, certificates, enrollment and replicated database."""
