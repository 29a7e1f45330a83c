# `kafkasim init` and `kafkasim drive` against three nodes of Apache Kafka on this machine.
# Uses the twenty ports from PORT (default: 21000).
use_jars kafka
use_kafkasim
here=$interop/kafka/drive
port=${PORT:-21000}
NODES=$(mktemp -d)
trap 'cat "$NODES"/*.pid | xargs kill -9; echo "logs and histories: $NODES"' EXIT
export NODES KAFKA_LIBS=$jars
bootstrap=127.0.0.1:$((port + 1))

for node in 1 2 3; do
  cat >"$NODES/$node.properties" <<END
process.roles=broker,controller
node.id=$node
broker.rack=rack-$node
controller.quorum.voters=1@127.0.0.1:$((port + 11)),2@127.0.0.1:$((port + 12)),3@127.0.0.1:$((port + 13))
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://127.0.0.1:$((port + node)),CONTROLLER://127.0.0.1:$((port + 10 + node))
advertised.listeners=PLAINTEXT://127.0.0.1:$((port + node))
log.dirs=$NODES/$node.disk
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
END
  java -XX:TieredStopAtLevel=1 -cp "$KAFKA_LIBS/*" kafka.tools.StorageTool format -t a2Fma2FzaW0tZHJpdmUtMQ \
    -c "$NODES/$node.properties" >"$NODES/$node.log" 2>&1
done
KAFKASIM_ACTION=undo KAFKASIM_VERB=crash KAFKASIM_NODES="1 2 3" $here/fault

# Until all three brokers run.
whole() {
  for _ in $(seq 180); do
    "$KAFKASIM" init --bootstrap "$bootstrap" --force --out "$NODES/live.toml" >"$NODES/init.txt" 2>&1 &&
      [ "$(grep -c '^racks\.' "$NODES/live.toml")" = 3 ] && return
    sleep 1
  done
  cat "$NODES/init.txt"
  return 1
}

# expect BEGINNING ARGUMENT...
expect() {
  echo "== kafkasim ${*:2}"
  "$KAFKASIM" "${@:2}" --out "$(mktemp -d "$NODES/out.XXX")" | tee "$NODES/answer.txt" || true
  grep -q "^$1" "$NODES/answer.txt"
}

drive() {
  whole
  expect "$1" drive "${@:2}" --bootstrap "$bootstrap" --on-fault $here/fault
}

drive PASS scenarios/quickstart.toml --time 35s
drive "HARM: a record was written, but is no longer in its partition" $here/slow-followers.toml
drive PASS $here/slow-followers.toml@acks-all
drive PASS $here/pipeline.toml --keep-topics
whole
cat "$NODES/init.txt"
expect PASS run "$NODES/live.toml@leader-crash"
echo "all as expected"
