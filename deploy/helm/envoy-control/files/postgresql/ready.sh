#!/bin/sh
# The readiness probe of an autoscaled replica. A new replica is ready once it is at most a second
# behind the primary. Its volume records that, so that it keeps serving while the primary is down.
set -eu

pg_isready --host 127.0.0.1 --username postgres
if [ -e "$PGDATA.caught-up" ]; then
  exit 0
fi

query() {
  psql --no-psqlrc --no-password --tuples-only --no-align --username replicator --dbname "$1" --command "$2"
}

system="$(query "host=$PRIMARY replication=true connect_timeout=3" IDENTIFY_SYSTEM)"
position="$(echo "$system" | cut -d '|' -f 3)"
sleep 1
replayed="$(query 'host=127.0.0.1 dbname=postgres sslmode=disable' "SELECT pg_last_wal_replay_lsn() >= '$position'")"
if [ "$replayed" != t ]; then
  echo "the replica has not yet replayed the primary's WAL up to $position"
  exit 1
fi
touch "$PGDATA.caught-up"
