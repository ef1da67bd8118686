"""Orders the regions' copies of the global database, and remembers the generations of it that are superseded."""

from django.db import migrations, models


class Migration(migrations.Migration):
    dependencies = [
        ("metadata", "0068_first_region_name"),
    ]

    operations = [
        migrations.AddField(model_name="globalcopyrow", name="as_of", field=models.DateTimeField(null=True)),
        migrations.AddField(model_name="regionlabelrow", name="superseded", field=models.JSONField(db_default=[])),
    ]
