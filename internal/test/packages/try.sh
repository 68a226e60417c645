#!/usr/bin/env bash
# Tests the .deb packages under systemd, in a clean Debian container: a node without configuration,
# an upgrade and a removal; the commands in deploy/systemd/README.md and in
# docs/security/mtls.md; and the steps in the scripts beside it. The .rpm files are not tested.
#
#   try.sh [NODE.deb [AGENT.deb]]     default: build both from these sources
#
# Needs root, curl, and Debian's mmdebstrap, which is installed. GORELEASER names the
# program; "make packages-test" sets it.
set -euo pipefail

self="$(realpath "${BASH_SOURCE[0]}")"
root="$(realpath "$(dirname "$self")/../../..")"
guide="$root/docs/security/mtls.md"
suite=bookworm
data=/var/lib/private/envoy-control-plane
backups=/var/lib/envoy-control-plane-backups

step() { printf '== %s\n' "$*"; }
fail() { printf '%s: %s\n' "$0" "$*" >&2; exit 1; }

# shellcheck source=/dev/null
source "$(dirname "$self")/agent.sh"
# shellcheck source=/dev/null
source "$(dirname "$self")/backups.sh"
# shellcheck source=/dev/null
source "$(dirname "$self")/from_source.sh"
# shellcheck source=/dev/null
source "$(dirname "$self")/init.sh"
# shellcheck source=/dev/null
source "$(dirname "$self")/one_machine.sh"
# shellcheck source=/dev/null
source "$(dirname "$self")/operations.sh"

main() {
  work="$(mktemp -d)"
  trap cleanup EXIT
  clean_debian
  package="${1-}" agent_package="${2-}"
  if [[ -z "$package" ]]; then
    build
    from_source_steps
  fi
  [[ -z "$agent_package" ]] || one_machine_steps
  unpack
  boot
  one_node
  upgrade
  backups_steps
  removal
  first_of_three
  enable_enrolment
  [[ -z "$agent_package" ]] || agent_without_package
  remove_first_of_three
  by_hand
  init_steps
  [[ -z "$agent_package" ]] || agent_steps
}

cleanup() {
  power_off
  rm -rf --one-file-system "$work"
}

# power_off kills the container's first process, and with it all the others.
power_off() {
  [[ -z "${init-}" ]] || kill -KILL "$init" 2>/dev/null || true
  wait
  [[ -z "${cgroup-}" ]] || find "$cgroup" -depth -type d -delete || true
  init='' cgroup=''
}

# eventually repeats a command for two minutes until it succeeds.
eventually() {
  local until=$((SECONDS + 120))
  until "$@" >/dev/null 2>&1; do
    if (( SECONDS >= until )); then
      "$@" || true
      [[ -z "${init-}" ]] || in_debian journalctl --no-pager --lines 30 >&2 || cat "$work/console" >&2
      fail "two minutes later it still fails: $*"
    fi
    sleep 0.2
  done
}

# clean_debian fetches one, once.
clean_debian() {
  system="$root/.tools/debian/$suite.tar"
  [[ ! -e "$system" ]] || return 0
  step "a clean Debian"
  type -P mmdebstrap >/dev/null ||
    { apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends mmdebstrap; } >/dev/null
  mkdir -p "$(dirname "$system")"
  mmdebstrap --quiet --variant=minbase --include=systemd-sysv,dbus,ca-certificates "$suite" "$work/$suite.tar"
  mv "$work/$suite.tar" "$system"
}

# build builds the .deb for this machine alone, from the configuration of a release.
build() {
  step "the package"
  sed -E "s/goos: \[.*/goos: [linux]/; s/goarch: \[.*/goarch: [$(go env GOARCH)]/; s/formats: \[deb, rpm\]/formats: [deb]/" \
    "$root/.goreleaser.yaml" > "$work/goreleaser.yaml"
  echo "dist: $work/dist" >> "$work/goreleaser.yaml"
  (cd "$root" && "${GORELEASER:-goreleaser}" release --config "$work/goreleaser.yaml" --snapshot --skip sign,sbom,archive) \
    > "$work/goreleaser.log" 2>&1 || { cat "$work/goreleaser.log" >&2; fail "goreleaser failed"; }
  package="$(echo "$work"/dist/envoy-control-plane_*.deb)"
  agent_package="$(echo "$work"/dist/ecp-agent_*.deb)"
}

# unpack creates the container's file system.
unpack() {
  mkdir "$work/debian"
  tar -x -C "$work/debian" --file "$system"
  cp "$package" "$work/debian/root/envoy-control-plane_1_amd64.deb"
}

# boot starts systemd as the first process of namespaces in which nothing else runs.
boot() {
  step "systemd boots"
  # systemd manages every process in the cgroup that it starts in, so it gets an empty one.
  cgroup="$(mktemp -d "$(findmnt --noheadings --first-only --types cgroup2 --output TARGET)/ecp-packages.XXXXXX")"
  chmod 755 "$cgroup"
  (
    echo "$BASHPID" > "$cgroup/cgroup.procs"
    exec unshare --mount --pid --net --uts --ipc --cgroup --fork "$self" first "$work/debian"
  ) > "$work/console" 2>&1 &
  eventually pgrep --parent $!
  init="$(pgrep --parent $!)"
  eventually in_debian systemctl is-active multi-user.target
}

