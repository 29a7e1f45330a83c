#!/usr/bin/env bash
# SURPRISE: an inner join of two tables by their key keeps a row for good although both tables have deleted its key. Nothing fails:
# the two deletions only arrive within one commit interval.
#
# Seen 2027-01-08, Apache Kafka and Kafka Streams 4.4.0 (one broker, one instance, default cache), OpenJDK 25.
# One would guess: the record cache only leaves out intermediate results, and the final result is the same with any size.
# What really happens: a table passes a change on when its cache is flushed, but a lookup sees the change at once. At the commit, each
#   deletion finds no row on the other side, and the inner join then emits nothing (KTableKTableInnerJoin).
# Prevented by statestore.cache.max.bytes=0.
# Output seen:
#   default cache: one deletion null, two deletions left+right
#   no cache: one deletion null, two deletions null
# Hurts: applications that delete a key from all of their tables at once, for example to erase a customer.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
BROKER=
finish() { [ -z "$BROKER" ] || { kill -9 "$BROKER" && wait "$BROKER"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if ! compgen -G "${KAFKA_LIBS:-$T}/kafka-streams-*.jar" >/dev/null; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>cached-table-join-keeps-row</artifactId><version>1</version>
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
PROPERTIES
cat >"$T/Finding.java" <<'JAVA'
import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;

public class Finding {
  static final String SERVERS = "127.0.0.1:" + System.getenv("PORT");
  static final Producer<String, String> PRODUCER =
      new KafkaProducer<>(Map.of("bootstrap.servers", SERVERS), new StringSerializer(), new StringSerializer());

  static void send(String topic, String key, String value) throws Exception {
    PRODUCER.send(new ProducerRecord<>(topic, key, value)).get();
  }

  /** Joins two keys, deletes one from one table and the other from both, and returns their final results. */
  static String run(String name, long cacheBytes) throws Exception {
    String left = name + "-left";
    String right = name + "-right";
    for (String key : List.of("one", "two")) {
      send(left, key, "left");
      send(right, key, "right");
    }
    Map<String, String> joined = Collections.synchronizedMap(new HashMap<>());
    var builder = new StreamsBuilder();
    builder.<String, String>table(left).join(builder.<String, String>table(right), (l, r) -> l + "+" + r).toStream().foreach(joined::put);
    var streams = new KafkaStreams(builder.build(), new StreamsConfig(Map.of("bootstrap.servers", SERVERS, "application.id", name,
        "state.dir", System.getenv("T") + "/state", "commit.interval.ms", 5000, "statestore.cache.max.bytes", cacheBytes,
        "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class)));
    streams.start();
    // With a cache, results appear at a commit, so a new commit interval has just begun.
    while (joined.get("one") == null || joined.get("two") == null) Thread.sleep(50);
    send(left, "one", null);
    send(left, "two", null);
    send(right, "two", null);
    send(left, "last", "left");
    send(right, "last", "right");
    while (joined.get("last") == null) Thread.sleep(50);
    streams.close();
    return "one deletion " + joined.get("one") + ", two deletions " + joined.get("two");
  }

  public static void main(String[] none) throws Exception {
    String cached = run("cached", 10485760);
    String uncached = run("uncached", 0);
    System.out.println("default cache: " + cached + "\nno cache: " + uncached);
    boolean isAsStated = cached.equals("one deletion null, two deletions left+right") && uncached.equals("one deletion null, two deletions null");
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
JAVA=(java -Xmx400m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$KAFKA_LIBS/*")
"${JAVA[@]}" kafka.tools.StorageTool format -t finding -c "$T/node" >/dev/null
"${JAVA[@]}" kafka.Kafka "$T/node" & BROKER=$!
timeout 300 "${JAVA[@]}" "$T/Finding.java"
