"""Lets Vault wrap named encryption keys.

An older version that rotated such a key would add a version that Vault does not protect. The trigger refuses that.
"""

from django.db import migrations, models

CREATE_FUNCTION = """
CREATE OR REPLACE FUNCTION control_require_vault_wrapping() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    IF substring(NEW.sealed_key FOR 6) <> 'vault:'::bytea
        AND EXISTS (SELECT FROM control_encryptionkey WHERE id = NEW.key_id AND vault_key <> '')
    THEN
        RAISE check_violation USING MESSAGE = 'This encryption key is kept in Vault. Upgrade this node to rotate it.';
    END IF;
    RETURN NEW;
END $$ SET search_path FROM CURRENT
"""
CREATE_TRIGGER = """
CREATE TRIGGER require_vault_wrapping BEFORE INSERT ON control_encryptionkeyversion
FOR EACH ROW EXECUTE FUNCTION control_require_vault_wrapping()
"""


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0026_second_factor"),
    ]

    operations = [
        migrations.AddField(
            model_name="encryptionkey",
            name="vault_key",
            field=models.CharField(blank=True, db_default="", default="", max_length=128),
        ),
        migrations.RunSQL([CREATE_FUNCTION, CREATE_TRIGGER], "DROP FUNCTION control_require_vault_wrapping() CASCADE"),
    ]
