-- This is the current source of what the migrations install. To change it, see docs/develop/layout.md.

-- Returns a value that changes with each failover. Aurora refuses the WAL functions unless `wal_level` is `logical`.
CREATE FUNCTION journal_timeline() RETURNS text
    LANGUAGE plpgsql
    AS $$
BEGIN
    RETURN (SELECT timeline_id FROM pg_control_checkpoint());
EXCEPTION WHEN OTHERS THEN
    RETURN extract(epoch FROM pg_postmaster_start_time());
END $$;
