"""REST endpoints for IAM users, groups, roles and policies. They share services with the IAM API and the console."""
