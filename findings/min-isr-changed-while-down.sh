#!/usr/bin/env bash
# SURPRISE: all replicas of a partition are stopped in order, none lacks a record. In the outage min.insync.replicas is lowered. All
# replicas come back, still with every record, and the partition stays without a leader for good.
#
# Seen 2026-12-23, Apache Kafka 4.4.0 (three brokers, one of them the controller, Java client), OpenJDK 17.
# One would guess: min.insync.replicas only decides when a write is accepted, so a lower value can only bring a partition back sooner.
# What really happens: while the ISR is empty, the controller takes its candidates from only two fields, the eligible leader
#   replicas (ELR, KIP-966) and the last known leader. Changing min.insync.replicas, up or down, wipes both. Then no replica is a
#   candidate, and none becomes one, because it takes a leader to let a replica back into the ISR.
# No help: the old value again, restarts of the brokers, a preferred election, waiting for six minutes.
# Prevented by changing the value only while the partition has a leader. (Setting the value it already has does no harm.)
# Fixed by a requested unclean election (kafka-leader-election.sh --election-type unclean). Here nothing was lost, as both replicas
#   had every record. Wait for all replicas first: the first live one in the assignment is elected, whatever its log holds.
# Output seen (3 runs alike):
#   kept at 2:    a leader, ISR [0, 1], ELR [], last known leader []; 100 records
#   lowered to 1: no leader, ISR [], ELR [], last known leader []
#     after an unclean election by request: 100 records
# Hurts: operators who lower min.insync.replicas in an outage so that the first broker back can take writes. Changing the cluster-wide
#   default does it to every partition that is down, even in topics with a value of their own (tried once, not part of this run).
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>min-isr-changed-while-down</artifactId><version>1</version>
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
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T"));
  /** Both partitions live on brokers 0 and 1. Node 2 has neither: it is the controller, and the broker that answers in the outage. */
  static final int PORT = Integer.parseInt(System.getenv("PORT")), STAYS = 2, CONTROLLER_PORT = PORT + 3;
  static final String CLUSTER = Uuid.randomUuid().toString(), KEPT = "kept", LOWERED = "lowered";
  static final Map<String, Object> CLIENT = Map.of("bootstrap.servers", "127.0.0.1:" + (PORT + STAYS), "acks", "all",
      "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class,
      "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);
  static final Admin ADMIN = Admin.create(CLIENT);
  static final Map<Integer, Process> NODES = new HashMap<>();
  static boolean ended;

  static void format(int id) throws Exception {
    boolean stays = id == STAYS;
    String file = HOME.resolve("node-" + id).toString();
    Files.write(Path.of(file), List.of(
        "process.roles=broker" + (stays ? ",controller" : ""), "node.id=" + id, "log.dirs=" + HOME.resolve("disk-" + id),
        "controller.quorum.voters=" + STAYS + "@127.0.0.1:" + CONTROLLER_PORT, "controller.listener.names=CONTROLLER",
        "listeners=PLAINTEXT://127.0.0.1:" + (PORT + id) + (stays ? ",CONTROLLER://127.0.0.1:" + CONTROLLER_PORT : "")));
    String[] words = {"format", "--cluster-id", CLUSTER, "--config", file};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
  }

  static void start(int id) throws IOException {
    var node = new ProcessBuilder("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
        System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", HOME.resolve("node-" + id).toString())
        .redirectErrorStream(true).redirectOutput(HOME.resolve("log-" + id).toFile());
    synchronized (NODES) { if (!ended) NODES.put(id, node.start()); }
  }

  /** A clean stop: SIGTERM, then wait for the end of the process. */
  static void stop(int id) throws Exception { Process node = NODES.get(id); node.destroy(); node.waitFor(); }

  static void end() {
    synchronized (NODES) { ended = true; NODES.values().forEach(node -> node.destroyForcibly().onExit().join()); }
  }

  static boolean within(int seconds, Callable<Boolean> condition) throws Exception {
    for (long end = System.nanoTime() + seconds * 1_000_000_000L; System.nanoTime() < end; Thread.sleep(200)) {
      try { if (condition.call()) return true; } catch (ExecutionException notYet) { }
    }
    return false;
  }

  static void await(String what, Callable<Boolean> condition) throws Exception {
    if (!within(120, condition)) throw new TimeoutException(what);
  }

  static TopicPartitionInfo partition(String topic) throws Exception {
    return ADMIN.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0);
  }

  static List<Integer> ids(List<Node> nodes) { return nodes.stream().map(Node::id).sorted().toList(); }

  static void awaitIsr(String topic, Integer... wanted) throws Exception {
    await(topic + ": ISR " + List.of(wanted), () -> ids(partition(topic).isr()).equals(List.of(wanted)));
  }

  static String state(String topic) throws Exception {
    var now = partition(topic);
    return (now.leader() == null ? "no leader" : "a leader") + ", ISR " + ids(now.isr()) + ", ELR " + ids(now.elr())
        + ", last known leader " + ids(now.lastKnownElr());
  }

  /** Reads the topic from its beginning to its end. */
  static int records(String topic) {
    var partition = new TopicPartition(topic, 0);
    int count = 0;
    try (var consumer = new KafkaConsumer<String, String>(CLIENT)) {
      consumer.assign(List.of(partition));
      consumer.seekToBeginning(List.of(partition));
      long end = consumer.endOffsets(List.of(partition)).get(partition);
      while (consumer.position(partition) < end) count += consumer.poll(Duration.ofSeconds(1)).count();
    }
    return count;
  }

  static boolean says(String stated, String seen) { System.out.println(seen); return seen.equals(stated); }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(Finding::end));
    for (int id : new int[] {STAYS, 0, 1}) { format(id); start(id); }
    await("three brokers", () -> ADMIN.describeCluster().nodes().get().size() == 3);
    for (String topic : List.of(KEPT, LOWERED)) {
      var wanted = new NewTopic(topic, Map.of(0, List.of(0, 1))).configs(Map.of("min.insync.replicas", "2"));
      ADMIN.createTopics(List.of(wanted)).all().get();
      awaitIsr(topic, 0, 1);
      try (var producer = new KafkaProducer<String, String>(CLIENT)) {
        for (int i = 0; i < 100; i++) producer.send(new ProducerRecord<>(topic, "record " + i)).get();
      }
    }
    for (int id : new int[] {1, 0}) stop(id);
    for (String topic : List.of(KEPT, LOWERED)) awaitIsr(topic);
    var one = new AlterConfigOp(new ConfigEntry("min.insync.replicas", "1"), AlterConfigOp.OpType.SET);
    ADMIN.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, LOWERED), List.of(one))).all().get();
    for (int id : new int[] {0, 1}) start(id);
    awaitIsr(KEPT, 0, 1);
    boolean isAsStated = says("kept at 2:    a leader, ISR [0, 1], ELR [], last known leader []; 100 records",
        "kept at 2:    " + state(KEPT) + "; " + records(KEPT) + " records");
    within(30, () -> partition(LOWERED).leader() != null); // Time enough: the other one has its leader and its full ISR already.
    isAsStated &= says("lowered to 1: no leader, ISR [], ELR [], last known leader []", "lowered to 1: " + state(LOWERED));
    ADMIN.electLeaders(ElectionType.UNCLEAN, Set.of(new TopicPartition(LOWERED, 0))).all().get();
    awaitIsr(LOWERED, 0, 1);
    isAsStated &= says("  after an unclean election by request: 100 records",
        "  after an unclean election by request: " + records(LOWERED) + " records");
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
