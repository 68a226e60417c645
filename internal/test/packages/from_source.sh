# shellcheck shell=bash disable=SC2154 # try.sh sets the variables
# The steps of try.sh for "Install" in docs/deploy/one-machine.md, in a container of their own. They
# clone the last commit, and download packages as this machine does.

from_source_steps() {
  # shellcheck disable=SC2034 # printed reads it
  local guide="$root/docs/deploy/one-machine.md"
  unpack
  from_source_install
  from_source_matches "$package"
  from_source_matches "$agent_package"
  boot
  start_shop
  start_test_ca
  one_machine_site
  power_off
  rm -rf --one-file-system "$work/debian"
}

from_source_install() {
  step "from source: the guide's commands on a bare Debian"
  local at="$work/debian" commands
  commands="$(printed Install 1 | sed 's/^sudo //')"
  git init --quiet --bare --initial-branch main "$at/srv/origin"
  git -C "$at/srv/origin" fetch --quiet --update-shallow "$root" HEAD:refs/heads/main
  git config --file "$at/root/.gitconfig" url./srv/origin.insteadOf https://github.com/org/envoy-control-plane
  cp --remove-destination /etc/resolv.conf /etc/hosts "$at/etc/"
  cp /etc/ssl/certs/ca-certificates.crt "$at/srv/host.crt"
  unshare --mount --pid --fork "$self" online "$at" "$commands" </dev/null >"$work/install.log" 2>&1 ||
    { cat "$work/install.log" >&2; fail "the installation failed"; }
}

# online runs the commands $2 in the Debian in $1, with this machine's network and Go caches.
online() {
  mount --make-rprivate /
  mount -t proc proc "$1/proc"
  mount --rbind /dev "$1/dev"
  mkdir -p "$1/root/go/pkg/mod" "$1/root/.cache/go-build"
  mount --bind "$(go env GOMODCACHE)" "$1/root/go/pkg/mod"
  mount --bind "$(go env GOCACHE)" "$1/root/.cache/go-build"
  exec env -i HOME=/root PATH=/usr/sbin:/usr/bin:/sbin:/bin GOPROXY="$(go env GOPROXY)" \
    SSL_CERT_FILE=/srv/host.crt PIP_CERT=/srv/host.crt chroot "$1" bash -euo pipefail -c "cd; $2"
}

# describe_package prints the control fields and scripts of a .deb, and the mode, owner and name of its files.
# It omits the version, in which goreleaser has no commit time if the checkout has no remote.
# It also omits the variant amd64v1, which only goreleaser names, and which means any amd64 machine.
describe_package() {
  dpkg-deb --ctrl-tarfile "$1" | tar --extract --to-stdout --exclude md5sums |
    grep -Ev '^(Installed-Size:|Version:|Architecture-Variant: amd64v1$|$)' | sort
  dpkg-deb --contents "$1" | awk '{print $6, $1, $2}' | sort
}

# from_source_matches compares goreleaser's package $1 with that of "make host-packages".
from_source_matches() {
  local name
  name="$(dpkg-deb --field "$1" Package)"
  diff <(describe_package "$1") <(describe_package "$work/debian/root/envoy-control-plane/dist/host/$name"_*.deb) ||
    fail "make packages and make host-packages differ in $name; are all changes committed?"
}
