# shellcheck shell=bash disable=SC2154 # try.sh sets the variables
# The steps of try.sh for docs/deploy/one-machine.md, in a container of their own.

one_machine_steps() {
  # shellcheck disable=SC2034 # printed reads it
  local guide="$root/docs/deploy/one-machine.md"
  unpack
  boot
  one_machine_install
  one_machine_site
  one_machine_console
  one_machine_reboot
  one_machine_replace
  one_machine_open
  one_machine_health_url
  one_machine_removal
  power_off
  rm -rf --one-file-system "$work/debian"
}

# net_curl runs curl in the container's network.
net_curl() { nsenter --target "$init" --net curl --silent --show-error --noproxy '*' --max-time 10 "$@"; }
as_nobody() { in_debian setpriv --reuid 65534 --regid 65534 --clear-groups env HOME=/nonexistent "$@"; }
shop_is_served() {
  net_curl --fail --cacert "$work/issued-root.pem" --resolve shop.example.com:443:127.0.0.1 https://shop.example.com |
    grep -q "the shop"
}

# enable_unit starts a command as a service, now and after a reboot.
enable_unit() {
  printf '[Service]\nEnvironment=PEBBLE_VA_NOSLEEP=1\nExecStart=%s\n[Install]\nWantedBy=multi-user.target\n' "$2" \
    > "$work/debian/etc/systemd/system/$1.service"
  in_debian systemctl --quiet enable --now "$1"
}

# start_test_ca runs Pebble in place of Let's Encrypt, as the first directory that the node allows.
start_test_ca() {
  local name=localhost pebble
  pebble="$(make --no-print-directory --silent -C "$root" pebble)"
  cp "$pebble" "$pebble-challtestsrv" "$work/debian/usr/local/bin/"
  in_debian openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 1 -subj "/CN=$name" \
    -addext "subjectAltName=DNS:$name" -keyout /root/pebble.key -out /usr/local/share/ca-certificates/pebble.crt 2>/dev/null
  in_debian update-ca-certificates >/dev/null 2>&1
  cat > "$work/debian/root/pebble.json" <<END
{"pebble": {"listenAddress": "127.0.0.1:14000", "managementListenAddress": "127.0.0.1:15000", "httpPort": 80,
  "certificate": "/usr/local/share/ca-certificates/pebble.crt", "privateKey": "/root/pebble.key"}}
END
  echo "ACME_DIRECTORIES=https://$name:14000/dir" > "$work/debian/etc/envoy-control-plane/node.env"
  chmod 600 "$work/debian/etc/envoy-control-plane/node.env"
  enable_unit pebble-dns '/usr/local/bin/pebble-challtestsrv -dnsserver 127.0.0.1:8053 -management 127.0.0.1:8055 \
    -defaultIPv6 "" -http01 "" -https01 "" -tlsalpn01 "" -doh ""'
  enable_unit pebble '/usr/local/bin/pebble -config /root/pebble.json -dnsserver 127.0.0.1:8053'
  eventually net_curl --fail --cacert "$work/debian/usr/local/share/ca-certificates/pebble.crt" \
    --resolve "$name:15000:127.0.0.1" --output "$work/issued-root.pem" "https://$name:15000/roots/0"
}