# first becomes the first process of the Debian in $1.
first() {
  mount --make-rprivate /
  mount --bind "$1" "$1"
  cd "$1"
  mount -t proc proc proc
  # Only the network settings belong to these namespaces. systemd would change the host's others.
  mount --bind proc/sys/net proc/sys/net
  mount --rbind proc/sys proc/sys
  mount -o remount,bind,ro proc/sys
  mount -t sysfs -o ro sysfs sys
  mount -t cgroup2 cgroup2 sys/fs/cgroup
  mount -t tmpfs -o mode=755 tmpfs run
  mount -t tmpfs -o mode=755 tmpfs dev
  local device
  for device in null zero full random urandom tty; do
    : > "dev/$device"
    mount --bind "/dev/$device" "dev/$device"
  done
  mkdir dev/pts dev/shm
  mount -t devpts -o newinstance,ptmxmode=0666 devpts dev/pts
  ln -s pts/ptmx dev/ptmx
  ln -s /proc/self/fd dev/fd
  hostname cp-0
  echo cp-0 > etc/hostname
  echo "127.0.0.1 localhost cp-0 cp-0.example.com" > etc/hosts
  pivot_root . mnt
  # systemd mounts credentials elsewhere, and counts on mounts to spread.
  exec env -i container=other PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot . sh -c 'umount --lazy /mnt; mount --make-rshared /; exec /sbin/init' </dev/null
}

# in_debian runs a command as root in the Debian.
in_debian() {
  nsenter --target "$init" --mount --pid --net --uts --ipc --cgroup --root --wdns=/root \
    env -i HOME=/root PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin "$@"
}
apt() { in_debian apt-get --quiet=2 --yes "$@" </dev/null >"$work/apt.log" 2>&1 || { cat "$work/apt.log" >&2; fail "apt-get $*"; }; }
of_unit() { in_debian systemctl show --property "$1" --value envoy-control-plane; }
has_fleet() { in_debian ecpctl "${login[@]}" get fleets | grep -q "$1"; }
login=()

one_node() {
  step "one node, without any configuration"
  apt install ./envoy-control-plane_1_amd64.deb
  [[ "$(of_unit ActiveState)" == inactive ]] || fail "the installation has started the node"
  grep -q "envoy-control-plane init" "$work/apt.log" || fail "the installation does not print the next command"
  in_debian systemctl start envoy-control-plane
  eventually in_debian envoy-control-plane health --path /ready
  in_debian ecpctl create fleet edge
  in_debian ecpctl cluster
  # Addresses that sockets listen on, as the kernel writes them: 127.0.0.1 only.
  local open
  open="$(in_debian cat /proc/net/tcp /proc/net/tcp6 | awk '$4 == "0A" && $2 !~ /^0100007F:/ {print $2}')"
  [[ -z "$open" ]] || fail "it listens beyond loopback: $open"
  [[ "$(in_debian stat --format '%a %U' /etc/envoy-control-plane/config.yaml)" == "600 root" ]] || fail "others can read its configuration"
  ! in_debian setpriv --reuid 65534 --regid 65534 --clear-groups ls "$data" >/dev/null 2>&1 || fail "others can read its data"
  in_debian test -e /usr/share/man/man1/ecpctl-apply.1.gz -a -e /usr/share/bash-completion/completions/ecpctl || fail "manuals or completions are missing"
}

# install_newer installs a copy of the package $1 that has a higher version.
install_newer() {
  local next="$work/next"
  dpkg-deb --raw-extract "$1" "$next"
  sed -i 's/^Version: .*/Version: 99.0.0/' "$next/DEBIAN/control"
  # goreleaser can write an empty line here, which dpkg installs but dpkg-deb refuses to pack.
  [[ ! -e "$next/DEBIAN/conffiles" ]] || sed -i '/^$/d' "$next/DEBIAN/conffiles"
  dpkg-deb --build --root-owner-group -Znone "$next" "$work/debian/root/newer.deb" >/dev/null
  rm -r "$next"
  apt install ./newer.deb
}

upgrade() {
  step "an upgrade"
  local before
  before="$(of_unit MainPID)"
  in_debian sh -c 'echo "log-level: debug" >> /etc/envoy-control-plane/config.yaml'
  install_newer "$package"
  [[ "$(of_unit MainPID)" == "$before" ]] || fail "the upgrade has restarted the node"
  in_debian grep -q debug /etc/envoy-control-plane/config.yaml || fail "the upgrade has replaced the configuration"
  in_debian systemctl restart envoy-control-plane
  eventually has_fleet edge
}

