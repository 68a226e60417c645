#!/usr/bin/env bash
# Builds an image from local programs, and loads it into the node of run.sh.
#
#   image.sh envoy-control-plane:TAG DIRECTORY_OF_THE_BINARIES
#   image.sh envoyproxy/envoy:TAG ENVOY_BINARY
#   image.sh postgres:TAG
#   image.sh probe:TAG
set -euo pipefail
if [[ ! -d /run/node ]]; then
  echo "image.sh works only inside run.sh" >&2
  exit 1
fi
work="$(mktemp -d /run/node/image.XXXXXX)"
trap 'rm -rf "$work"' EXIT
root="$work/root"
umask 022

# add PROGRAM... copies programs into /bin, with their libraries.
add() {
  local program library
  for program in "$@"; do
    program="$(type -P "$program")"
    install -D -t "$root/bin" "$program"
    for library in $(ldd "$program" 2>/dev/null | grep -o '/[^ ]*'); do
      install -D "$library" "$root$library"
    done
  done
}

case "${1%:*}" in
pause)
  add sleep
  config='"Entrypoint": ["/bin/sleep", "infinity"]'
  ;;
coredns)
  add coredns
  config='"Entrypoint": ["/bin/coredns"]'
  ;;
envoyproxy/envoy)
  add "$2" bash cat grep sleep
  config='"Entrypoint": ["envoy"], "Env": ["PATH=/bin"]'
  ;;
probe)
  add bash curl head sleep timeout
  config='"Entrypoint": ["sleep", "infinity"], "User": "65532:65532", "Env": ["PATH=/bin"]'
  ;;
postgres) # Debian's, which finds its files relative to its programs
  home=/usr/lib/postgresql/15
  add "$home"/bin/{postgres,initdb,psql,pg_basebackup} sh cat chmod cut env grep mv rm sleep touch "$(dirname "$0")/postgres.sh"
  cp -r --parents "$home" /usr/share/postgresql/15 /usr/share/zoneinfo "$root"
  install -D -m 644 /dev/stdin "$root/etc/passwd" <<<"postgres:x:70:70::/var/lib/postgresql:/bin/sh"
  config='"Entrypoint": ["postgres.sh"], "StopSignal": "SIGINT", "Env": ["PATH='"$home"'/bin:/bin"]'
  ;;
envoy-control-plane) # as in the Dockerfile
  install -D -t "$root" "$2/envoy-control-plane" "$2/ecpctl"
  install -d -o 65532 -g 65532 "$root/data"
  config='"Entrypoint": ["/envoy-control-plane"], "Cmd": ["serve"], "User": "65532:65532", "Env": ["DATA_DIR=/data", "PATH=/"]'
  ;;
*)
  echo "unknown image $1" >&2
  exit 1
  ;;
esac

# The format is that of `docker save`.
cd "$work"
tar -C root --mtime=@0 --sort=name -cf layer.tar .
digest="$(openssl sha256 -r layer.tar)"
cat >config.json <<EOF
{"os": "linux", "architecture": "amd64", "config": {$config}, "rootfs": {"type": "layers", "diff_ids": ["sha256:${digest%% *}"]}}
EOF
printf '[{"Config": "config.json", "RepoTags": ["%s"], "Layers": ["layer.tar"]}]' "$1" >manifest.json
tar -c manifest.json config.json layer.tar | ctr -n k8s.io images import -
