#!/usr/bin/env bash
# SURPRISE: a request to alter the offsets of a share group fails, and yet it makes the group read the whole topic.
#
# Seen 2026-12-31, Apache Kafka 4.4.0 (one node, Java admin client and KafkaShareConsumer), OpenJDK 17.
# One would guess: an alterShareGroupOffsets call that fails for its only partition changes nothing, so a new group with the default
#   share.auto.offset.reset=latest gets only new records.
# What really happens: the call names a partition that the topic does not have, and fails with UnknownTopicOrPartitionException. When the
#   first member joins later, the existing partition starts at offset 0, as a partition does that is added to a topic of the group.
# Output seen:
#   without the call: the first record is new
#   the call fails with UnknownTopicOrPartitionException
#   after the call: the first record is old
# Hurts: scripts that set the start offsets of a new share group, and have a wrong partition number.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 120 * 100 + 20000))}
trap 'rm -rf "$T"' EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>failed-share-offset-reset</artifactId><version>1</version>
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
  static final Path HOME = Path.of(System.getenv("T"));
  static final int PORT = Integer.parseInt(System.getenv("PORT"));
  static final Map<String, Object> CLIENT = Map.of("bootstrap.servers", "127.0.0.1:" + PORT,
      "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class,
      "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);

  static void startBroker() throws Exception {
    String file = HOME.resolve("server.properties").toString();
    Files.write(Path.of(file), List.of(
        "process.roles=broker,controller", "node.id=0", "controller.listener.names=CONTROLLER",
        "controller.quorum.voters=0@127.0.0.1:" + (PORT + 1), "log.dirs=" + HOME.resolve("disk"),
        "listeners=PLAINTEXT://127.0.0.1:" + PORT + ",CONTROLLER://127.0.0.1:" + (PORT + 1),
        "offsets.topic.replication.factor=1", "offsets.topic.num.partitions=1", "share.coordinator.state.topic.min.isr=1",
        "share.coordinator.state.topic.replication.factor=1", "share.coordinator.state.topic.num.partitions=1"));
    String[] words = {"format", "--cluster-id", Uuid.randomUuid().toString(), "--config", file};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
    Process broker = new ProcessBuilder("java", "-Xmx300m", "-cp", System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", file)
        .redirectErrorStream(true).redirectOutput(HOME.resolve("log").toFile()).start();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> broker.destroyForcibly().onExit().join()));
  }

  /** Writes new records until a new member of the group gets any record, and returns the first. */
  static String firstRecord(String group, Producer<String, String> producer) throws Exception {
    Map<String, Object> config = new HashMap<>(CLIENT);
    config.put("group.id", group);
    try (var consumer = new KafkaShareConsumer<String, String>(config)) {
      consumer.subscribe(List.of("orders"));
      while (true) {
        producer.send(new ProducerRecord<>("orders", "new")).get();
        for (var record : consumer.poll(Duration.ofMillis(500))) return record.value();
      }
    }
  }

  public static void main(String[] none) throws Exception {
    startBroker();
    Admin admin = Admin.create(CLIENT);
    admin.createTopics(List.of(new NewTopic("orders", 1, (short) 1))).all().get();
    var producer = new KafkaProducer<String, String>(CLIENT);
    producer.send(new ProducerRecord<>("orders", "old")).get();
    String without = firstRecord("first", producer), error = "nothing";
    System.out.println("without the call: the first record is " + without);
    try {
      admin.alterShareGroupOffsets("second", Map.of(new TopicPartition("orders", 1), 1L)).all().get();
    } catch (ExecutionException failure) {
      error = failure.getCause().getClass().getSimpleName();
    }
    System.out.println("the call fails with " + error);
    String after = firstRecord("second", producer);
    System.out.println("after the call: the first record is " + after);
    boolean isAsStated = List.of(without, error, after).equals(List.of("new", "UnknownTopicOrPartitionException", "old"));
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 200 java -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$KAFKA_LIBS/*" "$T/Finding.java"
