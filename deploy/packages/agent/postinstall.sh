#!/bin/sh
# Runs after the .deb or .rpm is installed or upgraded. Restarting the agent does not affect Envoy.
set -e

if [ ! -e /etc/ecp-agent/config.yaml ]; then
  echo "ecp-agent: to connect this machine to a fleet, run: sudo ecp-agent join TOKEN"
  echo "If it also runs the control plane, use this instead: sudo envoy-control-plane init --advertise localhost --proxy"
fi
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
systemctl try-restart ecp-agent
# Removing the package disables the unit, but leaves the machine enrolled.
if [ -e /etc/ecp-agent/config.yaml ] && ! systemctl --quiet is-enabled ecp-agent; then
  echo "ecp-agent: this machine is enrolled, but the service is disabled. To start it, run: sudo systemctl enable --now ecp-agent"
fi
