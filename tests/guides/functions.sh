# The start of every guide's script.
set -o errexit -o pipefail
trap 'failed=$BASH_COMMAND; tail ./*.log || true; echo "failed: $failed"' ERR

# An HTTP error fails the guide.
curl() { command curl --silent --show-error --fail "$@"; }

# Repeats a command until it succeeds, where a page tells the reader to wait.
eventually() {
  local deadline=$((SECONDS + 90))
  until eval "$1"; do
    ((SECONDS < deadline)) || return
    sleep 0.2
  done
}

# Stops the background job whose data directory is $1.
stop_node() {
  local pid
  for pid in $(jobs -pr); do
    if grep --quiet --null-data --line-regexp "$1" "/proc/$pid/cmdline"; then
      kill "$pid"
      wait "$pid"
      return
    fi
  done
  return 1
}

# Stops the nodes that this shell has started.
stop_nodes() {
  kill $(jobs -pr)
  wait
}

# Replaces them with an empty single-node cluster.
new_cluster() {
  stop_nodes
  raftwerk node --data "$(mktemp -d)" --bootstrap 2>> new.log &
  eventually 'raftwerk list'
}
