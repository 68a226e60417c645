-- Applies the settings of postgresql-4gb.conf to an existing server; a test keeps the two files in
-- sync. Settings that need a restart are printed at the end. This requires a superuser, so it does
-- not work on managed servers: see docs/operate/archive.md for those.
--
--   psql -d postgres -f tuning-4gb.sql

\set ON_ERROR_STOP on
\ir tuning-common.sql

ALTER SYSTEM SET max_connections = '100';
ALTER SYSTEM SET shared_buffers = '1GB';
ALTER SYSTEM SET effective_cache_size = '3GB';
ALTER SYSTEM SET work_mem = '8MB';
ALTER SYSTEM SET maintenance_work_mem = '256MB';
ALTER SYSTEM SET min_wal_size = '512MB';
ALTER SYSTEM SET max_wal_size = '2GB';
ALTER SYSTEM SET max_worker_processes = '4';
ALTER SYSTEM SET max_parallel_workers = '2';
ALTER SYSTEM SET max_parallel_workers_per_gather = '1';

SELECT pg_reload_conf();
SELECT name AS needs_a_restart FROM pg_settings WHERE pending_restart;
