"""Creates the SQL function that fetches the relationships for a permission check.

Planning this query takes longer than running it. PostgreSQL caches a function's plan, even behind a connection pooler.
The function's planner settings prevent a plan that is efficient only while the table is small.
"""

from django.db import migrations

FACTS = """
CREATE FUNCTION control_relation_facts(
    bigint, text, text, text, text[], text[], text[], text[], text[], text[], text[], text[]
) RETURNS TABLE (
    schema_changed_at timestamptz, object_type varchar, object_id varchar, relation varchar, subject_type varchar,
    subject_id varchar, subject_relation varchar, caveat varchar, context jsonb, expires timestamptz
) LANGUAGE plpgsql STABLE
SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_hashjoin = off SET enable_mergejoin = off
AS $function$
#variable_conflict use_column
BEGIN RETURN QUERY
    WITH RECURSIVE
    set_of (type, relation) AS (SELECT * FROM unnest($7, $8)),
    arrow (type, relation) AS (SELECT * FROM unnest($9, $10)),
    member (type, relation) AS (SELECT * FROM unnest($11, $12)),
    joined (type, id, relation) AS (
        SELECT $2 COLLATE "C", $3 COLLATE "C", $4 COLLATE "C"
        UNION
        SELECT r.object_type::text, r.object_id::text, r.relation::text
        FROM joined j
        JOIN control_relation r ON r.tenant_id = $1 AND r.subject_type = j.type
            AND r.subject_id IN (j.id, '*') AND r.subject_relation = j.relation
        JOIN set_of s ON s.type = r.object_type AND s.relation = r.relation
        WHERE (r.expires IS NULL OR r.expires > now())
    ),
    above (type, id) AS (
        SELECT type COLLATE "C", id COLLATE "C"
        FROM unnest($5, $6) AS asked (type, id)
        UNION
        SELECT r.subject_type::text, r.subject_id::text
        FROM above a
        JOIN arrow w ON w.type = a.type
        JOIN control_relation r ON r.tenant_id = $1 AND r.object_type = a.type AND r.object_id = a.id
            AND r.relation = w.relation
        WHERE (r.expires IS NULL OR r.expires > now())
    ),
    fact AS (
        SELECT r.* FROM joined j
        JOIN control_relation r ON r.tenant_id = $1 AND r.subject_type = j.type
            AND r.subject_id IN (j.id, '*') AND r.subject_relation = j.relation
        JOIN set_of s ON s.type = r.object_type AND s.relation = r.relation
        WHERE (r.expires IS NULL OR r.expires > now())
        UNION ALL
        SELECT r.* FROM above a
        JOIN member m ON m.type = a.type
        JOIN control_relation r ON r.tenant_id = $1 AND r.object_type = a.type AND r.object_id = a.id
            AND r.relation = m.relation AND r.subject_type = $2 AND r.subject_id IN ($3, '*')
        WHERE (r.expires IS NULL OR r.expires > now())
        UNION ALL
        SELECT r.* FROM above a
        JOIN control_relation r ON r.tenant_id = $1 AND r.object_type = a.type AND r.object_id = a.id
            AND r.subject_relation <> '...'
        WHERE (r.expires IS NULL OR r.expires > now())
        UNION ALL
        SELECT r.* FROM above a
        JOIN arrow w ON w.type = a.type
        JOIN control_relation r ON r.tenant_id = $1 AND r.object_type = a.type AND r.object_id = a.id
            AND r.relation = w.relation
        WHERE (r.expires IS NULL OR r.expires > now())
    )
    SELECT (SELECT changed_at FROM control_relationschema WHERE tenant_id = $1), fact.* FROM (SELECT) AS one
    LEFT JOIN (
        SELECT object_type, object_id, relation, subject_type, subject_id, subject_relation, caveat, context, expires
        FROM fact LIMIT 20001
    ) AS fact ON true;
END
$function$
"""


class Migration(migrations.Migration):

    dependencies = [
        ('control', '0015_relation_changes'),
    ]

    operations = [
        migrations.RunSQL(
            FACTS,
            """
            DROP FUNCTION control_relation_facts(
                bigint, text, text, text, text[], text[], text[], text[], text[], text[], text[], text[]
            )
            """,
        ),
    ]
