"""Lets each region have a self-managed cluster, which a token adds."""

from django.db import migrations, models


def _cluster(**options: bool) -> models.CharField:
    return models.CharField(db_default="", default="", max_length=32, **options)


class Migration(migrations.Migration):
    dependencies = [
        ("control", "0069_region_copies"),
    ]

    operations = [
        migrations.AddField(model_name="region", name="cluster", field=_cluster(editable=False)),
        migrations.AddField(model_name="clustermember", name="cluster", field=_cluster(blank=True)),
        migrations.AddField(model_name="clustertoken", name="cluster", field=_cluster(blank=True)),
        migrations.AddField(
            model_name="clustertoken",
            name="region",
            field=models.CharField(blank=True, db_default="", default="", max_length=63),
        ),
        migrations.AddField(
            model_name="clustertoken",
            name="replaces_site",
            field=models.BooleanField(db_default=False, default=False),
        ),
        migrations.RemoveConstraint(model_name="clustermember", name="cluster_member_name_unique"),
        migrations.AddConstraint(
            model_name="clustermember",
            constraint=models.UniqueConstraint(fields=("cluster", "name"), name="cluster_member_name_unique"),
        ),
    ]
