#!/bin/sh
# Runs after removal. It never deletes the machine's identity, even on "purge".
set -e

case "$1" in remove | purge | 0) ;; *) exit 0 ;; esac
if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi

config=/etc/ecp-agent/config.yaml
[ -e "$config" ] || exit 0
if [ "$1" = remove ]; then # A purge runs this script twice, first with "remove".
  echo "ecp-agent: this machine is still enrolled, and its keys stay on disk."
  exit 0
fi
data_dir="$(sed -n 's/^data-dir: *//p' "$config" | tr -d '\r')"
echo "ecp-agent: if you no longer need this machine's keys and settings, delete:"
printf '  %s\n' "${data_dir:-/var/lib/ecp-agent}" /etc/ecp-agent
for kept in /etc/sysctl.d/60-ecp-agent.conf /etc/systemd/system/ecp-agent.service.d; do
  if [ -e "$kept" ]; then echo "  $kept"; fi
done
echo "If the cluster still exists, also remove this machine from it: ecpctl agents remove NAME"