# start_shop runs the guide's application, which is a second Envoy with a fixed response.
start_shop() {
  cat > "$work/debian/root/shop.yaml" <<END
static_resources:
  listeners:
    - address: {socket_address: {address: 127.0.0.1, port_value: 3000}}
      filter_chains:
        - filters:
            - name: http
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: shop
                http_filters:
                  - name: router
                    typed_config: {"@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router}
                route_config:
                  virtual_hosts:
                    - name: shop
                      domains: ["*"]
                      routes: [{match: {prefix: /}, direct_response: {status: 200, body: {inline_string: the shop}}}]
END
  enable_unit shop '/usr/bin/envoy -c /root/shop.yaml --concurrency 1 --disable-hot-restart'
  eventually net_curl --fail http://127.0.0.1:3000
}

one_machine_install() {
  step "one machine: the packages, an application and a test CA"
  cp "$agent_package" "$work/debian/root/ecp-agent_1_amd64.deb"
  apt install ./envoy-control-plane_1_amd64.deb ./ecp-agent_1_amd64.deb
  ! in_debian envoy-control-plane init --advertise localhost --proxy 2>"$work/init.log" || fail "init ran without an Envoy"
  in_debian test ! -e /etc/envoy-control-plane/nodes.crt || fail "the failed init has created a cluster"
  install_envoy
  start_shop
  start_test_ca
}

one_machine_site() {
  step "one machine: the first two commands"
  local commands open pids
  commands="$(printed "Serve a site" 1 | sed 's/^sudo //' | grep -v '^ecpctl console')"
  in_debian bash -euc "$commands" >/dev/null
  eventually shop_is_served
  # Only Envoy's ports 80 and 443 may be open beyond loopback.
  open="$(in_debian cat /proc/net/{tcp,tcp6,udp,udp6} |
    awk '$4 ~ /^(0A|07)$/ && $2 !~ /^0100007F:|^0{24}01000000:|:0050$|:01BB$/ {print $2}')"
  [[ -z "$open" ]] || fail "it listens beyond loopback: $open"

  pids="$(of_unit MainPID) $(agent_pid) $(envoy_pid)"
  in_debian bash -euc "$commands" >/dev/null 2>&1
  [[ "$(of_unit MainPID) $(agent_pid) $(envoy_pid)" == "$pids" ]] || fail "repeating the commands has restarted something"

  ! as_nobody ecpctl sites 2>"$work/nobody.log" || fail "another user has root's access"
  grep -q sudo "$work/nobody.log" || fail "another user is not told to use sudo: $(cat "$work/nobody.log")"
}

one_machine_console() {
  step "one machine: the console"
  local url
  in_debian systemd-run --quiet --unit console --property StandardOutput=file:/root/console.log ecpctl console
  eventually grep -q "ssh " "$work/debian/root/console.log"
  url="$(grep -o -m1 'http://[^/ ]*' "$work/debian/root/console.log")"
  ! net_curl --fail "$url/api/v1/whoami" >/dev/null 2>&1 || fail "the console admits a client without its URL"
  in_debian systemctl stop console
}

one_machine_reboot() {
  step "one machine: a reboot"
  in_debian systemctl poweroff || true # It can kill the command.
  wait
  power_off
  boot
  eventually shop_is_served
  eventually in_debian ecpctl expose shop.example.com --header 'X-Rebooted: yes' --wait
}

one_machine_replace() {
  step "one machine: a backup replaces the machine"
  in_debian ecpctl backup monday.snapshot >/dev/null
  in_debian cp -a /etc/envoy-control-plane saved
  one_machine_removal
  apt install ./envoy-control-plane_1_amd64.deb ./ecp-agent_1_amd64.deb
  in_debian cp -a saved/. /etc/envoy-control-plane
  in_debian envoy-control-plane init --advertise localhost --proxy --restore monday.snapshot >/dev/null
  eventually shop_is_served
}

one_machine_open() {
  step "one machine: the node opens its ports, and no request fails"
  local load
  while [[ ! -e "$work/opened" ]]; do shop_is_served || exit 1; sleep 0.05; done &
  load=$!
  follow "Grow to three nodes" 1 >/dev/null
  in_debian envoy-control-plane invite cp-1 >/dev/null
  eventually in_debian ecpctl expose shop.example.com --without header --wait
  touch "$work/opened"
  wait "$load" || fail "a request failed while the node restarted"
}

# one_machine_health_url runs the first machine's part of sharing an address.
one_machine_health_url() {
  step "one machine: the proxy gets a health URL"
  in_debian ecp-agent join "$(in_debian ecpctl join-tokens create pair --fleet edge)" --health-address 127.0.0.1:8081
  eventually in_debian ecp-agent restart --bake 0
  eventually health_is 200
  shop_is_served || fail "the site is no longer served"
}

one_machine_removal() {
  step "one machine: removing everything"
  local left
  in_debian sh -c 'echo "APT::Get::Assume-Yes \"true\";" > /etc/apt/apt.conf.d/yes'
  follow "Remove everything" 1 >"$work/removal.log" 2>&1 || { cat "$work/removal.log" >&2; fail "the removal failed"; }
  ! shop_is_served 2>/dev/null || fail "the site is still served"
  left="$(in_debian find /etc /var/lib /usr -name '*ecp-*' -o -name 'ecpctl*' -o -name '*envoy-control-plane*')"
  [[ -z "$left" ]] || fail "these files remain: $left"
}
