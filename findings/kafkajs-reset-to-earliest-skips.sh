#!/usr/bin/env bash
# SURPRISE: KafkaJS's admin.resetOffsets({ earliest: true }) does not commit the earliest offset. It commits -2, and a consumer of that
# group with default settings then starts at the end and skips every record.
#
# Seen 2026-12-30, KafkaJS 2.2.4, Apache Kafka 4.4.0 (one broker), OpenJDK 17.
# One would guess: like `kafka-consumer-groups --reset-offsets --to-earliest`, it looks up the log start offset and commits that.
# What really happens: it commits the ListOffsets constant for "earliest". The broker stores it without an error. A consumer takes any
#   negative offset for "no offset", and applies its own reset policy.
# Output seen (three records exist at the reset, and a fourth is written after the consumer has started):
#   committed after the reset: -2
#   first offset consumed: 3
# Hurts: operators who reset a group to replay a topic, and tools that compute lag from committed offsets.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
trap 'rm -rf "$T"' EXIT; trap 'exit 130' INT TERM
if ! compgen -G "${KAFKA_LIBS:-$T}/kafka_2.13-*.jar" >/dev/null; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>kafkajs-reset</artifactId><version>1</version>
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
const { Kafka, logLevel } = require("kafkajs");

async function main() {
  const kafka = new Kafka({ brokers: [`127.0.0.1:${process.env.PORT}`], logLevel: logLevel.NOTHING, retry: { retries: 20 } });
  const [topic, groupId] = ["orders", "billing"];
  const [admin, producer, consumer] = [kafka.admin(), kafka.producer(), kafka.consumer({ groupId })];
  for (const client of [admin, producer, consumer]) await client.connect();
  const send = () => producer.send({ topic, messages: [{ value: "order" }] });
  for (let count = 0; count < 3; count++) await send();

  await admin.resetOffsets({ groupId, topic, earliest: true });
  const committed = (await admin.fetchOffsets({ groupId, topics: [topic] }))[0].partitions[0].offset;
  console.log("committed after the reset:", committed);

  const fetched = new Promise((resolve) => consumer.on(consumer.events.FETCH, resolve));
  await consumer.subscribe({ topic });
  const consumed = new Promise((resolve) => consumer.run({ eachMessage: async ({ message }) => resolve(message.offset) }));
  await fetched;
  await send();
  const first = await consumed;
  console.log("first offset consumed:", first);

  const isAsStated = committed === "-2" && first === "3";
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
