"""Adds the keys with which text indexes, PersonalDB groups and vector indexes encrypt their content."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0062_timeline"),
    ]

    operations = [
        *(
            migrations.AddField(model_name=model, name=name, field=field(null=True))
            for model in ("personaldbgrouprow", "textindexrow", "vectorindexrow")
            for name, field in (("encryption_key_id", models.TextField), ("wrapped_key", models.BinaryField))
        ),
        migrations.AddField(model_name="textindexrow", name="encrypted_since", field=models.IntegerField(db_default=0)),
        migrations.AddField(
            model_name="personaldbentryrow", name="is_encrypted", field=models.BooleanField(db_default=False)
        ),
    ]
