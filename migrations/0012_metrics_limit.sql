-- The size limit of proxy_metrics. Nodes of the previous release do not call the function.
DO $create$
DECLARE
    -- An upgrade deletes no metrics, so the limit applies only to the days after it.
    first_day date := CASE WHEN EXISTS (SELECT FROM proxy_metrics)
        THEN (now() AT TIME ZONE 'UTC')::date + 1 ELSE '-infinity' END;
    caller text;
BEGIN

EXECUTE format($define$
-- proxy_metrics_limit_size empties daily partitions, oldest first, until the others fit into
-- max_bytes, and returns the names of those that it emptied. It truncates them, because DELETE
-- frees no space, and the current day must keep its partition.
CREATE FUNCTION proxy_metrics_limit_size(max_bytes bigint) RETURNS SETOF text
LANGUAGE plpgsql SECURITY DEFINER SET search_path = %1$I, pg_temp AS $body$
DECLARE
    name text;
BEGIN
    PERFORM pg_advisory_xact_lock(hashtext('envoy-control-plane/partitions'));
    FOR name IN
        SELECT day FROM (
            SELECT c.relname::text AS day,
                sum(pg_total_relation_size(c.oid)) OVER (ORDER BY c.relname DESC) AS bytes_since
            FROM pg_inherits i JOIN pg_class c ON c.oid = i.inhrelid
            WHERE i.inhparent = 'proxy_metrics'::regclass AND c.relname ~ '^proxy_metrics_\d{4}_\d\d_\d\d$'
                AND c.relname >= %2$L AND pg_relation_size(c.oid) > 0
        ) AS days WHERE bytes_since > max_bytes ORDER BY day
    LOOP
        EXECUTE format('TRUNCATE %%I', name);
        RETURN NEXT name;
    END LOOP;
END $body$
$define$, current_schema(), coalesce(to_char(first_day, '"proxy_metrics_"YYYY_MM_DD'), ''));

-- The roles that may drop old metrics may also call this function, without another run of roles.sql.
REVOKE ALL ON FUNCTION proxy_metrics_limit_size FROM PUBLIC;
FOR caller IN
    SELECT CASE acl.grantee WHEN 0 THEN 'PUBLIC' ELSE acl.grantee::regrole::text END
    FROM pg_proc p, aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) AS acl
    WHERE p.oid = 'proxy_metrics_drop_days'::regproc
LOOP
    EXECUTE format('GRANT EXECUTE ON FUNCTION proxy_metrics_limit_size TO %s', caller);
END LOOP;

END $create$;
