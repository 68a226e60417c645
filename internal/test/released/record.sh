#!/usr/bin/env bash
# Records what a node of a version stores, for the tests of this folder.
#
#   record.sh COMMIT
#
# It builds the commit, fills a cluster of one node by the version's own commands and
# REST API, and writes data/LEVEL-COMMIT:
#
#   data.tar.gz       the data folder of the stopped node
#   state.snapshot.gz a backup
#   archive.sql.gz    a dump of the archive
#   answers.json.gz   what the REST API answered then, by path
#   test-secrets.key  the key file of the node
#   test-token        the token of an administrator, from level 6 on
#
# It needs pg_dump, jq, curl, openssl and python3, and fetches the rest.
set -euo pipefail
here=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
# shellcheck source-path=SCRIPTDIR source=../../../deploy/scripts/common.sh
. "$here/../../../deploy/scripts/common.sh"

case ${1:-} in
-h | --help) usage && exit 0 ;;
'' | -*) misuse "a commit is needed" ;;
esac
need pg_dump jq curl openssl python3
if [ -z "${PORTS:-}" ]; then
  cd "$here/../../.."
  commit=$(git rev-parse --verify --short=7 "$1^{commit}")
  make --no-print-directory -s envoy >/dev/null
  exec go run ./internal/test/released/stage "$commit" "$here/record.sh" "$commit"
fi

# From here on DATABASE_URL, ENVOY and PORTS are set, and the commands on the PATH are those of the commit.
commit=$1
read -r http metrics xds raft gossip first second third inventory <<<"$PORTS"
unset "${!ECP_@}"
export ECP_SERVER="http://127.0.0.1:$http"
work=$(mktemp -d)
export XDG_CONFIG_HOME=$work/config # away from the user's contexts
node='' listed=() envoys=()
# shellcheck disable=SC2329 # the trap calls it
finish() {
  [ $? = 0 ] || tail -n 5 "$work/node.log" >&2
  [ ! -d "$work/agent" ] || ecp-agent stop --dir "$work/agent" --drain-time 0 >/dev/null || true
  [ -z "$node" ] || kill "$node" "${listed[@]}" "${envoys[@]}" || true
  wait
  rm -rf "$work"
}
trap finish EXIT

JWT_SECRET="test-$(openssl rand -hex 32)"
secrets_key=$(openssl rand -base64 32)
export JWT_SECRET
(umask 077 && printf '%s\n' "$secrets_key" >"$work/secrets.key")

enrolment=() # the node's flags for agents
ready() { curl --silent --fail --output "$work/ready" "$ECP_SERVER/ready"; }
start() {
  ECP_REGION=eu ACME_DIRECTORIES=https://127.0.0.1:1/dir SOURCE_NETWORKS=127.0.0.0/8 STATE_BUDGET=200 envoy-control-plane serve --node-id node-0 --data-dir "$work/data" --bind 127.0.0.1 --http-port "$http" \
    --metrics-port "$metrics" --xds-port "$xds" --raft-port "$raft" --gossip-port "$gossip" \
    --secrets-key-file "$work/secrets.key" --proxy-grace 1s --proxy-metrics-interval 10s "${enrolment[@]}" >>"$work/node.log" 2>&1 &
  node=$!
  within 60 "the node is ready" ready
}
stop() {
  kill "$node"
  wait "$node"
  node=''
}

