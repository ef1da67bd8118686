-- Refuses a version or an upload under a closed encryption key. See closed_keys.py.
-- Nodes report lock_not_available as OperationAborted, and the client's next attempt finds the key disabled or gone.
CREATE FUNCTION refuse_closed_key() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    key_id text := right(NEW.seal ->> 'holder', 36);
BEGIN
    PERFORM pg_advisory_xact_lock_shared(hashtextextended('closed_key/' || key_id, 0));
    IF EXISTS (SELECT FROM closed_key WHERE id = key_id) THEN
        RAISE lock_not_available USING MESSAGE = format('the encryption key %s is being deleted', key_id);
    END IF;
    RETURN NULL;
END $$ SET search_path FROM CURRENT;

CREATE TRIGGER closed_key AFTER INSERT OR UPDATE OF seal ON object_version
    FOR EACH ROW WHEN (NEW.seal ->> 'holder' IS NOT NULL) EXECUTE FUNCTION refuse_closed_key();

CREATE TRIGGER closed_key AFTER INSERT ON upload
    FOR EACH ROW WHEN (NEW.seal ->> 'holder' IS NOT NULL) EXECUTE FUNCTION refuse_closed_key();

-- Refuses a new or longer object lock in a bucket whose tenant is being purged. See purge/tenant_locks.py.
CREATE FUNCTION refuse_closed_tenant() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
    owner_id bigint;
BEGIN
    SELECT tenant_id INTO owner_id FROM bucket_state WHERE bucket_id = NEW.bucket_id FOR KEY SHARE;
    IF EXISTS (SELECT FROM closed_tenant WHERE tenant_id = owner_id AND ended IS NULL) THEN
        RAISE lock_not_available USING MESSAGE = format('the tenant %s is being purged', owner_id);
    END IF;
    RETURN NULL;
END $$ SET search_path FROM CURRENT;

CREATE TRIGGER closed_tenant_insert AFTER INSERT ON object_version
    FOR EACH ROW WHEN (NEW.legal_hold OR NEW.retain_until IS NOT NULL) EXECUTE FUNCTION refuse_closed_tenant();

CREATE TRIGGER closed_tenant_update AFTER UPDATE OF legal_hold, retain_until ON object_version
    FOR EACH ROW WHEN (
        (NEW.legal_hold AND OLD.legal_hold IS NOT TRUE) OR NEW.retain_until > coalesce(OLD.retain_until, '-infinity')
    ) EXECUTE FUNCTION refuse_closed_tenant();
