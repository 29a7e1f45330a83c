#!/usr/bin/env bash
# SURPRISE: two replicas, every record on both, only clean stops, unclean elections forbidden. One broker comes back with a new,
# empty disk, and all records are gone, from the disk that was never touched too.
#
# Seen 2026-12-19, Apache Kafka 4.4.0 (one controller, two brokers, Java client), OpenJDK 17.
# One would guess: unclean.leader.election.enable=false means that a replica without the records is never elected while one that
#   has them all is there.
# What really happens: the broker that stopped last was the last member of the ISR, and stays the partition's only candidate. It
#   returns under its old id with an empty log, is elected, and the other replica truncates its log to match.
# Prevented by min.insync.replicas=2: then the one that stopped first is an eligible leader replica (KIP-966) and is elected.
# Output seen (3 runs alike):
#   min.insync.replicas=1: 100 acknowledged, broker 0 has a new disk, left: 0
#   min.insync.replicas=2: 100 acknowledged, broker 0 has a new disk, left: 100
# Hurts: operators who replace disks during a maintenance in which all brokers are down, on clusters with two replicas.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>replaced-disk</artifactId><version>1</version>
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
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.StringSerializer;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T"));
  static final int PORT = Integer.parseInt(System.getenv("PORT")), CONTROLLER = 2;
  static final String CLUSTER = Uuid.randomUuid().toString();
  static final Map<Integer, Process> NODES = new ConcurrentHashMap<>();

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

  static void newDisk(int id) throws Exception {
    try (var all = Files.walk(HOME.resolve("disk-" + id))) { all.sorted(Comparator.reverseOrder()).map(Path::toFile).forEach(File::delete); }
    format(id);
  }

  static void await(String what, Callable<Boolean> condition) throws Exception {
    for (long end = System.nanoTime() + 120_000_000_000L; ; Thread.sleep(200)) {
      try { if (condition.call()) return; } catch (ExecutionException notYet) { }
      if (System.nanoTime() > end) throw new TimeoutException(what);
    }
  }

  static List<Integer> isr(Admin admin, String topic) throws Exception {
    return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0).isr().stream().map(Node::id).sorted().toList();
  }

  static long round(Admin admin, Map<String, Object> client, int minIsr) throws Exception {
    String topic = "min-" + minIsr;
    var wanted = new NewTopic(topic, Map.of(0, List.of(0, 1))).configs(Map.of("min.insync.replicas", "" + minIsr));
    admin.createTopics(List.of(wanted)).all().get();
    await("both in sync", () -> isr(admin, topic).equals(List.of(0, 1)));
    int acked = 0;
    try (var producer = new KafkaProducer<String, String>(client)) {
      for (int i = 0; i < 100; i++) { producer.send(new ProducerRecord<>(topic, "record " + i)).get(); acked++; }
    }
    System.out.print("min.insync.replicas=" + minIsr + ": " + acked + " acknowledged, ");
    stop(1);
    await("broker 1 out of the ISR", () -> isr(admin, topic).equals(List.of(0)));
    stop(0);
    newDisk(0);
    start(0); start(1);
    await("both in sync again", () -> isr(admin, topic).equals(List.of(0, 1)));
    TopicPartition partition = new TopicPartition(topic, 0);
    long left = admin.listOffsets(Map.of(partition, OffsetSpec.latest())).partitionResult(partition).get().offset();
    System.out.println("broker 0 has a new disk, left: " + left);
    return left;
  }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> NODES.values().forEach(node -> node.destroyForcibly().onExit().join())));
    for (int id : new int[] {CONTROLLER, 0, 1}) { format(id); start(id); }
    Map<String, Object> client = Map.of("bootstrap.servers", "127.0.0.1:" + PORT + ",127.0.0.1:" + (PORT + 1), "acks", "all",
        "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class, "metadata.recovery.strategy", "rebootstrap");
    boolean isAsStated;
    try (Admin admin = Admin.create(client)) {
      await("two brokers", () -> admin.describeCluster().nodes().get().size() == 2);
      isAsStated = round(admin, client, 1) == 0 & round(admin, client, 2) == 100;
    }
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the numbers above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
