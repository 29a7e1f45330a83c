# Installs the clients that the arguments name, or else those in `all`, and defines how to run them against `kafkasim serve`.
clients=("$@")
[ $# -gt 0 ] || clients=("${all[@]}")

install_client() {
  case $1 in
    confluent-kafka | confluent-zookeeper | confluent-share | kafka-python | aiokafka) [ -n "${python:-}" ] || use_python ;;
    kafkajs | platformatic) [ -n "${scripts:-}" ] || use_node clients/node ;;
    kcat) require_package kcat kcat -V ;;
    java-3.9) use_jars zookeeper ;;
    java-4.4 | java-share) use_jars kafka ;;
    *) echo "unknown client $1; the clients are: ${all[*]}" >&2 && exit 64 ;;
  esac
}

run_client() { # CLIENT [ARGUMENT...]
  local command java=(java -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -Dorg.slf4j.simpleLogger.defaultLogLevel=off "-Dclient=$1")
  case $1 in
    confluent-kafka) command=("$python" "$interop/clients/python/confluent.py") ;;
    confluent-zookeeper) command=("$python" "$interop/clients/python/confluent_zookeeper.py") ;;
    confluent-share) command=("$python" "$interop/clients/python/confluent_share.py") ;;
    kafka-python) command=("$python" "$interop/clients/python/kafka_python.py") ;;
    aiokafka) command=("$python" "$interop/clients/python/aio.py") ;;
    kcat) command=("$interop/clients/kcat.sh") ;;
    java-3.9) command=("${java[@]}" -cp "$work/jars/zookeeper/*" "$interop/clients/java/Clients.java") ;;
    java-4.4) command=("${java[@]}" -cp "$work/jars/kafka/*" "$interop/clients/java/Clients.java") ;;
    java-share) command=("${java[@]}" -cp "$work/jars/kafka/*" "$interop/clients/java/ShareWorkers.java") ;;
    kafkajs | platformatic) command=(node "$scripts/$1.mjs") ;;
  esac
  timeout 180 "${command[@]}" "${@:2}" || { echo "FAILED  $1, with exit code $?" && return 1; }
}

start_server() { # ARGUMENT... of serve; sets server, its process id, and servers, its bootstrap.servers
  : >"$work/serve.out"
  "$KAFKASIM" serve --port 0 "$@" >"$work/serve.out" &
  server=$!
  until servers=$(sed -n 's/^bootstrap.servers=//p' "$work/serve.out") && [ -n "$servers" ]; do
    kill -0 $server || return 1
    sleep 0.05
  done
}

stop_server() { # Fails if a check of the cluster has failed.
  local failed=0
  kill -TERM $server
  wait $server || { failed=1 && cat "$work/serve.out"; }
  server=""
  return $failed
}

run_all() { # MODE; runs all clients concurrently against the server
  local client running=() failed=0
  for client in "${clients[@]}"; do
    run_client "$client" "$servers" "$1" &
    running+=($!)
  done
  for client in "${running[@]}"; do wait "$client" || failed=1; done
  return $failed
}

run_clients() { # MODE of the clients, then the arguments of serve
  local failed=0
  start_server "${@:2}" || return 1
  run_all "$1" || failed=1
  stop_server || failed=1
  return $failed
}

for client in "${clients[@]}"; do install_client "$client"; done
use_kafkasim
server="" failed=0
trap '[ -z "$server" ] || kill "$server" 2>/dev/null' EXIT
