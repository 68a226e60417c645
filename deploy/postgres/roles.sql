-- Creates the archive's database roles; run it with psql. There are three users:
--
--   owner   owns the database and tables, and runs "envoy-control-plane migrate" before
--           the nodes of a new release start; no node knows its password
--   writer  the nodes' DATABASE_URL: inserts rows, advances the cursor and maintains
--           derived tables; it cannot modify or delete history, or change the schema
--   reader  the nodes' DATABASE_READ_URL: read-only
--
-- Run it as the owner (with CREATEROLE) or as a superuser, after "migrate" and again after
-- each upgrade. It is idempotent:
--
--   export ECP_WRITER_PASSWORD=... ECP_READER_PASSWORD=...
--   psql "$OWNER_URL" -f deploy/postgres/roles.sql
--
-- To override the names, pass -v writer=..., -v reader=... or -v schema=... (defaults:
-- ecp_writer, ecp_reader, public). If a password variable is unset, that password is left
-- unchanged. Pass a SCRAM verifier instead of a password to avoid sending it in cleartext.

\set ON_ERROR_STOP on
\set QUIET on
\if :{?writer}
\else
  \set writer ecp_writer
\endif
\if :{?reader}
\else
  \set reader ecp_reader
\endif
\if :{?schema}
\else
  \set schema public
\endif
\set writer_password `printf %s "$ECP_WRITER_PASSWORD"`
\set reader_password `printf %s "$ECP_READER_PASSWORD"`
SELECT :'writer_password' <> '' AS has_writer_password, :'reader_password' <> '' AS has_reader_password \gset

SET client_min_messages = warning;
SET search_path = :"schema";
BEGIN;
-- Prevent partitions from being created or dropped concurrently.
SELECT pg_advisory_xact_lock(hashtext('envoy-control-plane/partitions')) \g /dev/null
SELECT pg_get_userbyid(relowner) AS owner FROM pg_class WHERE oid = 'fleet_events'::regclass \gset

SELECT format('CREATE ROLE %I LOGIN', name) FROM unnest(ARRAY[:'writer', :'reader']) AS name
WHERE NOT EXISTS (SELECT FROM pg_roles WHERE rolname = name) \gexec
\if :has_writer_password
  ALTER ROLE :"writer" PASSWORD :'writer_password';
\endif
\if :has_reader_password
  ALTER ROLE :"reader" PASSWORD :'reader_password';
\endif

-- Both roles may connect and read; only the owner may create objects.
SELECT format('GRANT CONNECT ON DATABASE %I TO %I, %I', current_database(), :'writer', :'reader') \gexec
REVOKE CREATE ON SCHEMA :"schema" FROM PUBLIC;
REVOKE ALL ON ALL TABLES IN SCHEMA :"schema" FROM :"writer", :"reader";
GRANT USAGE ON SCHEMA :"schema" TO :"writer", :"reader";
GRANT SELECT ON ALL TABLES IN SCHEMA :"schema" TO :"writer", :"reader";
ALTER DEFAULT PRIVILEGES FOR ROLE :"owner" IN SCHEMA :"schema" GRANT SELECT ON TABLES TO :"writer", :"reader";

-- The writer may insert into every table, including future partitions and tables, except the two
-- that only the owner maintains.
GRANT INSERT ON ALL TABLES IN SCHEMA :"schema" TO :"writer";
ALTER DEFAULT PRIVILEGES FOR ROLE :"owner" IN SCHEMA :"schema" GRANT INSERT ON TABLES TO :"writer";
REVOKE INSERT ON schema_migrations, archive_policy FROM :"writer";

-- The writer advances the cursors and maintains data derived from events: current proxy state,
-- daily totals, and the latest convergence record.
GRANT UPDATE (seq, term, node, updated_at) ON archive_cursor TO :"writer";
GRANT UPDATE (seq, at) ON archive_digests TO :"writer";
GRANT UPDATE, DELETE ON envoy_proxies, proxy_status TO :"writer";
GRANT UPDATE (connected_us, disconnected_us) ON fleet_days TO :"writer";
GRANT UPDATE (expected, synced, rejected, departed, within_ms, streams, slowest, waiting) ON revision_convergence TO :"writer";

-- Partitions are created and dropped by functions that run as the owner, who sets the minimum
-- retention in archive_policy.
GRANT EXECUTE ON FUNCTION archive_make_partition, archive_drop_partition, archive_trim_default TO :"writer";
GRANT EXECUTE ON FUNCTION proxy_metrics_make_day, proxy_metrics_drop_days, proxy_metrics_limit_size TO :"writer";

-- After the restore of a dump without privileges, every login may call those functions.
DO $restrict$
DECLARE
    f record;
    writer regrole;
BEGIN
    FOR f IN
        SELECT p.oid::regprocedure AS name, c.oid AS cursor_table
        FROM pg_proc p JOIN pg_class c ON c.relnamespace = p.pronamespace AND c.relname = 'archive_cursor'
        WHERE p.proname IN ('archive_make_partition', 'archive_drop_partition', 'archive_trim_default',
                            'proxy_metrics_make_day', 'proxy_metrics_drop_days', 'proxy_metrics_limit_size')
          AND pg_has_role(p.proowner, 'USAGE')
          AND has_function_privilege('public', p.oid, 'EXECUTE')
          AND NOT has_any_column_privilege('public', c.oid, 'UPDATE')
        ORDER BY p.oid
    LOOP
        -- A member of another writer gets no grant of its own, which would outlast the membership.
        FOR writer IN
            WITH writers AS (
                SELECT oid FROM pg_roles WHERE NOT rolsuper AND has_any_column_privilege(oid, f.cursor_table, 'UPDATE'))
            SELECT w.oid FROM writers w
            WHERE NOT EXISTS (SELECT FROM writers g WHERE g.oid <> w.oid AND pg_has_role(w.oid, g.oid, 'USAGE'))
        LOOP
            EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', f.name, writer);
        END LOOP;
        EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', f.name);
    END LOOP;
EXCEPTION WHEN OTHERS THEN
    RAISE WARNING 'every login can still drop history (%); run envoy-control-plane migrate as the owner', SQLERRM;
END $restrict$;
COMMIT;
