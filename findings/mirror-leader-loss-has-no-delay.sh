#!/usr/bin/env bash
# SURPRISE: when one of two MirrorMaker nodes dies, its tasks wait for scheduled.rebalance.max.delay.ms only if it was not the leader
# of their group. And offset.flush.interval.ms in mm2.properties is ignored, unless it follows the alias of the target.
#
# Seen 2026-12-31, MirrorMaker 4.3.2 in dedicated mode, with one broker of Apache Kafka 4.3.2 under both aliases, OpenJDK 17.
# One would guess: the delay (five minutes by default) applies to every lost node, and a config of the flow A->B applies to that flow.
# What really happens: only the leader remembers the last assignment. Its successor treats the tasks as new, and assigns them as soon as
#   the session has expired. A worker gets the configs that begin with the target's alias, and few others.
# Output seen:
#   offset.flush.interval.ms = 60000
#   the leader is killed: rebalance delay: 0
#   the follower is killed: rebalance delay: 300000
# Hurts: a rehearsal that happens to kill the leader shows a pause of seconds, where the next failure takes minutes. An operator who has
#   lowered the flush interval still gets up to a minute of duplicates.
set -euo pipefail
T=$(mktemp -d); PORT=${PORT:-$((RANDOM % 120 * 100 + 20000))}
PIDS=()
finish() { kill -9 "${PIDS[@]}" 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>mirror-leader-loss</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.3.2</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>connect-mirror</artifactId><version>4.3.2</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
XML
mvn -q -B -f "$T/pom.xml" dependency:copy-dependencies -DoutputDirectory="$T/libs" >&2
JAVA=(java -Xmx512m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -cp "$T/libs/*")
cat >"$T/server.properties" <<END
process.roles=broker,controller
node.id=0
listeners=PLAINTEXT://127.0.0.1:$PORT,CONTROLLER://127.0.0.1:$((PORT + 1))
controller.listener.names=CONTROLLER
controller.quorum.voters=0@127.0.0.1:$((PORT + 1))
log.dirs=$T/data
offsets.topic.replication.factor=1
offsets.topic.num.partitions=1
END
cat >"$T/mm2.properties" <<END
clusters=A,B
A.bootstrap.servers=127.0.0.1:$PORT
B.bootstrap.servers=127.0.0.1:$PORT
A->B.enabled=true
topics=none
emit.heartbeats.enabled=false
B.plugin.discovery=service_load
offset.flush.interval.ms=1000
A->B.offset.flush.interval.ms=1000
END
printf '%s.replication.factor=1\n' {offset,status,config}.storage {offset-syncs,checkpoints,heartbeats}.topic >>"$T/mm2.properties"

start() { "${JAVA[@]}" "${@:2}" >>"$T/$1.log" 2>&1 & PIDS+=($!); disown; }
await() { # LOG PATTERN
  for _ in $(seq 300); do grep -qs "$2" "$T/$1.log" && return; sleep 1; done
  echo "no '$2' in the log of $1" >&2; exit 1
}
node() { start "$1" org.apache.kafka.connect.mirror.MirrorMaker "$T/mm2.properties"; await "$1" "$2"; }
lose() { # ROLE PID: kills a node, and prints the next assignment of the second one
  : >"$T/second.log"
  kill -9 "$2"
  await second 'with rebalance delay'
  echo "the $1 is killed: $(grep -o -m1 'rebalance delay: [0-9]*' "$T/second.log")"
}
HAS_WORK='Finished creating connector'
"${JAVA[@]}" kafka.tools.StorageTool format -t finding -c "$T/server.properties" >/dev/null 2>&1
start broker kafka.Kafka "$T/server.properties"
await broker 'Kafka Server started'
node first "$HAS_WORK MirrorCheckpointConnector"
grep -o -m1 'offset.flush.interval.ms = .*' "$T/first.log"
node second "$HAS_WORK"
lose leader "${PIDS[1]}"
node third "$HAS_WORK"
lose follower "${PIDS[3]}"
