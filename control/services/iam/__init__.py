"""Services that modify IAM users, groups, roles, policies and identity providers."""