# as SUBJECT [ROLE]: who makes the next changes.
as() {
  ECP_TOKEN=$(ecpctl token create --subject "$1" --role "${2:-admin}" --all-tenants)
  export ECP_TOKEN
}
# api METHOD PATH [JSON]
api() {
  curl --silent --show-error --fail-with-body --request "$1" --header "Authorization: Bearer $ECP_TOKEN" \
    ${3:+--header 'Content-Type: application/json' --data "$3"} "$ECP_SERVER$2"
}
# envoy ID FLEET [OPTION...]: connects a proxy.
envoy() {
  mkdir -p "$work/$1"
  ecpctl bootstrap "$1" --fleet "$2" "${@:3}" >"$work/$1/bootstrap.yaml"
  "$ENVOY" --config-path "$work/$1/bootstrap.yaml" --disable-hot-restart --concurrency 1 --drain-time-s 1 >"$work/$1/log" 2>&1 &
  envoys+=($!)
}
# sample LISTENER_PORT [SED_SCRIPT]: the quickstart, changed. Its upstream is the node itself.
sample() {
  sed -s -e '1i---' -e "s/port_value: 10000/port_value: $1/" -e "s/port_value: 10080/port_value: $http/" -e "${2:-}" \
    "$here"/../../../deploy/examples/quickstart/*.yaml
}
# site PATH: Gateway API documents that use a managed certificate, endpoints and a raw cluster.
site() {
  cat <<END
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: ecp
  listeners:
    - {name: http, port: 80, protocol: HTTP}
    - {name: https, port: 443, protocol: HTTPS, hostname: site.example.com, tls: {certificateRefs: [{name: site}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: site}
spec:
  parentRefs: [{name: web}]
  hostnames: [site.example.com]
  rules:
    - backendRefs: [{name: api, port: 80}]
    - matches: [{path: {value: "$1"}}]
      backendRefs: [{group: ecp.internal, kind: Cluster, name: raw}]
---
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: raw
load_assignment: {cluster_name: raw}
END
}
apply() { ecpctl apply -f - --fleet "$@"; }

start
level=$(ecpctl cluster --token "$(ecpctl token create --subject setup --role admin)" -o json | field .feature_level)
say "recording $commit, level $level"

as alice
ecpctl create tenant acme --label plan=gold --label region=eu
ecpctl create tenant passing
ecpctl create fleet edge --label team=web --label stage=production --revision-history-limit 20
ecpctl --tenant acme create fleet mesh --label team=payments

openssl req -x509 -newkey rsa:2048 -nodes -days 36500 -subj /CN=test.example.com -addext subjectAltName=DNS:test.example.com \
  -keyout "$work/tls.key" -out "$work/tls.crt" 2>"$work/openssl.log"
ecpctl secrets put edge-tls --cert "$work/tls.crt" --key "$work/tls.key"
ecpctl --tenant acme secrets put -f - <<END
"@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.Secret
name: password
generic_secret: {secret: {inline_string: of-a-test}}
END
ecpctl secrets put old-tls --cert "$work/tls.crt" --key "$work/tls.key"
ecpctl secrets delete old-tls

# Revisions, first without proxies, then with.
sample "$first" | apply edge -m quickstart
apply edge -m "a cluster that needs a secret" <<END
"@type": type.googleapis.com/envoy.config.cluster.v3.Cluster
name: secure
load_assignment: {cluster_name: secure}
transport_socket:
  name: envoy.transport_sockets.tls
  typed_config:
    "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
    common_tls_context:
      tls_certificate_sds_secret_configs: [{name: edge-tls, sds_config: {ads: {}, resource_api_version: V3}}]
END
sample "$first" | apply canary -m "a fleet that apply makes"
sample "$second" | ecpctl --tenant acme apply -f - --fleet mesh -m "first of acme"
sample "$first" | apply deleted -m "only the archive keeps it"
ecpctl delete fleet deleted
ecpctl delete tenant passing
ecpctl endpoints put api 10.0.0.1:8080 10.0.0.2:8080
ecpctl endpoints put api 10.0.0.3:8080
ecpctl --tenant acme endpoints put ledger 10.1.0.1:9000
ecpctl endpoints put unused 10.0.0.9:80
ecpctl endpoints delete unused

# A new history begins, and the data folder gets a snapshot, which other entries follow.
stop
envoy-control-plane recover --data-dir "$work/data" --voters "node-0=127.0.0.1:$raft" --yes
if [ "$level" -ge 13 ]; then
  envoy-control-plane ca init --dir "$work/pki"
  envoy-control-plane ca issue --dir "$work/pki" --node node-0 --out "$work/node-0"
  enrolment=(--pki-dir "$work/pki" --xds-tls accept --peer-cert "$work/node-0.crt" --peer-key "$work/node-0.key")
fi
start

# Proxies take some revisions and reject one, which at level 7 takes their fleet back.
if [ "$level" -ge 7 ]; then
  api PUT /api/v1/tenants/default/fleets/edge '{"labels": {"team": "web", "stage": "production"}, "settings":
    {"revision_history_limit": 20, "strategy": {"steps": [{"proxies": 1}, {"percent": 100}], "bake": "1s"}}}'
  api PUT /api/v1/tenants/default/fleets/staging '{"settings": {"strategy": {"steps": [{"proxies": 1, "approval": true}, {"percent": 100}], "bake": "1s"}}}'
  api PUT /api/v1/tenants/acme/fleets/mesh '{"labels": {"team": "payments"}, "settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1s"}}}'
fi
sample "$third" | apply staging -m "first of staging"
envoy edge-0 edge --zone eu-1a --label canary=true --metrics-interval 1s
envoy edge-1 edge --zone eu-1b --region eu --metrics-interval 1s
envoy staging-0 staging
envoy mesh-0 mesh --tenant acme --sotw
connected() { [ "$(ecpctl --tenant "$1" proxies -o json | jq '[.items[] | select(.status == "connected")] | length')" = "$2" ]; }
within 60 "the proxies of default are connected" connected default 3
within 60 "the proxy of acme is connected" connected acme 1
as bob operator
for release in 2 3 4 5; do
  sample "$first" "s/timeout: 15s/timeout: ${release}s/" | apply edge -m "release $release" --wait=1m
done
sample "$second" 's/timeout: 15s/timeout: 5s/' | ecpctl --tenant acme apply -f - --fleet mesh -m "shorter" --wait=1m
status=0
sample "$first" 's/http.router.v3.Router/http.cors.v3.Cors/; s/http.router$/http.cors/' | apply edge -m "not for Envoy" --wait=1m || status=$?
[ $status = 4 ] || die "no proxy has rejected what Envoy cannot take"
if [ "$level" -lt 7 ]; then
  ecpctl rollback --fleet edge --to 3 -m "back to release 3" --wait=1m
else
  ecpctl rollback --fleet edge --to 3 -m "back to release 3" --wait=healthy
  ecpctl --tenant acme rollback --fleet mesh --to 1 -m "longer again" --wait=healthy
  status=0
  sample "$third" 's/timeout: 15s/timeout: 5s/' | apply staging -m "waits for approval" --wait=1m || status=$?
  [ $status = 3 ] || die "the rollout of staging has not paused"
fi

# Who may do what, and who was refused.
as alice
token=''
if [ "$level" -ge 6 ]; then
  ecpctl bindings put web-team --group web --role operator --tenant default --fleet edge
  ecpctl bindings put ann --subject ann@example.com --role viewer --tenant acme
  ecpctl bindings put on-call --group on-call --role admin
  ecpctl bindings put former --subject eve@example.com --role admin
  ecpctl bindings delete former
  [ "$level" -lt 15 ] || ecpctl bindings put by-email --email kim@example.com --role viewer --tenant acme
  ecpctl certificates revoke "$work/tls.crt" -m "a test of revocations"
  ecpctl secrets put edge-only --cert "$work/tls.crt" --key "$work/tls.key" --fleets edge,staging
  api PUT /api/v1/tokens/ci '{"role": "operator", "tenant": "default", "fleet": "edge"}' >/dev/null
  api PUT /api/v1/tokens/revoked '{"role": "viewer"}' >/dev/null
  api DELETE /api/v1/tokens/revoked
  token=$(api PUT /api/v1/tokens/tests '{"role": "admin"}' | field .token)
fi
if [ "$level" -ge 8 ]; then
  ecpctl token revoke sha256:5d41402abc4b2a76 -m "a test of revocations"
fi
if [ "$level" -ge 9 ]; then
  ecpctl issuers put test --email ops@example.com --accept-terms
  ecpctl certificates put site --names site.example.com,www.example.com
fi
if [ "$level" -ge 10 ]; then
  mkdir "$work/inventory"
  echo '[{"targets": ["10.2.0.1:80", "10.2.0.2:80"], "labels": {"job": "found"}}]' >"$work/inventory/targets"
  python3 -m http.server --bind 127.0.0.1 --directory "$work/inventory" "$inventory" >"$work/inventory.log" 2>&1 &
  listed=($!)
  echo a-token-of-a-test >"$work/token"
  ecpctl secrets put inventory --credential-file "$work/token" --for "http://127.0.0.1:$inventory/targets"
  ecpctl sources apply -f - <<END
name: inventory
http: {url: "http://127.0.0.1:$inventory/targets", secret: inventory}
every: 1s
region: eu
services: {found: {weight: 2}, missing: {priority: 1}}
END
  found() { ecpctl endpoints get found >"$work/found"; }
  within 60 "the source has found endpoints" found
  ecpctl endpoints put found 10.2.0.9:80 --add
  kill "${listed[@]}" # so that no answer tells when it has answered last
  wait "${listed[@]}" || true
  listed=()
fi
if [ "$level" -ge 11 ]; then
  ecpctl secrets put scoped --credential-file "$work/token" --credential-scheme Token --for http://127.0.0.1:1
  ecpctl sources apply -f - <<END
name: scoped
consul: {address: "http://127.0.0.1:1", secret: scoped, datacenter: eu, namespace: shop}
services: {scoped: {}}
END
  failing() { ecpctl sources scoped -o json | jq -e '.status.state == "failing"' >"$work/failing"; }
  within 60 "the source has failed" failing
fi
if [ "$level" -ge 12 ]; then
  placeholder() { api GET /api/v1/tenants/default/secrets/site >"$work/placeholder"; }
  within 60 "the certificate has its placeholder" placeholder
  site /old | apply sites -m "documents and a raw cluster"
  site /new | apply sites -m "another path"
  echo '{apiVersion: v1, kind: Namespace, metadata: {name: shop, labels: {team: web}}}' | apply sites -m "only a document"
  ecpctl delete document --fleet sites Namespace/shop
  ecpctl rollback --fleet sites --to 3 -m "the document again"
  site /gone | apply deleted-sites -m "only the archive keeps these documents"
  ecpctl delete fleet deleted-sites
fi
if [ "$level" -ge 13 ]; then
  # enrol ID TOKEN_NAME OPTION...: joins a machine with a new token.
  enrol() {
    ecpctl join-tokens create "$2" --ttl 87600h "${@:3}" | ecp-agent join - --id "$1" --dir "$(mktemp -d -p "$work")" --envoy "$ENVOY"
  }
  enrol agent-0 used --fleet edge
  enrol agent-0 replaces --fleet edge --proxy agent-0
  enrol agent-1 active --fleet machines --uses 5 --ephemeral --xds "127.0.0.1:$xds"
  enrol agent-2 revoked --fleet machines
  ecpctl join-tokens revoke revoked
  ecpctl agents remove agent-2 -m "a test of removals"
fi
if [ "$level" -ge 14 ]; then
  # A rollout loses its canary, continues with another, and is aborted.
  api PUT /api/v1/tenants/default/fleets/fragile '{"settings": {"strategy": {"steps": [{"proxies": 1}, {"percent": 100}], "timeout": "2s", "bake": "1h"}}}'
  sample "$third" | apply fragile -m "first of fragile"
  envoy fragile-1 fragile
  envoy fragile-2 fragile
  envoy fragile-0 fragile --label canary=true
  within 60 "the proxies of fragile are connected" connected default 6
  sample "$third" | apply fragile --wait=healthy
  kill -STOP "${envoys[-1]}"
  sample "$third" 's/timeout: 15s/timeout: 5s/' | apply fragile -m "loses its canary" --wait=0s
  kill -KILL "${envoys[-1]}"
  unset 'envoys[-1]'
  spread() { ecpctl rollout status --fleet fragile -o json | jq -e '.spread and .lost == ["fragile-0"]' >"$work/spread"; }
  within 60 "the change has reached the other proxies" spread
  ecpctl rollout abort --fleet fragile
  # Policies with a password, and with a sign-in, for which the node adds a secret.
  ecpctl create fleet policies
  ecpctl expose wiki.example.com 10.3.0.1:80 --fleet policies --no-tls --basic-auth-user ann --allow 192.0.2.0/24 --rate-limit 10/s >"$work/password"
  ecpctl secrets put sso --from-file client-secret="$work/token" --from-file client-id=<(echo site)
  { site /sso && cat; } <<END | apply sign-in -m "a sign-in"
---
apiVersion: gateway.envoyproxy.io/v1alpha1
kind: SecurityPolicy
metadata: {name: site}
spec:
  targetRefs: [{group: gateway.networking.k8s.io, kind: Gateway, name: web, sectionName: https}]
  oidc:
    provider: {issuer: "https://id.example.com", authorizationEndpoint: "https://id.example.com/a", tokenEndpoint: "https://id.example.com/t"}
    clientIDRef: {name: sso}
    clientSecret: {name: sso}
END
fi
if [ "$level" -ge 15 ]; then
  # The upgrade is to the running version, because overlapping two Envoys needs a kernel setting.
  sample "$third" | apply upgraded -m "for an agent"
  ecpctl join-tokens create upgraded --fleet upgraded | ecp-agent join - --id agent-3 --zone a --dir "$work/agent" --envoy "$ENVOY"
  ecp-agent run --dir "$work/agent" >"$work/agent.log" 2>&1 &
  serving() { ecpctl agents list -o json | jq -e 'any(.items[]; .health == "serving")' >"$work/serving"; }
  within 60 "the machine serves" serving
  ecpctl upgrades start --fleet upgraded --to "$(ecpctl agents get agent-3 -o json | field .envoy_version)" --wait
  ecpctl agents drain agent-3 -m "a test of drains" --force
  ecp-agent stop --dir "$work/agent" --drain-time 0
  # Only the new key is recorded, so the secrets are readable only if they were resealed.
  old_key=$secrets_key secrets_key=$(openssl rand -base64 32)
  printf '%s\n' "$secrets_key" "$old_key" >"$work/secrets.key"
fi
if [ "$level" -ge 16 ]; then
  ecpctl expose app.example.com 10.3.0.2:80 --fleet policies --no-tls --auth-url http://10.3.0.3:4180/oauth2/auth --auth-signin /oauth2/start
fi
if [ "$level" -ge 17 ]; then # Every rollout above has the result of a site check.
  ecpctl create fleet policies --site-check report
fi
if [ "$level" -ge 18 ]; then
  ecpctl expose app.example.com --fleet policies --path /api=10.3.0.4:80 --public /webhooks --max-body 10GB --sticky-target
fi
if [ "$level" -ge 19 ]; then # The route configuration is large enough for chunks, which the second revision shares.
  for hosts in 10 11; do
    apply chunked -m "$hosts hostnames" <<END
{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {name: web}, spec: {gatewayClassName: ecp, listeners: [{name: http, port: 80, protocol: HTTP}]}}
---
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: large}
spec:
  parentRefs: [{name: web}]
  hostnames: [$(seq -f 'h%g.example.com' -s , "$hosts")]
  rules: [{matches: [{headers: [{name: padding, value: "$(printf %04000d 0)"}]}], backendRefs: [{name: api, port: 80}]}]
END
  done
fi
if [ "$level" -ge 20 ]; then # The certificate's names are an input, because the Ingress lists no hosts for it.
  apply ingresses -m "an Ingress" <<END
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web, annotations: {ecp.internal/ingress-classes: nginx}}
spec:
  gatewayClassName: ecp
  allowedListeners: {namespaces: {from: Same}}
  listeners: [{name: http, port: 80, protocol: HTTP}, {name: https, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: site}]}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: shop
  annotations: {nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.0/24, nginx.ingress.kubernetes.io/limit-rps: "10"}
spec:
  ingressClassName: nginx
  tls: [{secretName: edge-tls}]
  rules: [{host: test.example.com, http: {paths: [{path: /, pathType: Prefix, backend: {service: {name: api, port: {number: 80}}}}]}}]
END
fi
if [ "$level" -ge 22 ]; then # The deletion leaves a stopped renewal in the secret, and the revert keeps later revisions.
  ecpctl create fleet reverted --probe refuse
  ecpctl expose kept.example.com 10.3.0.5:80 --fleet reverted --no-tls
  ecpctl expose kept.example.com --fleet reverted --compress
  ecpctl expose gone.example.com 10.3.0.6:80 --fleet reverted --issuer test
  ordered() { api GET /api/v1/tenants/default/secrets/gone.example.com >"$work/ordered"; }
  within 60 "the certificate has its placeholder" ordered
  ecpctl expose gone.example.com --fleet reverted --delete
  released() { ! api GET /api/v1/tenants/default/certificates/gone.example.com >"$work/released" 2>&1; }
  within 60 "the renewal has stopped" released
  ecpctl revert 2 --fleet reverted
fi
if [ "$level" -ge 23 ]; then
  cat >"$work/sites.yaml" <<'END'
trusted-proxies: 10.9.0.0/16
sites:
  shop.example.com:
    targets: 10.3.0.7:80
    issuer: test
    alias: www.shop.example.com
    split: 10%=10.3.0.8:80
    path: /api=10.3.0.9:80
    strip: /api
    header: ["X-Frame-Options: DENY", "/assets Cache-Control: max-age=60"]
    request-header: "/api X-Team: shop"
    respond: [/metrics=404, /docs=301 /docs/]
    idle-timeout: 1h
    upgrade: spdy/3.1
  ":8000": {respond: /=200 ok}
END
  ecpctl sites apply -f "$work/sites.yaml" --fleet site-file
  echo 'Back soon' >"$work/maintenance.html"
  ecpctl expose shop.example.com --fleet site-file --maintenance "$work/maintenance.html"
fi
if [ "$level" -ge 24 ]; then # No certificate uses Cloudflare, so the node never contacts it.
  echo 0123456789abcdefghijklmnopqrstuvwxyz-tst >"$work/cloudflare"
  ecpctl issuers put cloudflare --accept-terms --dns-cloudflare-token-file "$work/cloudflare" --dns-zone example.com
  ecpctl issuers put home --local home.arpa,lab
  ecpctl certificates put nas --names nas.home.arpa --wait
fi
if [ "$level" -ge 25 ]; then # The canary and the snippet need settings of this level, and the path needs the feature.
  apply ingresses -m "a canary and a snippet" <<'END'
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: app
  annotations: {nginx.ingress.kubernetes.io/server-snippet: "rewrite ^/old$ /app/new?from=old last;"}
spec:
  ingressClassName: nginx
  rules: [{host: app.example.com, http: {paths: [{path: /app, pathType: ImplementationSpecific, backend: {service: {name: api, port: {number: 80}}}}]}}]
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: app-canary
  annotations: {nginx.ingress.kubernetes.io/canary: "true", nginx.ingress.kubernetes.io/canary-weight: "10"}
spec:
  ingressClassName: nginx
  rules: [{host: app.example.com, http: {paths: [{path: /app, pathType: ImplementationSpecific, backend: {service: {name: found, port: {number: 80}}}}]}}]
END
fi
if [ "$level" -ge 26 ]; then # One of these listeners has a discovered manager.
  {
    echo 'apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: ecp
  listeners:'
    for n in {1..33}; do
      echo "  - {name: s$n, hostname: s$n.example.com, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: edge-tls}]}}"
    done
  } | apply many-sites -m "33 HTTPS listeners"
fi
if [ "$level" -ge 32 ]; then
  ecpctl create fleet reverted --changes independent
fi
if [ "$level" -ge 34 ]; then # A new proxy replaces one that has run for at least 30 seconds.
  envoy old-pod pods
  within 60 "the old pod is connected" connected default 6
  sleep 30
  kill "${envoys[-1]}"
  unset 'envoys[-1]'
  envoy new-pod pods
  retired() { ecpctl history --kind proxies_retired -o json | grep -q old-pod; }
  within 60 "the old pod is retired" retired
fi
if [ "$level" -ge 35 ]; then # This rollout awaits approval.
  ecpctl rollout pause --keep --fleet staging
fi
if [ "$level" -ge 36 ]; then # A proxy keeps restarting, and is held until the change is aborted.
  api PUT /api/v1/tenants/default/fleets/looping '{"settings": {"strategy": {"steps": [{"percent": 100}], "bake": "1h"}}}'
  sample "$third" | apply looping -m "first of looping"
  envoy steady looping
  envoy sick looping
  within 60 "the proxies of looping are connected" connected default 8
  sample "$third" | apply looping --wait=healthy
  sample "$third" 's/timeout: 15s/timeout: 5s/' | apply looping -m "is accused" --wait=1m
  sick() { ecpctl proxies get sick -o json | jq -e "$1" >"$work/sick.json"; }
  for restarts in $(seq $((level < 40 ? 2 : 3))); do # Without mTLS, level 40 needs three restarts.
    within 60 "the proxy has the change" sick '.revision == 2'
    kill -KILL "${envoys[-1]}"
    unset 'envoys[-1]'
    envoy sick looping
    within 60 "the restart is recorded" sick ".restarts | length == $restarts"
  done
  within 60 "the proxy is held" sick '.restart_role.name == "held"'
  ecpctl rollout abort --fleet looping
  within 60 "the proxy has no role" sick '.restart_role == null'
fi
if [ "$level" -ge 37 ]; then # A tenant's token is revoked, and one of its bindings narrowed.
  api PUT /api/v1/tokens/leaked '{"role": "admin", "tenant": "acme"}' >/dev/null
  ecpctl token revoke token:leaked
  ecpctl bindings put narrowed --group support --role operator --tenant acme
  ecpctl bindings put narrowed --group support --role viewer --tenant acme
fi
if [ "$level" -ge 39 ]; then
  ecpctl endpoints put near 10.3.0.1:80
  ecpctl expose near.example.com near --no-tls --prefer zone --fleet near
fi
if [ "$level" -ge 41 ]; then # A fleet's operator refers to a secret.
  ecpctl create fleet delegated
  ecpctl secrets put delegated --cert "$work/tls.crt" --key "$work/tls.key" --fleets delegated
  ECP_TOKEN=$(ecpctl token create --subject dora --role operator --tenant default --fleet delegated) \
    ecpctl expose test.example.com 10.3.0.2:80 --secret delegated --fleet delegated
fi
as carol viewer
if ecpctl create tenant refused; then die "a viewer may create tenants"; fi
as alice

# Some requests, so that the proxies have something to measure.
measure='name=cluster.upstream_rq_total'
measured() {
  curl --silent --output "$work/routed" "http://127.0.0.1:$first/"
  api GET "/api/v1/tenants/default/reports/metrics?$measure" | jq -e '.items | length > 0' >"$work/measured"
}
within 60 "the metrics of proxies are stored" measured

# What is asked now comes from the disk, and nothing moves any more.
kill "${envoys[@]}"
wait "${envoys[@]}" || true
envoys=()
within 60 "the proxies of default are gone" connected default 0
within 60 "the proxy of acme is gone" connected acme 0
ecpctl delete proxy edge-1
if [ "$level" -ge 15 ]; then
  stop
  start
  resealed() { api GET /api/v1/cluster/keys | jq -e 'all(.keys[]; .needed_by == [])' >"$work/resealed"; }
  within 60 "the secrets are resealed" resealed
fi
ecpctl cluster read-only on -m "a test of read-only"
stop
start
archived() { api GET /api/v1/cluster | jq -e '.archive | .state == "ok" and .last_seq == .archived_seq' >"$work/archived"; }
within 60 "the archive has everything" archived
ecpctl backup "$work/state.snapshot" --verify
if [ "$level" -ge 37 ]; then # The node stores its audit entries in the background.
  audited() { api GET /api/v1/cluster/audit | jq -e 'any(.items[]; .what == "getSnapshot")' >"$work/audited"; }
  within 60 "the backup is in the audit log" audited
fi

# ask PATH: all that the API tells below a path of its document, such as /tenants/{tenant}/fleets. Names come
# from the list before them.
span="since=$(date -u +%Y-%m-01T00:00:00Z)&until=$(date -u -d "$(date -u +%Y-%m-01) + 1 month" +%Y-%m-%dT00:00:00Z)"
ask() {
  local path=$1 list name
  if [[ $path == *"{"* ]]; then
    list=${path%%/\{*}
    api GET "$list?limit=1000" | jq -r '.items[] | .name // .id // .service // .revision //
      ([.kind, .metadata.namespace // empty, .metadata.name] | join("/")) | @uri' >"$work/names${list//\//-}"
    while read -r name; do ask "$list/$name${path#*\}}"; done <"$work/names${list//\//-}"
    return
  fi
  case $path in
  */events) path+='?since=0&follow=false' ;;
  */reports/metrics) path+="?limit=1000&$span&$measure&interval=hour" ;;
  */reports/proxies) path+="?limit=1000&$span&interval=month" ;;
  */proxy-groups) path+='?by=fleet' ;;
  */endpoints/*/history | */secrets/*/history) ;;
  */diff) path+='?from=0&content=true' ;;
  */reports/* | */audit | */history) path+="?limit=1000&$span" ;;
  esac
  api GET "$path" >"$work/answer" || die "GET $path: $(cat "$work/answer")"
  if [[ $path == */events\?* ]]; then # a stream
    sed -n 's/^data: //p' "$work/answer" | jq -cs '{items: .}' >"$work/events"
    mv "$work/events" "$work/answer"
  fi
  jq -e '.next == null' "$work/answer" >"$work/whole" || die "GET $path: there is more than a page"
  jq -c --arg path "$path" '{($path): .}' "$work/answer" >>"$work/answers"
}
api GET /api/v1/openapi.json | jq -r '.paths | to_entries[] | select(.value.get) | .key' >"$work/paths"
grep '^/api/v1/' "$work/paths" |
  grep -vE '/(openapi.json|ws|whoami|keys|upgrade|snapshot|config|rollout|requests|sites|sites/\{host\}|\{profile\}|\{type\}/\{name\})$' >"$work/stored"
