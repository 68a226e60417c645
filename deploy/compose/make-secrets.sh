#!/usr/bin/env bash
# Generates the secrets and certificates that docker-compose.prod.yml reads from SECRETS_DIR:
#
#   make-secrets.sh DIRECTORY
#
# Requires openssl and envoy-control-plane on the PATH. Run it as root, because the files must belong to
# the containers' users. A rerun keeps the secrets and CAs, and issues new node certificates, which the
# nodes load without a restart. The CAs and certificates are valid for ten years.
set -euo pipefail

if [[ $# != 1 || "$1" == -* ]]; then
  sed -n '2,8s/^# \{0,1\}//p' "$0"
  exit 2
fi
mkdir -p "$1"
cd "$1"
umask 077

# secret NAME BYTES
secret() { [[ -s "$1" ]] || head -c "$2" /dev/urandom | base64 --wrap=0 > "$1"; }
secret jwt-secret 48
secret secrets-key 32
secret gossip-key 32
chown 65532 jwt-secret secrets-key gossip-key

# The CA keys are not mounted in any container: anyone who has them can join the cluster.
envoy-control-plane ca init --dir authorities
install -d -m 755 certificates
install -m 644 authorities/*.crt certificates
# Nothing renews these certificates, so they last as long as their CA. If a node's key leaks, replace
# the CA, along with the secrets above, which the same container can read.
for node in api-1 api-2 api-3; do
  envoy-control-plane ca issue --dir authorities --node "$node" --valid-for 87600h --out "certificates/$node"
  chown 65532 "certificates/$node.key"
done

# Postgres loads its certificate only at startup, so this one is self-signed and valid for ten
# years.
if [[ ! -s certificates/postgres.key ]]; then
  openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 3650 -subj /CN=postgres \
    -addext subjectAltName=DNS:postgres-primary,DNS:postgres-replica -keyout certificates/postgres.key -out certificates/postgres.crt
  chmod 644 certificates/postgres.crt
  chown 70 certificates/postgres.key
fi
