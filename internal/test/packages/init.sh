# shellcheck shell=bash disable=SC2154 # try.sh sets the variables
# The steps of try.sh for init, invite and join. The other nodes run on the same machine, with --dir.

init_steps() {
  init_keeps_data
  init_lost_disk
  init_restore
  init_wipe
}

# init_wipe leaves the machine as it was after the installation.
init_wipe() {
  in_debian systemctl disable --now envoy-control-plane 2>/dev/null || true
  in_debian dpkg --purge envoy-control-plane >/dev/null 2>&1
  in_debian rm -rf "$data" /etc/envoy-control-plane /etc/systemd/system/envoy-control-plane.service{,.d}
  apt install ./envoy-control-plane_1_amd64.deb
}

init_ecpctl() { in_debian bash -c 'source /root/init.env && exec ecpctl "$@"' ecpctl "$@"; }
init_has_fleet() { init_ecpctl get fleets | grep kept >/dev/null; }
init_has_voters() { [[ "$(init_ecpctl cluster | grep -c ' voter .* healthy ')" == "$1" ]]; }

init_keeps_data() {
  step "init turns the local node into a cluster"
  init_wipe
  in_debian systemctl start envoy-control-plane
  eventually in_debian ecpctl create fleet kept
  in_debian envoy-control-plane init --advertise cp-0.example.com > "$work/debian/root/init.env"
  init_has_fleet || fail "init has lost the data"
  in_debian setpriv --reuid 65534 --regid 65534 --clear-groups cat /etc/envoy-control-plane/nodes.crt >/dev/null
  local before
  before="$(of_unit MainPID)"
  in_debian envoy-control-plane init >/dev/null 2>&1
  [[ "$(of_unit MainPID)" == "$before" ]] || fail "repeating init has restarted the node"
}

init_lost_disk() {
  step "the first node loses its disk and rejoins"
  local n
  for n in 1 2; do
    in_debian envoy-control-plane invite "cp-$n" | in_debian envoy-control-plane join - --dir "/root/cp-$n" --advertise 127.0.0.1 \
      --http-port "${n}001" --metrics-port "${n}002" --xds-port "${n}003" --raft-port "${n}004" --gossip-port "${n}005"
    in_debian systemd-run --quiet --unit "cp-$n" envoy-control-plane serve --config "/root/cp-$n/config.yaml"
  done
  eventually init_has_voters 3
  init_wipe
  in_debian envoy-control-plane invite cp-0 --dir /root/cp-1 | in_debian envoy-control-plane join - --advertise cp-0.example.com
  eventually init_has_voters 3
}

init_restore() {
  step "init restores a backup"
  init_ecpctl backup /root/init.snapshot
  in_debian systemctl stop cp-1 cp-2 envoy-control-plane
  # The directory keeps its owner, as a mounted disk would.
  in_debian find "$data" -mindepth 1 -delete
  in_debian envoy-control-plane init --restore /root/init.snapshot > "$work/debian/root/init.env"
  init_has_fleet || fail "the backup was not restored"
}
