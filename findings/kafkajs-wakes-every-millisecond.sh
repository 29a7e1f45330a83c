#!/usr/bin/env bash
# SURPRISE: an idle KafkaJS client wakes up about a thousand times a second for each connection.
#
# Seen 2027-01-04, KafkaJS 2.2.4, Node.js 20, Apache Kafka 4.4.0 (one broker), OpenJDK 17.
# One would guess: a connected producer that sends nothing has no timer, or one that is due in seconds.
# What really happens: after its first response, a connection sets a timer for the end of a throttle that does not exist. The delay is
#   negative, so Node.js uses 1 ms, and the timer sets itself again. That lasts until the connection is closed.
# Output seen:
#   timers that fired in 2 s without a request: 1164
# Hurts: idle services, which keep using CPU time, and tests with a fake or faster clock, which must run every one of these timers.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
trap 'rm -rf "$T"' EXIT; trap 'exit 130' INT TERM
if ! compgen -G "${KAFKA_LIBS:-$T}/kafka_2.13-*.jar" >/dev/null; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>kafkajs-timer</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.4.0</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
XML
  mvn -q -B -f "$T/pom.xml" dependency:copy-dependencies -DoutputDirectory="$KAFKA_LIBS" >&2
fi
cat >"$T/node" <<PROPERTIES
process.roles=broker,controller
node.id=0
log.dirs=$T/disk
listeners=PLAINTEXT://127.0.0.1:$PORT,CONTROLLER://127.0.0.1:$((PORT + 1))
controller.listener.names=CONTROLLER
controller.quorum.voters=0@127.0.0.1:$((PORT + 1))
offsets.topic.replication.factor=1
PROPERTIES
cat >"$T/finding.js" <<'JS'
const { createHook } = require("node:async_hooks");
const { setTimeout: sleep } = require("node:timers/promises");
const { Kafka, logLevel } = require("kafkajs");

async function main() {
  const kafka = new Kafka({ brokers: [`127.0.0.1:${process.env.PORT}`], logLevel: logLevel.NOTHING, retry: { retries: 20 } });
  await kafka.producer({ retry: { retries: 20 } }).connect();
  let timers = 0;
  createHook({ init: (_, type) => (timers += type === "Timeout") }).enable();
  await sleep(2000);
  console.log("timers that fired in 2 s without a request:", timers);

  const isAsStated = timers > 200;
  console.log(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
  process.exit(isAsStated ? 0 : 1);
}
main();
JS
npm install --prefix "$T" --no-audit --no-fund --loglevel=error kafkajs@2.2.4 >&2
jvm=(java -Xmx400m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$KAFKA_LIBS/*")
"${jvm[@]}" kafka.tools.StorageTool format -t finding -c "$T/node" >/dev/null
"${jvm[@]}" kafka.Kafka "$T/node" &
trap 'kill -9 $!; rm -rf "$T"' EXIT
timeout 600 node "$T/finding.js"
