# Third-party clients against `kafkasim serve`: first without faults, then with those of storm.toml.
# Arguments: the clients to run (default: all).
all=(confluent-kafka kafka-python aiokafka kcat kafkajs platformatic)
clients=("$@")
[ $# -gt 0 ] || clients=("${all[@]}")

install_client() {
  case $1 in
    confluent-kafka | kafka-python | aiokafka) [ -n "${python:-}" ] || use_python ;;
    kafkajs | platformatic) [ -n "${scripts:-}" ] || use_node clients/node ;;
    kcat) require_package kcat kcat -V ;;
    *) echo "unknown client $1; the clients are: ${all[*]}" >&2 && exit 64 ;;
  esac
}

run_client() { # CLIENT [ARGUMENT...]
  local command
  case $1 in
    confluent-kafka) command=("$python" "$interop/clients/python/confluent.py") ;;
    kafka-python) command=("$python" "$interop/clients/python/kafka_python.py") ;;
    aiokafka) command=("$python" "$interop/clients/python/aio.py") ;;
    kcat) command=("$interop/clients/kcat.sh") ;;
    kafkajs | platformatic)
      command=("$scripts"/node_modules/node-linux-*/bin/node "$scripts/$1.mjs")
      [ -x "${command[0]}" ] || command[0]=node
      ;;
  esac
  timeout 180 "${command[@]}" "${@:2}" || { echo "FAILED  $1, with exit code $?" && return 1; }
}

# Runs all clients concurrently against one cluster. Fails if a client or a check of the cluster fails.
run_clients() { # MODE of the clients, then the arguments of serve
  local mode=$1 servers="" client running=() failed=0
  shift
  : >"$work/serve.out"
  "$KAFKASIM" serve --port 0 "$@" >"$work/serve.out" &
  server=$!
  until servers=$(sed -n 's/^bootstrap.servers=//p' "$work/serve.out") && [ -n "$servers" ]; do
    kill -0 $server || return 1
    sleep 0.05
  done
  for client in "${clients[@]}"; do
    run_client "$client" "$servers" "$mode" &
    running+=($!)
  done
  for client in "${running[@]}"; do wait "$client" || failed=1; done
  kill -TERM $server
  wait $server || { failed=1 && cat "$work/serve.out"; }
  server=""
  return $failed
}

for client in "${clients[@]}"; do install_client "$client"; done
use_kafkasim
server="" failed=0
trap '[ -z "$server" ] || kill "$server" 2>/dev/null' EXIT
echo "-- without faults"
run_clients fault-free --set broker.config.group.consumer.heartbeat.interval.ms=200 --set broker.config.num.partitions=2 ||
  failed=1
echo "-- with faults"
run_clients storm "$interop/clients/storm.toml" --set "params.clients=hw(storm/0) >= ${#clients[@]}" || failed=1
return $failed
