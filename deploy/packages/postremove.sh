#!/bin/sh
# Runs after removal. It never deletes cluster state, even on "purge".
set -e

case "$1" in remove | purge | 0) ;; *) exit 0 ;; esac
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
for kept in /var/lib/private/envoy-control-plane /etc/envoy-control-plane; do
  if [ -n "$(ls -A "$kept" 2>/dev/null)" ]; then echo "envoy-control-plane: $kept stays on disk; delete it if you no longer need it."; fi
done
