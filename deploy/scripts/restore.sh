#!/usr/bin/env bash
# Restores a backup set from backup.sh: the state into a running cluster, and the archive
# into an empty database.
#
#   restore.sh SET [--state] [--archive] (--dry-run | --yes)
#
#   SET           a directory created by backup.sh, or s3://BUCKET/PREFIX/NAME
#   --state       restore the cluster's state, atomically on all nodes. Proxies stay
#                 connected and receive only the differences
#   --archive     restore the history into DATABASE_URL, which must have no tables. Privileges
#                 are not restored: if you use roles.sql, run it again afterwards
#   --safety DIR  save a snapshot of the current state in DIR first
#                 (default: the current directory)
#   --from-cluster ID
#                 accept a backup from the cluster with this ID
#   --force       accept a snapshot that none of the cluster's keys has signed
#   --dry-run     verify and describe the set without changing anything
#   --yes         perform the restore
#
# ECP_SERVER, ECP_TOKEN, DATABASE_URL and AWS_* work as for backup.sh. If you rerun the script
# after a failure, it restores the state again, but refuses to restore the archive if the first
# attempt already did. To start a new cluster from a backup, use serve --restore.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

set='' state=false archive=false yes=false safety=. options=()
while [ $# -gt 0 ]; do
  case $1 in
  --state) state=true && shift ;;
  --archive) archive=true && shift ;;
  --safety) valued "$@" && safety=$2 && shift 2 ;;
  --from-cluster) valued "$@" && options+=(--from-cluster "$2") && shift 2 ;;
  --force) options+=(--force) && shift ;;
  --dry-run) dry_run=true && shift ;;
  --yes) yes=true && shift ;;
  -h | --help) usage && exit 0 ;;
  -*) misuse "unknown argument $1" ;;
  *) [ -z "$set" ] || misuse "only one SET is allowed" && set=$1 && shift ;;
  esac
done
[ -n "$set" ] || misuse "SET is required"
$state || $archive || misuse "--state or --archive is required"
[ "$dry_run" != "$yes" ] || misuse "specify exactly one of --dry-run and --yes"
need ecpctl jq sha256sum
if $archive; then
  need psql pg_restore
  [ -n "${DATABASE_URL:-}" ] || misuse "--archive requires DATABASE_URL"
  database=$(libpq_url "$DATABASE_URL")
fi

# restrict_functions limits the functions that run as the owner to the archive's writers. The dump
# has no privileges, so every login could otherwise drop history with them.
restrict_functions() {
  psql "$database" --no-psqlrc --quiet --set ON_ERROR_STOP=1 <<'SQL'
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
SQL
}

if [[ $set == s3://* ]]; then
  need curl
  fetched=$(mktemp -d)
  trap 'rm -rf "$fetched"' EXIT
  s3 get "$set/SHA256SUMS" "$fetched/SHA256SUMS"
  while read -r _ file; do
    s3 get "$set/${file##*/}" "$fetched/${file##*/}"
  done < <(sed 's/^\([0-9a-f]*\) [ *]/\1 /' "$fetched/SHA256SUMS")
  set=$fetched
fi
[ -r "$set/SHA256SUMS" ] || die "$set is not a backup set: it has no SHA256SUMS"
(cd "$set" && sha256sum --check --strict --quiet SHA256SUMS) || die "$set is corrupt: checksum verification failed"
say "backup set verified: cluster $(field .id <"$set/cluster.json"), index $(field .index <"$set/cluster.json")"

if $archive; then
  [ -r "$set/archive.dump" ] || die "the backup set contains no archive dump"
  # Nodes resume from the cursor in the database, and two partial histories cannot be merged.
  tables=$(psql "$database" -qAtc "SELECT count(*) FROM pg_tables WHERE schemaname = 'public'")
  [ "$tables" = 0 ] || die "the database has $tables tables; use an empty database, and keep the nodes from writing to it during the restore"
fi
if $state; then
  ecpctl restore "$set/state.snapshot" "${options[@]}" --dry-run >&2
fi
if $dry_run; then
  say "nothing was changed"
  exit 0
fi

if $archive; then
  pg_restore --exit-on-error --no-owner --no-privileges --single-transaction --dbname="$database" "$set/archive.dump"
  restrict_functions || die "restored the archive, but every login can drop its history; run envoy-control-plane migrate as the owner"
  say "restored the archive"
fi
if $state; then
  before="$safety/before-restore-$(date -u +%Y%m%dT%H%M%SZ).snapshot"
  ecpctl backup "$before" --verify >&2
  say "saved the current state to $before"
  ecpctl restore "$set/state.snapshot" "${options[@]}" --yes >&2
fi
