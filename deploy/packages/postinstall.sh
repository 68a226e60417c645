#!/bin/sh
# Runs after the .deb or .rpm is installed or upgraded. It never starts or restarts the node,
# because unattended upgrades reach all nodes of a cluster at the same time.
set -e

[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
if systemctl --quiet is-active envoy-control-plane; then
  echo "envoy-control-plane: the node keeps running the previous version until you restart it."
  echo "Restart the nodes of a cluster one at a time: systemctl restart envoy-control-plane"
elif [ ! -e /etc/envoy-control-plane/nodes.crt ] && [ ! -e /var/lib/private/envoy-control-plane ]; then
  echo "envoy-control-plane: to serve sites from this machine alone, install Envoy and ecp-agent, and run:"
  echo "  sudo envoy-control-plane init --advertise localhost --proxy"
  echo "To create a cluster for several machines, run: sudo envoy-control-plane init --advertise HOST"
  echo "To add this machine to one, run this on one of its nodes: sudo envoy-control-plane invite NODE-ID"
fi
