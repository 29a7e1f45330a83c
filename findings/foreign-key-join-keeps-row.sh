#!/usr/bin/env bash
# SURPRISE: an inner join of two tables by a foreign key keeps a row for good whose partner it names no more. Nothing fails: the left
# row only changes twice in quick succession.
#
# Seen 2026-12-25, Apache Kafka and Kafka Streams 4.4.0 (one broker, one instance, exactly_once_v2, no cache), OpenJDK 17.
# One would guess: a join of tables is eventually consistent (KIP-213).
# What really happens: the first change points the order at a product that is not there, and the right side responds "no partner". By then
#   the order has changed again, so that response is dropped as outdated. The second change keeps the foreign key, and for those the right
#   side responds only if it has a partner (PROPAGATE_ONLY_IF_FK_VAL_AVAILABLE). The old result is never deleted.
# Prevented by a left join, followed by a filter: the right side always responds.
# Output seen:
#   one change:  null
#   two changes: tea,1 is green
# Hurts: applications that expect the result to match the current rows of both tables.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
BROKER=
finish() { [ -z "$BROKER" ] || { kill -9 "$BROKER" && wait "$BROKER"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if ! compgen -G "${KAFKA_LIBS:-$T}/kafka-streams-*.jar" >/dev/null; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>foreign-key-join-keeps-row</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.4.0</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>4.4.0</version></dependency>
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
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
transaction.state.log.num.partitions=1
transaction.state.log.replication.factor=1
transaction.state.log.min.isr=1
PROPERTIES
cat >"$T/Finding.java" <<'JAVA'
import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;

public class Finding {
  static final Map<String, String> JOINED = Collections.synchronizedMap(new HashMap<>());

  /** Sends pairs of key and value in one batch, and waits until the last of them is joined. */
  static void orders(Producer<String, String> producer, String... pairs) throws Exception {
    for (int n = 0; n < pairs.length; n += 2) producer.send(new ProducerRecord<>("orders", pairs[n], pairs[n + 1]));
    producer.flush();
    while (JOINED.get(pairs[pairs.length - 2]) == null) Thread.sleep(100);
  }

  public static void main(String[] none) throws Exception {
    String servers = "127.0.0.1:" + System.getenv("PORT");
    var producer = new KafkaProducer<>(Map.<String, Object>of("bootstrap.servers", servers, "linger.ms", 2000), new StringSerializer(), new StringSerializer());
    producer.send(new ProducerRecord<>("products", "tea", "green")).get();
    producer.partitionsFor("orders");
    var builder = new StreamsBuilder();
    builder.<String, String>table("orders")
        .join(builder.<String, String>table("products"), order -> order.split(",")[0], (order, product) -> order + " is " + product)
        .toStream().foreach(JOINED::put);
    new KafkaStreams(builder.build(), new StreamsConfig(Map.of("bootstrap.servers", servers, "application.id", "finding",
        "state.dir", System.getenv("T") + "/state", "processing.guarantee", "exactly_once_v2", "statestore.cache.max.bytes", 0,
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class))).start();
    orders(producer, "once", "tea,1", "twice", "tea,1");
    orders(producer, "once", "gone,2", "twice", "gone,1", "twice", "gone,2", "last", "tea,1");
    System.out.println("one change:  " + JOINED.get("once") + "\ntwo changes: " + JOINED.get("twice"));
    boolean isAsStated = JOINED.get("once") == null && "tea,1 is green".equals(JOINED.get("twice"));
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
JAVA=(java -Xmx400m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$KAFKA_LIBS/*")
"${JAVA[@]}" kafka.tools.StorageTool format -t finding -c "$T/node" >/dev/null
"${JAVA[@]}" kafka.Kafka "$T/node" & BROKER=$!
timeout 300 "${JAVA[@]}" "$T/Finding.java"
