"""Adds the index of the versions with a public ACL, which tells whether a bucket has public objects."""

from django.db import migrations
from django.db.backends.base.schema import BaseDatabaseSchemaEditor

from dataplane.metadata.database.concurrent_index import ensure_index


def create_index(_apps: object, editor: BaseDatabaseSchemaEditor) -> None:
    definition = "(bucket_id) WHERE acl ~ '@(AllUsers|AuthenticatedUsers)'"
    ensure_index(editor, "object_version_public", "object_version", definition)


class Migration(migrations.Migration):
    atomic = False

    dependencies = [
        ("metadata", "0060_version_positions"),
    ]

    operations = [
        migrations.RunPython(create_index, migrations.RunPython.noop),
    ]