while read -r path; do ask "$path"; done <"$work/stored"
ask /api/v1/tenants/default/fleets/deleted/revisions/1/diff
[ "$level" -lt 12 ] || ask /api/v1/tenants/default/fleets/deleted-sites/revisions/1/diff
[ "$level" -lt 15 ] || ask /api/v1/tenants/default/fleets/upgraded/upgrade
if [ "$level" -ge 31 ]; then # One of these revisions was aborted, and the other reverted.
  ask '/api/v1/tenants/default/fleets/fragile/status?revision=2'
  ask '/api/v1/tenants/default/fleets/reverted/status?revision=2'
fi
within 60 "the archive has everything" archived
pg_dump --inserts --rows-per-insert=1000 --no-owner "$DATABASE_URL" |
  grep -vE '^(SET transaction_timeout|\\(un)?restrict)' >"$work/archive.sql" # which older versions do not know
stop

record="$here/data/$level-$commit"
mkdir -p "$record"
tar --create --sort=name --owner=0 --group=0 --numeric-owner --directory "$work" data | gzip -9n >"$record/data.tar.gz"
gzip -9n <"$work/state.snapshot" >"$record/state.snapshot.gz"
gzip -9n <"$work/archive.sql" >"$record/archive.sql.gz"
jq -S --slurp add "$work/answers" | gzip -9n >"$record/answers.json.gz"
printf '# Of a test: it protects nothing.\n%s\n' "$secrets_key" >"$record/test-secrets.key"
[ -z "$token" ] || printf '%s\n' "$token" >"$record/test-token"
du -sh "$record" >&2
