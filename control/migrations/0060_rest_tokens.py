"""Adds hashed REST tokens, and the role Onboarder. A periodic job converts the plain tokens."""


import django.db.models.deletion
import django.utils.timezone
from django.conf import settings
from django.db import migrations, models


class Migration(migrations.Migration):

    dependencies = [
        ('auth', '0012_alter_user_first_name_max_length'),
        ('control', '0059_remember_names'),
    ]

    operations = [
        migrations.CreateModel(
            name='RestToken',
            fields=[
                ('id', models.BigAutoField(auto_created=True, primary_key=True, serialize=False, verbose_name='ID')),
                ('name', models.CharField(db_collation='C', max_length=63)),
                ('is_named', models.BooleanField(default=True)),
                ('digest', models.CharField(db_collation='C', max_length=64)),
                ('scope', models.CharField(choices=[('read', 'Read: what a read-only viewer may do'), ('onboard', 'Onboard: only create new tenants'), ('admin', 'Admin: everything that you may do')], max_length=16)),
                ('account_stamp', models.CharField(max_length=64)),
                ('is_plain', models.BooleanField(default=False)),
                ('created_at', models.DateTimeField(default=django.utils.timezone.now)),
                ('expires_at', models.DateTimeField(blank=True, null=True)),
                ('last_used_at', models.DateTimeField(blank=True, null=True)),
            ],
            options={
                'ordering': ['id'],
                'default_permissions': (),
            },
        ),
        migrations.RemoveConstraint(
            model_name='adminuser',
            name='admin_user_role_known',
        ),
        migrations.AlterField(
            model_name='adminuser',
            name='role',
            field=models.CharField(choices=[('SuperAdmin', 'Super admin'), ('ReadOnlyViewer', 'Read-only viewer'), ('Onboarder', 'Onboarder'), ('TenantAdmin', 'Tenant admin'), ('Member', 'Member')], default='ReadOnlyViewer', max_length=32),
        ),
        migrations.AddConstraint(
            model_name='adminuser',
            constraint=models.CheckConstraint(condition=models.Q(('role__in', ['SuperAdmin', 'ReadOnlyViewer', 'Onboarder', 'TenantAdmin', 'Member'])), name='admin_user_role_known'),
        ),
        migrations.AddConstraint(
            model_name='adminuser',
            constraint=models.CheckConstraint(condition=models.Q(('is_staff', True), ('role', 'Onboarder'), _negated=True), name='admin_user_onboarder_is_not_staff'),
        ),
        migrations.AddField(
            model_name='resttoken',
            name='parent',
            field=models.ForeignKey(blank=True, null=True, on_delete=django.db.models.deletion.CASCADE, related_name='children', to='control.resttoken'),
        ),
        migrations.AddField(
            model_name='resttoken',
            name='user',
            field=models.ForeignKey(db_constraint=False, on_delete=django.db.models.deletion.CASCADE, related_name='rest_tokens', to=settings.AUTH_USER_MODEL),
        ),
        migrations.AddConstraint(
            model_name='resttoken',
            constraint=models.UniqueConstraint(fields=('digest',), name='rest_token_digest_unique'),
        ),
        migrations.AddConstraint(
            model_name='resttoken',
            constraint=models.UniqueConstraint(fields=('user', 'name'), name='rest_token_user_name_unique'),
        ),
    ]
