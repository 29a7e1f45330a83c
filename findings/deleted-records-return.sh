#!/usr/bin/env bash
# SURPRISE: an acknowledged DeleteRecords is undone if the only replica's process is killed soon afterwards. The deleted records can be
# read again, and ListOffsets reports no leader epoch for them.
#
# Seen 2027-01-04, Apache Kafka 4.4.0 (one combined node, Java client), OpenJDK 17.
# One would guess: a process crash loses nothing that the broker has acknowledged, because the page cache survives it.
# What really happens: the new log start offset is only in memory until the next checkpoint, by default every 60 s
#   (log.flush.start.offset.checkpoint.interval.ms; the script sets one hour, so that none falls into the test). The leader epoch
#   cache is rewritten at once. After the restart, the log starts at 0 again, and its first epoch still starts at 2.
# Output seen:
#   written: log start 0, leader epoch 0, a consumer reads [a, b, c]
#   after DeleteRecords: log start 2, leader epoch 0, a consumer reads [c]
#   after SIGKILL and a restart: log start 0, leader epoch none, a consumer reads [a, b, c]
# Hurts: applications that rely on DeleteRecords to erase data or to skip records, if no other replica takes over.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 120 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>deleted-records-return</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.4.0</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
XML
  mvn -q -B -f "$T/pom.xml" dependency:copy-dependencies -DoutputDirectory="$KAFKA_LIBS" >&2
fi
export KAFKA_LIBS
cat >"$T/Finding.java" <<'JAVA'
import java.io.*;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T")), CONFIG = HOME.resolve("server.properties");
  static final int PORT = Integer.parseInt(System.getenv("PORT"));
  static final TopicPartition PARTITION = new TopicPartition("t", 0);
  static final Map<String, Object> CLIENT = Map.of("bootstrap.servers", "127.0.0.1:" + PORT, "default.api.timeout.ms", 120_000,
      "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class,
      "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);
  static volatile Process node;

  static void start() throws IOException {
    node = new ProcessBuilder("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
        System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", CONFIG.toString()).redirectErrorStream(true)
        .redirectOutput(HOME.resolve("log").toFile()).start();
  }

  static void kill() { node.destroyForcibly().onExit().join(); }

  /** Describes the start of the partition, and reads it to its end. */
  static String describe() throws Exception {
    try (Admin admin = Admin.create(CLIENT); var consumer = new KafkaConsumer<String, String>(CLIENT)) {
      long start = consumer.beginningOffsets(List.of(PARTITION)).get(PARTITION);
      var epoch = admin.listOffsets(Map.of(PARTITION, OffsetSpec.earliest())).all().get().get(PARTITION).leaderEpoch();
      consumer.assign(List.of(PARTITION));
      consumer.seek(PARTITION, start);
      List<String> values = new ArrayList<>();
      while (consumer.position(PARTITION) < 3) consumer.poll(Duration.ofMillis(200)).forEach(record -> values.add(record.value()));
      return "log start " + start + ", leader epoch " + epoch.map(String::valueOf).orElse("none") + ", a consumer reads " + values;
    }
  }

  public static void main(String[] none) throws Exception {
    Files.write(CONFIG, List.of("process.roles=broker,controller", "node.id=0", "controller.listener.names=CONTROLLER",
        "controller.quorum.voters=0@127.0.0.1:" + (PORT + 1), "log.dirs=" + HOME.resolve("disk"),
        "listeners=PLAINTEXT://127.0.0.1:" + PORT + ",CONTROLLER://127.0.0.1:" + (PORT + 1),
        "log.flush.start.offset.checkpoint.interval.ms=3600000", "log.initial.task.delay.ms=3600000"));
    String[] words = {"format", "--cluster-id", Uuid.randomUuid().toString(), "--config", CONFIG.toString()};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
    start();
    Runtime.getRuntime().addShutdownHook(new Thread(Finding::kill));

    List<String> seen = new ArrayList<>();
    try (Admin admin = Admin.create(CLIENT); var producer = new KafkaProducer<String, String>(CLIENT)) {
      admin.createTopics(List.of(new NewTopic(PARTITION.topic(), 1, (short) 1))).all().get();
      for (String value : List.of("a", "b", "c")) producer.send(new ProducerRecord<>(PARTITION.topic(), value)).get();
      seen.add("written: " + describe());
      admin.deleteRecords(Map.of(PARTITION, RecordsToDelete.beforeOffset(2))).all().get();
    }
    seen.add("after DeleteRecords: " + describe());
    kill();
    start();
    seen.add("after SIGKILL and a restart: " + describe());

    seen.forEach(System.out::println);
    boolean isAsStated = seen.equals(List.of(
        "written: log start 0, leader epoch 0, a consumer reads [a, b, c]",
        "after DeleteRecords: log start 2, leader epoch 0, a consumer reads [c]",
        "after SIGKILL and a restart: log start 0, leader epoch none, a consumer reads [a, b, c]"));
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 600 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
