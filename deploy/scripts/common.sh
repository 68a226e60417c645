# shellcheck shell=bash
# Helpers shared by the scripts in this directory. Source this file; do not run it.
#
# The scripts handle ordering, waiting and rollback. Restarting a node, starting a cluster and
# switching traffic depend on the environment, so the caller supplies a command for each.

dry_run=false
# The cluster's address, as for ecpctl.
export ECP_SERVER="${ECP_SERVER:-http://127.0.0.1:8080}"

# all_servers prints the addresses that ecpctl uses: ECP_SERVERS if its first entry is ECP_SERVER, or
# else ECP_SERVER. That variable stays as it is, because the caller's commands may pass it to curl.
all_servers() {
  local all=${ECP_SERVERS:-}
  if [ "${all%%,*}" = "$ECP_SERVER" ]; then
    printf '%s\n' "$all"
  else
    printf '%s\n' "$ECP_SERVER"
  fi
}

# usage prints the comment at the top of the script.
usage() {
  awk 'NR > 1 { if (!/^#/) exit; sub(/^# ?/, ""); print }' "$0"
}

say() { printf '%s %s\n' "$(date -u +%H:%M:%S)" "$*" >&2; }

die() {
  say "${0##*/}: $*"
  exit 1
}

# misuse reports a usage error and exits with code 2.
misuse() {
  printf '%s: %s\nRun with --help for usage.\n' "${0##*/}" "$*" >&2
  exit 2
}

# valued checks that the option in $1 is followed by a value.
valued() {
  if [ $# -lt 2 ] || [ -z "$2" ]; then misuse "$1 requires a value"; fi
}

# need fails unless the programs are installed.
need() {
  local program
  for program; do
    command -v "$program" >/dev/null || die "$program is required but was not found on the PATH"
  done
}

# run runs a command that changes something, or only prints it with --dry-run.
run() {
  if $dry_run; then
    printf 'would run:' >&2
    printf ' %q' "$@" >&2
    printf '\n' >&2
  else
    "$@"
  fi
}

# field reads one field of JSON on standard input.
field() { jq -er "$1"; }

# within SECONDS WHAT COMMAND...: repeats the command until it succeeds.
within() {
  local end=$((SECONDS + $1)) what=$2
  shift 2
  until "$@"; do
    [ $SECONDS -lt "$end" ] || die "timed out: $what"
    sleep 1
  done
}

# s3 METHOD S3_URL [FILE]: puts a file into a bucket, or gets it. Credentials
# from AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, the server from
# AWS_ENDPOINT_URL. It needs curl 7.86 or later, which signs requests as S3 wants it.
s3() {
  local method=$1 path=${2#s3://} file=$3
  local region=${AWS_REGION:-us-east-1}
  local endpoint=${AWS_ENDPOINT_URL:-https://s3.$region.amazonaws.com}
  local -a request=(--fail --silent --show-error --retry 3 --aws-sigv4 "aws:amz:$region:s3")
  if [ -n "${AWS_SESSION_TOKEN:-}" ]; then
    request+=(--header "x-amz-security-token: $AWS_SESSION_TOKEN")
  fi
  case $method in
  put) request+=(--upload-file "$file" --header "x-amz-content-sha256: $(sha256sum "$file" | cut -d' ' -f1)") ;;
  get) request+=(--output "$file" --header "x-amz-content-sha256: $(sha256sum /dev/null | cut -d' ' -f1)") ;;
  esac
  # Credentials go through standard input, because every user of the machine can read arguments.
  printf 'user = "%s:%s"\n' "${AWS_ACCESS_KEY_ID:?is required}" "${AWS_SECRET_ACCESS_KEY:?is required}" |
    curl --config - "${request[@]}" "$endpoint/$path"
}

# libpq_url URL: prints a connection string without the parameters that only the nodes' driver
# accepts, and that pg_dump, pg_restore and psql refuse. A dump has all schemas, so it needs no
# search_path.
libpq_url() {
  local driver_only='^(pool_[a-z_]+|default_query_exec_mode|(statement|description)_cache_capacity|search_path)[[:space:]]*='
  local rest=$1 kept='' parameter
  if [[ $rest =~ ^postgres(ql)?:// ]]; then
    local separator='?'
    local -a parameters=()
    kept=${rest%%\?*}
    IFS='&' read -ra parameters <<<"${rest:${#kept}+1}"
    for parameter in "${parameters[@]}"; do
      [[ $parameter =~ $driver_only ]] && continue
      kept+=$separator$parameter
      separator='&'
    done
    printf '%s\n' "$kept"
    return
  fi
  # The other form is a list of KEY=VALUE. A value may have quotes and backslashes.
  local quoted="'(\\\\.|[^'\\\\])*'" bare='(\\.|[^[:space:]\\])*'
  local first="^[[:space:]]*([a-z_]+[[:space:]]*=[[:space:]]*($quoted|$bare))"
  while [[ $rest =~ $first ]]; do
    parameter=${BASH_REMATCH[1]}
    rest=${rest:${#BASH_REMATCH[0]}}
    [[ $parameter =~ $driver_only ]] || kept+=${kept:+ }$parameter
  done
  printf '%s\n' "$kept$rest"
}
