"""Records the id of each access log target that belongs to another tenant. Earlier releases stored only its name."""

import json

from django.db import migrations


def record_targets(apps, schema_editor):
    database = schema_editor.connection.alias
    buckets = apps.get_model("control", "Bucket").objects.using(database)
    documents = apps.get_model("control", "BucketDocument").objects.using(database)
    for document in documents.filter(kind="logging").select_related("bucket").iterator():
        try:
            name = json.loads(document.text)["target_bucket"]
        except (ValueError, KeyError, TypeError):
            continue  # No release acts on this document.
        # A bucket created after the configuration is not the original target. It only reuses the name.
        chosen = buckets.filter(name=name, created_at__lte=document.changed_at)
        target = chosen.exclude(tenant_id=document.bucket.tenant_id).first()
        if target is not None:
            documents.get_or_create(
                bucket_id=document.bucket_id, kind="logging-target", name=str(target.pk), defaults={"text": name}
            )


class Migration(migrations.Migration):
    dependencies = [("control", "0021_paused_destinations")]

    operations = [migrations.RunPython(record_targets, migrations.RunPython.noop)]
