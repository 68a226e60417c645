#!/bin/sh
# The entrypoint of image.sh's Postgres: the parts of the official image's that the chart relies on.
set -eu

if [ ! -s "$PGDATA/PG_VERSION" ]; then
  initdb --encoding UTF8 --auth trust
  echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
  pg_ctl start --options '-c listen_addresses='
  createdb "$POSTGRES_DB"
  for script in /docker-entrypoint-initdb.d/*.sh; do
    sh "$script"
  done
  pg_ctl stop
fi
chmod 700 "$PGDATA"
# The image lacks LLVM.
exec postgres -c 'listen_addresses=*' -c jit=off "$@"
