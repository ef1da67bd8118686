-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Maintains the size of each index of a vector bucket, for quotas.
CREATE FUNCTION vector_track_usage() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO '$user', 'public'
    AS $$
BEGIN
    IF TG_OP <> 'DELETE' THEN
        UPDATE vector_index i SET stored_bytes = stored_bytes + (4 * d.vectors * i.dimension + d.text_bytes)
        FROM (SELECT index_id, count(*) AS vectors, sum(octet_length(key) + octet_length(metadata::text) +
            coalesce(octet_length(hidden::text), 0)) AS text_bytes FROM new_rows GROUP BY index_id) d
        WHERE i.id = d.index_id AND i.bucket_id IS NOT NULL;
    END IF;
    IF TG_OP <> 'INSERT' THEN
        UPDATE vector_index i SET stored_bytes = stored_bytes - (4 * d.vectors * i.dimension + d.text_bytes)
        FROM (SELECT index_id, count(*) AS vectors, sum(octet_length(key) + octet_length(metadata::text) +
            coalesce(octet_length(hidden::text), 0)) AS text_bytes FROM old_rows GROUP BY index_id) d
        WHERE i.id = d.index_id AND i.bucket_id IS NOT NULL;
    END IF;
    RETURN NULL;
END $$;

CREATE TRIGGER track_delete AFTER DELETE ON vector_item REFERENCING OLD TABLE AS old_rows
    FOR EACH STATEMENT
    EXECUTE FUNCTION vector_track_usage();

CREATE TRIGGER track_insert AFTER INSERT ON vector_item REFERENCING NEW TABLE AS new_rows
    FOR EACH STATEMENT
    EXECUTE FUNCTION vector_track_usage();

CREATE TRIGGER track_update AFTER UPDATE ON vector_item REFERENCING OLD TABLE AS old_rows NEW TABLE AS new_rows
    FOR EACH STATEMENT
    EXECUTE FUNCTION vector_track_usage();

-- Counts those sizes again, after a restore or an upgrade.
CREATE FUNCTION vector_recount_usage() RETURNS void
    LANGUAGE sql
    SET search_path TO '$user', 'public'
    AS $$
    WITH counted AS MATERIALIZED (
        SELECT id, (
            SELECT coalesce(sum(4 * i.dimension + octet_length(key) + octet_length(metadata::text) +
                coalesce(octet_length(hidden::text), 0)), 0) FROM vector_item WHERE index_id = i.id
        ) - stored_bytes AS difference
        FROM vector_index i WHERE bucket_id IS NOT NULL ORDER BY difference
    )
    UPDATE vector_index i SET stored_bytes = stored_bytes + difference FROM counted WHERE i.id = counted.id
$$;
