apiVersion: v2
name: anvil
description: An S3-compatible object store on several nodes
type: application
# `make version` copies both versions from anvil_site/__init__.py.
version: 0.5.0
appVersion: 0.5.0
kubeVersion: ">=1.27.0-0"
