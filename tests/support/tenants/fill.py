"""Adds tenants to a disposable node by copying the rows of a template bucket, which is far faster than its APIs.

`population.grow` runs this file with the node's own interpreter and environment.
"""

from __future__ import annotations

import json
import os
import sys
from typing import Any

import django
from django.db import connections

from anvil_site.configuration.option_sources import load_options
from anvil_site.node.database_access import install_deployment, open_databases

_BUCKETS = "unnest(%(ids)s::bigint[], %(owners)s::text[]) AS given (id, owner)"


def _add_accounts(plan: dict[str, Any]) -> dict[str, Any]:
    """Add the tenants, buckets and keys, and return the parameters for copying the template's objects."""
    from control.deployment import get_deployment
    from control.models import App, Bucket, BucketDocument, Credential, IamInlinePolicy, Tenant
    from control.services.accounts.credentials import secret_context

    template = Bucket.objects.get(name=plan["template"])
    texts = dict(template.documents.values_list("kind", "text"))
    rows: dict[Any, list[Any]] = {
        model: [] for model in (Tenant, App, Credential, IamInlinePolicy, Bucket, BucketDocument)
    }

    def add(model: Any, **fields: Any) -> Any:
        rows[model].append(model(**fields))
        return rows[model][-1]

    for tenant_name, keys in plan["tenants"].items():
        tenant = add(Tenant, name=tenant_name, quota_bytes=1 << 40)
        for access_key, names in keys.items():
            app = add(App, tenant=tenant, name=access_key.lower())
            key_id, sealed = get_deployment().key_ring.seal(plan["secret"].encode(), secret_context(access_key))
            add(Credential, app=app, access_key=access_key, key_id=key_id, sealed_secret=sealed)
            allow = {"Effect": "Allow", "Action": "s3:*", "Resource": [f"arn:aws:s3:::{name}*" for name in names]}
            add(IamInlinePolicy, app=app, name="own", text=json.dumps({"Version": "2012-10-17", "Statement": [allow]}))
            for name in names:
                variant = len(rows[Bucket]) % 4
                quota = None if variant else 1 << 38
                bucket = add(Bucket, name=name, tenant=tenant, region=template.region, state="ready", quota_bytes=quota)
                for kind in (("policy", "lifecycle"), ("lifecycle",), ("policy",), ())[variant]:
                    add(BucketDocument, bucket=bucket, kind=kind, text=texts[kind].replace(template.name, name))
    for model, instances in rows.items():
        model.objects.bulk_create(instances, batch_size=2000)
    ids, owners = [row.pk for row in rows[Bucket]], [row.tenant.name for row in rows[Bucket]]
    return {"template": template.pk, "ids": ids, "owners": owners}


def _copy_objects(parameters: dict[str, Any]) -> None:
    with connections["regional"].cursor() as cursor:
        cursor.execute("TABLE object_version LIMIT 0")
        columns = ", ".join(each.name for each in cursor.description if each.name not in ("id", "bucket_id", "owner"))
        source = f"object_version, {_BUCKETS} WHERE bucket_id = %(template)s"
        for insertion in (
            f"bucket_state (bucket_id) SELECT id FROM {_BUCKETS}",
            f"bucket_usage (bucket_id, versions, bytes) SELECT given.id, count(*), sum(size) FROM {source} GROUP BY 1",
            f"object_version (bucket_id, owner, {columns}) SELECT given.id, given.owner, {columns} FROM {source}",
        ):
            cursor.execute(f"INSERT INTO {insertion}", parameters)


def main() -> None:
    os.environ.setdefault("DJANGO_SETTINGS_MODULE", "anvil_site.settings")
    options = open_databases(load_options(os.environ))
    django.setup()
    install_deployment(options)
    _copy_objects(_add_accounts(json.load(sys.stdin)))
    for alias in ("default", "regional"):
        with connections[alias].cursor() as cursor:
            cursor.execute("VACUUM ANALYZE")


if __name__ == "__main__":
    main()
