"""Services for console users, tenants, and tenants' apps, credentials, grants, encryption keys and webhooks."""