removal() {
  step "a removal"
  apt remove envoy-control-plane
  [[ "$(of_unit ActiveState)" != active ]] || fail "the node of a removed package goes on"
  apt purge envoy-control-plane
  grep -q "$data stays" "$work/apt.log" || fail "purge does not say where the data is"
  grep -q "$data-backups stays" "$work/apt.log" || fail "purge does not say where the backups are"
  has_backup "$backups" || fail "purge has deleted the backups"
  apt install ./envoy-control-plane_1_amd64.deb
  in_debian systemctl start envoy-control-plane
  eventually has_fleet edge
}

# printed prints block $2 of the commands below heading $1 of the guide.
printed() {
  awk -v heading="## $1" -v wanted="$2" '/^## / {here = $0 == heading} here && /^ *```/ {code = !code; n += code; next} here && code && n == wanted' "$guide"
}
# follow runs a block in the Debian, where root needs no sudo.
follow() {
  local text
  text="$(printed "$@" | sed 's/^ *sudo //')"
  [[ -n "$text" ]] || fail "the guide has no commands: $*"
  in_debian bash -euo pipefail -c "$text"
}

# on_workstation runs commands in the directory that has the CAs. Only cp-0 is reachable with ssh.
on_workstation() (
  cd "$work/admin"
  PATH="$work/binaries/usr/bin:$PATH"
  # shellcheck disable=SC2317 # the guide calls it
  ssh() { if [[ "$1" == cp-0.example.com && "$2" == sudo ]]; then in_debian "${@:3}"; else cat >/dev/null; fi; }
  eval "$1" >/dev/null
)

# first_of_three has the node that runs already become the first of three hosts. The others do not answer.
first_of_three() {
  step "the first of three hosts"
  mkdir "$work/admin"
  dpkg-deb --extract "$package" "$work/binaries"
  on_workstation "$(printed "Three hosts" 1; printed "Three hosts" 2; printed "Three hosts" 3)"
  follow "Three hosts" 4
  log_in
  eventually has_fleet edge
  local open
  open="$(in_debian find /etc/envoy-control-plane -type f -perm /077)"
  [[ -z "$open" ]] || fail "others can read $open"
}

enable_enrolment() {
  step "that node enables enrolment"
  ! in_debian ecpctl "${login[@]}" join-tokens create edge --fleet edge || fail "a node without a CA key has created a join token"
  on_workstation "$(printed "Enable enrolment" 1)"
  cp -r "$work/admin/agents" "$work/debian/root/"
  follow "Enable enrolment" 2 >/dev/null
  in_debian systemctl restart envoy-control-plane
  eventually in_debian ecpctl "${login[@]}" join-tokens create trial --fleet edge
}

remove_first_of_three() {
  apt purge envoy-control-plane
  in_debian rm -r "$data" /var/lib/envoy-control-plane /etc/envoy-control-plane /etc/systemd/system/envoy-control-plane.service.d
}

# log_in makes a token, and has ecpctl use the node's name and certificate.
log_in() {
  in_debian sh -c 'JWT_SECRET_FILE=/etc/envoy-control-plane/jwt-secret ecpctl token create --subject try --role admin > /root/token'
  login=(--server https://cp-0.example.com:8080 --ca /etc/envoy-control-plane/nodes.crt --token-file /root/token)
}

# by_hand has what people have who installed the binaries and the unit themselves.
by_hand() {
  step "a node that was installed by hand changes to the package"
  local at="$work/debian" etc="$work/debian/etc/envoy-control-plane" program
  mkdir "$etc"
  for program in envoy-control-plane ecpctl; do cp "$work/binaries/usr/bin/$program" "$at/usr/local/bin/"; done
  cp "$root/deploy/systemd/envoy-control-plane.service" "$at/etc/systemd/system/"
  cp "$work"/admin/{jwt-secret,secrets-key,gossip-key} "$work"/admin/pki/{nodes,proxies}.crt "$etc/"
  cp "$work/admin/cp-0.crt" "$etc/node.crt"
  cp "$work/admin/cp-0.key" "$etc/node.key"
  printf 'peer-tls: only\nxds-tls: only\n' > "$etc/node.yaml"
  printf 'NODE_ID=cp-0\nADVERTISE_ADDR=cp-0.example.com\n' > "$etc/node.env"
  chmod 600 "$etc/node.env"
  in_debian systemctl daemon-reload
  in_debian systemctl enable --now envoy-control-plane
  log_in
  eventually in_debian ecpctl "${login[@]}" create fleet mesh

  local before
  before="$(of_unit MainPID)"
  apt install ./envoy-control-plane_1_amd64.deb
  apt purge envoy-control-plane
  [[ "$(of_unit MainPID)" == "$before" ]] || fail "the package has stopped a node that is not its own"

  apt install ./envoy-control-plane_1_amd64.deb
  guide="$root/deploy/systemd/README.md" follow "Change to the package" 1
  eventually has_fleet mesh
  [[ "$(in_debian readlink "/proc/$(of_unit MainPID)/exe")" == /usr/bin/envoy-control-plane ]] || fail "the node still runs another binary"
  in_debian systemctl is-enabled envoy-control-plane
}

if [[ "${1-}" == first ]]; then first "$2"; fi
if [[ "${1-}" == online ]]; then online "$2" "$3"; fi
main "$@"
