#!/usr/bin/env bash
# SURPRISE: after DeleteRecords and an unclean election, a follower joins the ISR without the records that its leader serves. The high
# watermark advances over a record that has one copy, with min.insync.replicas=2, and the next clean election loses that record.
#
# Seen 2026-12-26, Apache Kafka 4.4.0 (one controller, three brokers, three replicas, min.insync.replicas=2, Java client), OpenJDK 17.
# One would guess: an unclean election loses records once. After it, every member of the ISR has what the leader has committed.
# What really happens: broker 0 has a at offset 0 and an uncommitted b at offset 1. Broker 1 leads the next epoch, commits x, y and z at
#   offsets 1 to 3, and deletes the records before offset 3, which also removes the old epoch from its leader epoch cache. Broker 0 is
#   elected uncleanly and reports that the old epoch ends at offset 2. Broker 1 no longer knows that its own copy of that epoch ended at
#   offset 1. It truncates to offset 2, lowers its log start offset to 2, and is in sync with an empty log. Its segment file still holds
#   x where the leader has b, but below the log start offset, so no client can read x. No request was meant to delete b.
# Output seen:
#   without DeleteRecords:
#     leader 0 (unclean), ISR [0]: log start 0, high watermark 1, a consumer reads [a]
#     leader 0, ISR [0, 1]: log start 0, high watermark 2, a consumer reads [a, b]
#     segment of broker 0: [a, b], of broker 1: [a, b]
#     leader 1 (clean), ISR [0, 1]: log start 0, high watermark 2, a consumer reads [a, b]
#   with DeleteRecords:
#     leader 0 (unclean), ISR [0]: log start 0, high watermark 1, a consumer reads [a]
#     leader 0, ISR [0, 1]: log start 0, high watermark 2, a consumer reads [a, b]
#     segment of broker 0: [a, b], of broker 1: [a, x]
#     leader 1 (clean), ISR [0, 1]: log start 2, high watermark 2, a consumer reads []
# Hurts: clusters that use DeleteRecords or short retention, from an unclean election until the leader's log start offset catches up.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 120 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>in-sync-without-records</artifactId><version>1</version>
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
import java.util.regex.Pattern;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T"));
  static final int PORT = Integer.parseInt(System.getenv("PORT")), CONTROLLER = 3;
  static final String CLUSTER = Uuid.randomUuid().toString();
  static final Map<Integer, Process> NODES = new ConcurrentHashMap<>();
  static final TopicPartition KEPT = new TopicPartition("kept", 0), DELETED = new TopicPartition("deleted", 0);
  static final List<TopicPartition> BOTH = List.of(KEPT, DELETED);
  static final Map<TopicPartition, List<String>> SEEN = new HashMap<>();

  static String file(int id) { return HOME.resolve("node-" + id + ".properties").toString(); }

  /** Writes the node's configuration and formats its disk, which must be empty. */
  static void format(int id) throws Exception {
    String name = id == CONTROLLER ? "CONTROLLER" : "PLAINTEXT";
    Files.write(Path.of(file(id)), List.of(
        "process.roles=" + (id == CONTROLLER ? "controller" : "broker"), "node.id=" + id,
        "controller.quorum.voters=" + CONTROLLER + "@127.0.0.1:" + (PORT + CONTROLLER), "controller.listener.names=CONTROLLER",
        "listeners=" + name + "://127.0.0.1:" + (PORT + id), "log.dirs=" + HOME.resolve("disk-" + id)));
    String[] words = {"format", "--cluster-id", CLUSTER, "--config", file(id)};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
  }

  static void start(int id) throws IOException {
    NODES.put(id, new ProcessBuilder("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
        System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", file(id)).redirectErrorStream(true)
        .redirectOutput(HOME.resolve("log-" + id).toFile()).start());
  }

  /** A clean stop: SIGTERM, then wait for the end of the process. */
  static void stop(int id) throws Exception { Process node = NODES.remove(id); node.destroy(); node.waitFor(); }

  static void await(String what, Callable<Boolean> condition) throws Exception {
    for (long end = System.nanoTime() + 120_000_000_000L; ; Thread.sleep(200)) {
      try { if (condition.call()) return; } catch (ExecutionException notYet) { }
      if (System.nanoTime() > end) throw new TimeoutException(what);
    }
  }

  /** A client configuration that bootstraps from one broker. */
  static Map<String, Object> client(int broker, String acks) {
    return Map.of("bootstrap.servers", "127.0.0.1:" + (PORT + broker), "acks", acks,
        "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class,
        "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);
  }

  /** Waits until this broker reports the leader (-1: none) and the ISR for both partitions. */
  static void awaitState(int broker, int leader, Integer... isr) throws Exception {
    try (Admin admin = Admin.create(client(broker, "all"))) {
      for (var partition : BOTH) await("leader " + leader + " and ISR " + List.of(isr), () -> {
        var state = admin.describeTopics(List.of(partition.topic())).allTopicNames().get().get(partition.topic()).partitions().get(0);
        return (state.leader() == null ? -1 : state.leader().id()) == leader
            && state.isr().stream().map(Node::id).sorted().toList().equals(List.of(isr));
      });
    }
  }

  static void write(int broker, String acks, String... values) throws Exception {
    try (var producer = new KafkaProducer<String, String>(client(broker, acks))) {
      for (var partition : BOTH) for (String value : values) producer.send(new ProducerRecord<>(partition.topic(), "value=" + value)).get();
    }
  }

  /** Reads the partition from its start until it is at the high watermark, and at least at this offset. */
  static String read(int broker, TopicPartition partition, long end) throws Exception {
    try (var consumer = new KafkaConsumer<String, String>(client(broker, "all"))) {
      long start = consumer.beginningOffsets(List.of(partition)).get(partition);
      consumer.assign(List.of(partition));
      consumer.seek(partition, start);
      List<String> values = new ArrayList<>();
      await("the records", () -> {
        consumer.poll(Duration.ofMillis(200)).forEach(record -> values.add(record.value().substring("value=".length())));
        return consumer.position(partition) >= end && consumer.currentLag(partition).orElse(1) == 0;
      });
      return "log start " + start + ", high watermark " + consumer.position(partition) + ", a consumer reads " + values;
    }
  }

  static List<String> onDisk(int broker, TopicPartition partition) throws IOException {
    byte[] segment = Files.readAllBytes(HOME.resolve("disk-" + broker + "/" + partition + "/" + "0".repeat(20) + ".log"));
    return Pattern.compile("value=(.)").matcher(new String(segment, "ISO-8859-1")).results().map(match -> match.group(1)).toList();
  }

  static void note(TopicPartition partition, String line) { SEEN.computeIfAbsent(partition, none -> new ArrayList<>()).add(line); }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> NODES.values().forEach(node -> node.destroyForcibly().onExit().join())));
    for (int id = CONTROLLER; id >= 0; id--) { format(id); start(id); }
    try (Admin admin = Admin.create(client(0, "all"))) {
      await("three brokers", () -> admin.describeCluster().nodes().get().size() == 3);
      admin.createTopics(BOTH.stream().map(partition -> new NewTopic(partition.topic(), Map.of(0, List.of(0, 1, 2)))
          .configs(Map.of("min.insync.replicas", "2"))).toList()).all().get();
    }
    awaitState(0, 0, 0, 1, 2);
    write(0, "all", "a");

    // Only broker 0 gets b, which stays above the high watermark.
    stop(2); stop(1);
    awaitState(0, 0, 0);
    write(0, "1", "b");
    stop(0);

    // Broker 1 is an eligible leader replica, so this election is clean.
    start(1); start(2);
    awaitState(1, 1, 1, 2);
    write(1, "all", "x", "y", "z");
    try (Admin admin = Admin.create(client(1, "all"))) {
      admin.deleteRecords(Map.of(DELETED, RecordsToDelete.beforeOffset(3))).all().get();
    }
    stop(2); stop(1);

    start(0);
    try (Admin admin = Admin.create(client(0, "all"))) {
      await("broker 0", () -> admin.describeCluster().nodes().get().stream().anyMatch(node -> node.id() == 0));
      admin.electLeaders(ElectionType.UNCLEAN, Set.copyOf(BOTH)).all().get();
    }
    awaitState(0, 0, 0);
    for (var partition : BOTH) note(partition, "leader 0 (unclean), ISR [0]: " + read(0, partition, 1));
    start(1);
    awaitState(0, 0, 0, 1);
    for (var partition : BOTH) note(partition, "leader 0, ISR [0, 1]: " + read(0, partition, 2));
    for (var partition : BOTH) note(partition, "segment of broker 0: " + onDisk(0, partition) + ", of broker 1: " + onDisk(1, partition));
    stop(0);
    awaitState(1, 1, 1);
    // The high watermark of the new leader may lag, and advances only when the ISR has two members again.
    start(0);
    awaitState(1, 1, 0, 1);
    for (var partition : BOTH) note(partition, "leader 1 (clean), ISR [0, 1]: " + read(1, partition, 2));

    for (var partition : BOTH) {
      System.out.println((partition == KEPT ? "without" : "with") + " DeleteRecords:");
      SEEN.get(partition).forEach(line -> System.out.println("  " + line));
    }
    String alone = "leader 0 (unclean), ISR [0]: log start 0, high watermark 1, a consumer reads [a]";
    String joined = "leader 0, ISR [0, 1]: log start 0, high watermark 2, a consumer reads [a, b]";
    boolean isAsStated = SEEN.equals(Map.of(
        KEPT, List.of(alone, joined, "segment of broker 0: [a, b], of broker 1: [a, b]",
            "leader 1 (clean), ISR [0, 1]: log start 0, high watermark 2, a consumer reads [a, b]"),
        DELETED, List.of(alone, joined, "segment of broker 0: [a, b], of broker 1: [a, x]",
            "leader 1 (clean), ISR [0, 1]: log start 2, high watermark 2, a consumer reads []")));
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 600 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
