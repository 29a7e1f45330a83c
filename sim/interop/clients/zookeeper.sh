# The Java client and librdkafka against `kafkasim serve` in ZooKeeper mode: without faults, with those of
# zookeeper-storm.toml, and across a shutdown and a crash of the process. Arguments: the clients to run (default: all).
all=(java-3.9 java-4.4 confluent-zookeeper)
source $interop/clients/runner.sh
state=$work/zookeeper-clients
rm -rf "$state"
mkdir -p "$state"
cluster=(--set cluster.coordination=zookeeper --set cluster.zookeepers=3 --set broker.config.zookeeper.session.timeout.ms=6000)

check_init() { # The scenario that `init` derives from the running cluster is in ZooKeeper mode, and runs.
  "$KAFKASIM" init --bootstrap "$servers" --out "$state/init.toml" >"$state/init.out" &&
    grep -q '^coordination = "zookeeper"' "$state/init.toml" && grep -q '^zookeepers = 3' "$state/init.toml" &&
    "$KAFKASIM" run "$state/init.toml" --out "$state" >>"$state/init.out" && echo "ok  init" && return
  echo "FAILED  init: expected a passing scenario with 3 ZooKeeper servers in $state/init.toml" && cat "$state/init.out"
  return 1
}

echo "-- without faults"
# The clients abort transactions, and send records that are too large.
run_clients fault-free "${cluster[@]}" --set 'expect.accept=["aborted", "failed"]' || failed=1
echo "-- with faults"
run_clients storm "$interop/clients/zookeeper-storm.toml" --set "params.clients=hw(storm/0) >= ${#clients[@]}" || failed=1
echo "-- with a data directory"
cluster+=(--data-dir "$state/data")
run_clients first-start "${cluster[@]}" || failed=1
echo "-- after a shutdown"
start_server "${cluster[@]}"
run_all second-start || failed=1
check_init || failed=1
kill -KILL $server
wait $server 2>/dev/null || true
echo "-- after a crash"
run_clients third-start "${cluster[@]}" || failed=1
return $failed
