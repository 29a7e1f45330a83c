#!/usr/bin/env bash
# SURPRISE: a broker that alone has a partition crashes. While it is down an operator turns eligible leader replicas on. The broker comes
# back with every record, and the partition stays without a leader.
#
# Seen 2026-12-24, Apache Kafka 4.4.0 (two brokers, one of them the controller, Java client), OpenJDK 17.
# One would guess: the feature (ELR, KIP-966) adds candidates to the ISR, so turning it on can only help a partition that is down.
# What really happens: without it the last member of an ISR stays there, even after a crash, and leads when it is back. With it, a
#   broker that returns from a crash is taken out of the ISR. The controller would then fall back on the last known leader, but it notes that one
#   only at the moment at which a partition loses its leader, and that was before the feature was on. So no replica is eligible.
# Prevented by turning the feature on only while every partition has a leader: kafka-topics.sh --describe --unavailable-partitions
#   lists those that have none.
# Fixed by a requested unclean election (kafka-leader-election.sh --election-type unclean). Here nothing was lost.
# Output seen:
#   left off:  a leader, ISR [0], ELR [], last known leader []; 100 records
#   turned on: no leader, ISR [], ELR [], last known leader []
#     after an unclean election by request: 100 records
# Hurts: operators who raise the features of an upgraded cluster during an outage, or with an unwatched partition that is down.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>elr-turned-on-while-down</artifactId><version>1</version>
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
  /** The partition lives on broker 0. Node 1 is the controller, and the broker that answers in the outage. */
  static final int PORT = Integer.parseInt(System.getenv("PORT")), STAYS = 1, CONTROLLER_PORT = PORT + 2;
  static final String CLUSTER = Uuid.randomUuid().toString(), TOPIC = "orders", FEATURE = "eligible.leader.replicas.version";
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
    String[] words = {"format", "--cluster-id", CLUSTER, "--config", file, "--feature", FEATURE + "=0"};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
  }

  static void start(int id) throws IOException {
    var node = new ProcessBuilder("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
        System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", HOME.resolve("node-" + id).toString())
        .redirectErrorStream(true).redirectOutput(HOME.resolve("log-" + id).toFile());
    synchronized (NODES) { if (!ended) NODES.put(id, node.start()); }
  }

  /** The process dies, and the controller notices. */
  static void kill(int id) throws Exception {
    NODES.get(id).destroyForcibly().waitFor();
    await("no leader", () -> partition().leader() == null);
  }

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

  static TopicPartitionInfo partition() throws Exception {
    return ADMIN.describeTopics(List.of(TOPIC)).allTopicNames().get().get(TOPIC).partitions().get(0);
  }

  static boolean hasLeader() throws Exception { var leader = partition().leader(); return leader != null && !leader.isEmpty(); }

  static String state() throws Exception {
    var now = partition();
    return (hasLeader() ? "a leader" : "no leader") + ", ISR " + ids(now.isr()) + ", ELR " + ids(now.elr())
        + ", last known leader " + ids(now.lastKnownElr());
  }

  static List<Integer> ids(List<Node> nodes) { return nodes.stream().map(Node::id).sorted().toList(); }

  /** Reads the topic from its beginning to its end. */
  static int records() {
    var partition = new TopicPartition(TOPIC, 0);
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
    for (int id : new int[] {STAYS, 0}) { format(id); start(id); }
    await("two brokers", () -> ADMIN.describeCluster().nodes().get().size() == 2);
    ADMIN.createTopics(List.of(new NewTopic(TOPIC, Map.of(0, List.of(0))))).all().get();
    await("a leader", Finding::hasLeader);
    try (var producer = new KafkaProducer<String, String>(CLIENT)) {
      for (int i = 0; i < 100; i++) producer.send(new ProducerRecord<>(TOPIC, "record " + i)).get();
    }
    kill(0);
    start(0);
    within(60, Finding::hasLeader);
    boolean isAsStated = says("left off:  a leader, ISR [0], ELR [], last known leader []; 100 records",
        "left off:  " + state() + "; " + records() + " records");
    kill(0);
    var on = new FeatureUpdate((short) 1, FeatureUpdate.UpgradeType.UPGRADE);
    ADMIN.updateFeatures(Map.of(FEATURE, on), new UpdateFeaturesOptions()).all().get();
    start(0);
    await("two brokers", () -> ADMIN.describeCluster().nodes().get().size() == 2);
    within(60, Finding::hasLeader);
    isAsStated &= says("turned on: no leader, ISR [], ELR [], last known leader []", "turned on: " + state());
    ADMIN.electLeaders(ElectionType.UNCLEAN, Set.of(new TopicPartition(TOPIC, 0))).all().get();
    await("a leader", Finding::hasLeader);
    isAsStated &= says("  after an unclean election by request: 100 records",
        "  after an unclean election by request: " + records() + " records");
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
