#!/bin/sh
# Runs after removal. It never deletes cluster state or backups, even on "purge".
set -e

case "$1" in remove | purge | 0) ;; *) exit 0 ;; esac
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
# systemd creates the backup directory even if it is never used. A node that is still running was
# installed by hand, and may need it.
backups=/var/lib/private/envoy-control-plane-backups
if ! systemctl --quiet is-active envoy-control-plane 2>/dev/null && rmdir "$backups" 2>/dev/null; then
  if [ -L /var/lib/envoy-control-plane-backups ]; then rm /var/lib/envoy-control-plane-backups; fi
fi
for kept in /var/lib/private/envoy-control-plane "$backups" /etc/envoy-control-plane; do
  if [ -n "$(ls -A "$kept" 2>/dev/null)" ]; then echo "envoy-control-plane: $kept stays on disk; delete it if you no longer need it."; fi
done
