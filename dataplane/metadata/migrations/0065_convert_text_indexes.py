"""Starts to rebuild the text indexes that a node with format 1 may have changed. Their old generations serve meanwhile.

Releases up to 0.4.0 held that node's lease under a fixed name, so any other holder means that it has run. Nodes of
0.4.0 rebuild all indexes unless they find this name.
"""

from typing import Any

from django.db import migrations

HOLDER = "text index format 2"
REBUILD = f"""
UPDATE text_index SET active = 0, building = greatest(generation, building) + 1, reached = ''
WHERE NOT EXISTS (SELECT FROM lease WHERE name = 'text-indexes' AND holder = '{HOLDER}')
"""
# Such a node may have asked for words without discarding a generation that has only fields.
DISCARD_WITHOUT_WORDS = """
UPDATE text_index SET active = 0 WHERE active > 0 AND active_language = '' AND definition -> 'fields' IS NULL
"""
# A new database must stay empty, because a recovery requires that.
RECORD = f"""
INSERT INTO lease AS l (name, holder, token, expires)
SELECT 'text-indexes', '{HOLDER}', 1, now() WHERE EXISTS (SELECT FROM lease) OR EXISTS (SELECT FROM text_index)
ON CONFLICT (name) DO UPDATE SET holder = excluded.holder, token = l.token + 1 WHERE l.holder <> excluded.holder
"""


def convert(_apps: Any, editor: Any) -> None:
    for statement in (REBUILD, DISCARD_WITHOUT_WORDS, RECORD):
        editor.execute(statement)


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0064_plain_content"),
    ]

    operations = [
        migrations.RunPython(convert, migrations.RunPython.noop),
    ]
