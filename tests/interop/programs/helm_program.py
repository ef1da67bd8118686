"""Helm: checks a chart, renders it with the values in the second argument, and validates that for Kubernetes.

Prints what was rendered as a JSON list of documents. The third argument is `install` or `upgrade`.
"""

from __future__ import annotations

import json
import sys

import kubernetes_validate
import yaml
from helm_python import Chart, lint
from scenario import expect

chart, values = sys.argv[1], json.loads(sys.argv[2])
is_upgrade = sys.argv[3] == "upgrade"
rendered = Chart.load(chart).render(
    values, name="anvil", namespace="storage", is_install=not is_upgrade, is_upgrade=is_upgrade
)
if not is_upgrade:
    expect(lint(chart, values, strict=True)["errors"], [], "errors that `helm lint --strict` reports")
documents = [
    document
    for name, text in rendered.items()
    if name.endswith(".yaml")
    for document in yaml.safe_load_all(text)
    if document
]
for document in documents:
    if document["kind"] not in ("ServiceMonitor", "Cluster"):  # Operators define these kinds.
        kubernetes_validate.validate(document, "1.32", strict=True)
json.dump(documents, sys.stdout)
