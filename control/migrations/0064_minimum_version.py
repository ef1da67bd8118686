"""Refuses nodes older than 0.4.0 with one trigger, and does what the upgrade of the last node of 0.1 did."""

from importlib import import_module
from typing import Any

from django.db import migrations

DROP = """
DROP FUNCTION IF EXISTS control_refuse_old_node, control_refuse_node_without_chunks, control_refuse_node_before_0_5,
    control_require_vault_wrapping CASCADE
"""
FUNCTION = """
CREATE FUNCTION control_refuse_old_node() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF NOT starts_with(NEW.version, '0.4.')
        OR (SELECT has_encrypted_content FROM control_region WHERE id = NEW.region_id FOR SHARE)
    THEN
        RAISE EXCEPTION 'Anvil % cannot read the data of this region. Install Anvil 0.5.0 or later on the node %.',
            NEW.version, NEW.node_id;
    END IF;
    RETURN NEW;
END $$ SET search_path FROM CURRENT
"""
TRIGGER = """
CREATE TRIGGER refuse_old_node BEFORE INSERT OR UPDATE OF version ON control_node
FOR EACH ROW WHEN (NEW.version ~ '^0[.][1-4][.]' AND NEW.state <> 'removed' AND NEW.started_at = statement_timestamp())
EXECUTE FUNCTION control_refuse_old_node()
"""
_VAULT, *_GATES = (
    import_module(f"control.migrations.{name}")
    for name in ("0027_vault_keys", "0037_refuse_old_nodes", "0044_chunked_blobs", "0062_encrypted_content")
)
FORMER = [_VAULT.CREATE_FUNCTION, _VAULT.CREATE_TRIGGER, *(f"{gate.FUNCTION}; {gate.TRIGGER}" for gate in _GATES)]
FIRST_VERSION = "SELECT * FROM control_node WHERE starts_with(version, '0.1.') AND state <> 'removed'"
# Version 0.1 wrote 2+2 on four and five nodes, and 6+3 on nine to eleven. The default wide stripes survive one less.
KEEP_TOLERANCE = f"""
UPDATE control_region r SET tolerated_nodes = CASE WHEN nodes < 9 THEN 2 ELSE 3 END
FROM (
    SELECT region_id, count(DISTINCT node_id) AS nodes, count(*) AS stores FROM control_store
    WHERE state = 'active' GROUP BY region_id
) sizes
WHERE r.id = sizes.region_id AND tolerated_nodes IS NULL AND stores > nodes AND nodes IN (4, 5, 9, 10, 11)
    AND r.id IN (SELECT region_id FROM ({FIRST_VERSION}) old)
"""
# A node that returned to version 0.1 left an outdated record of its keys, and may have written with other keys.
FORGET_KEYS = f"""
DELETE FROM control_lease l USING ({FIRST_VERSION}) old
WHERE l.name IN ('server-keys/' || old.node_id, 'server-key-epoch')
"""


def convert(_apps: Any, editor: Any) -> None:
    editor.execute(KEEP_TOLERANCE)
    editor.execute(FORGET_KEYS)


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0063_sealed_webhook_urls"),
    ]

    operations = [
        migrations.RunSQL([DROP, FUNCTION, TRIGGER], [DROP, *FORMER]),
        migrations.RunPython(convert, migrations.RunPython.noop),
    ]
