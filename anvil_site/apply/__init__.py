"""Configuration as code: applies a YAML file of tenants and their settings, and describes the present state as one."""
