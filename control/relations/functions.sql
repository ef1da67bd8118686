-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Loads the relationships that a check may need. fact_rows.py supplies the arguments.
CREATE FUNCTION control_relation_facts(bigint, text, text, text, text[], text[], text[], text[], text[], text[], text[],
    text[]) RETURNS TABLE(schema_changed_at timestamp with time zone, object_type character varying, object_id character
    varying, relation character varying, subject_type character varying, subject_id character varying, subject_relation
    character varying, caveat character varying, context jsonb, expires timestamp with time zone)
    LANGUAGE plpgsql STABLE
    SET plan_cache_mode TO 'force_generic_plan'
    SET enable_seqscan TO 'off'
    SET enable_hashjoin TO 'off'
    SET enable_mergejoin TO 'off'
    AS $_$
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
$_$;

-- Returns a value that changes with each failover. Aurora refuses the WAL functions unless `wal_level` is `logical`.
CREATE FUNCTION control_relationchange_timeline() RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN (SELECT timeline_id FROM pg_control_checkpoint());
EXCEPTION WHEN OTHERS THEN
    RETURN extract(epoch FROM pg_postmaster_start_time());
END $$;
