#!/usr/bin/env bash
# Backs up the cluster's entire state, and the archive if there is one.
#
#   backup.sh --to DIR [--s3 s3://BUCKET/PREFIX] [--keep N] [--dry-run]
#
#   --to DIR      create the backup set in DIR, as a subdirectory ecp-TIME-INDEX
#   --s3 URL      also copy the set to this S3 location
#   --keep N      afterwards, delete all but the newest N sets in DIR
#   --no-archive  skip the Postgres dump
#   --dry-run     show the planned actions without changing anything
#
# Environment:
#   ECP_SERVER, ECP_TOKEN  the cluster's address and token, as for ecpctl
#   DATABASE_URL           the archive, which is dumped if this is set
#   AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY, AWS_REGION, AWS_ENDPOINT_URL
#                          S3 access; only "serve --backup-to" supports instance roles
#
# A set contains state.snapshot, archive.dump (for pg_restore), cluster.json and
# SHA256SUMS. It gets its final name only when complete: an interrupted run leaves a
# .partial-* directory, which the next run removes. Tenant secrets are encrypted in the
# snapshot, so a stolen set does not reveal them without the key file. Kubernetes Secrets
# are therefore not copied: keep the key file and the JWT secret in a vault. Use the
# bucket's lifecycle rules to delete old sets from S3.
#
# Without a quorum, the set has one node's local state, no set is deleted, and the exit code is 3.
set -euo pipefail
# shellcheck source-path=SCRIPTDIR source=common.sh
. "$(dirname "${BASH_SOURCE[0]}")/common.sh"

to='' bucket='' keep=0 archive=true
while [ $# -gt 0 ]; do
  case $1 in
  --to) valued "$@" && to=$2 && shift 2 ;;
  --s3) valued "$@" && bucket=$2 && shift 2 ;;
  --keep) valued "$@" && keep=$2 && shift 2 ;;
  --no-archive) archive=false && shift ;;
  --dry-run) dry_run=true && shift ;;
  -h | --help) usage && exit 0 ;;
  *) misuse "unknown argument $1" ;;
  esac
done
[ -n "$to" ] || misuse "--to is required"
[[ $keep =~ ^[0-9]+$ ]] || misuse "--keep must be a number"
[[ -z $bucket || $bucket == s3://?*/?* ]] || misuse "--s3 must have the form s3://BUCKET/PREFIX"
need ecpctl jq sha256sum
[ -z "$bucket" ] || need curl

if $archive && [ -n "${DATABASE_URL:-}" ]; then need pg_dump; else archive=false; fi

if $dry_run; then
  say "would back up $(all_servers) to $to${bucket:+ and $bucket}, archive: $archive"
  ecpctl cluster >&2
  exit 0
fi

umask 077
mkdir -p "$to"
# Concurrent runs would remove each other's partial sets.
exec 9>"$to/.lock"
flock --nonblock 9 || die "another backup to $to is in progress"
rm -rf "$to"/.partial-*
partial=$(mktemp -d "$to/.partial-XXXXXX")
trap 'rm -rf "$partial"' EXIT

ecpctl cluster -o json >"$partial/cluster.json"
status=0
saved=$(ecpctl backup "$partial/state.snapshot" --verify -o json) || status=$?
[ "$status" = 0 ] || [ "$status" = 3 ] || exit "$status"
index=$(field .index <<<"$saved")
if $archive; then
  # After the snapshot, so that the dump has everything that the cluster had archived by then.
  pg_dump --format=custom --no-owner --no-privileges --file="$partial/archive.dump" "$(libpq_url "$DATABASE_URL")"
fi
(cd "$partial" && sha256sum -- * >.sums && mv .sums SHA256SUMS)
sync -f "$partial"
set="$to/ecp-$(date -u +%Y%m%dT%H%M%SZ)-$index"
mv -T "$partial" "$set" || die "$set already exists"
trap - EXIT
say "created $set"

if [ -n "$bucket" ]; then
  # Upload SHA256SUMS last, because it marks the set as complete.
  for file in cluster.json state.snapshot archive.dump SHA256SUMS; do
    [ ! -e "$set/$file" ] || s3 put "${bucket%/}/${set##*/}/$file" "$set/$file"
  done
  say "copied to ${bucket%/}/${set##*/}"
fi

if [ "$status" = 3 ]; then
  say "no quorum has confirmed this set, so it may lack recent writes; older sets are kept"
elif [ "$keep" -gt 0 ]; then
  mapfile -t sets < <(find "$to" -maxdepth 1 -type d -name 'ecp-*Z-*' | sort)
  for old in "${sets[@]:0:$((${#sets[@]} > keep ? ${#sets[@]} - keep : 0))}"; do
    rm -rf "$old"
    say "removed $old"
  done
fi
printf '%s\n' "$set"
exit "$status"
