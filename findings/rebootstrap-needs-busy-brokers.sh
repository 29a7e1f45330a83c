#!/usr/bin/env bash
# SURPRISE: all brokers refuse connections, and a producer with metadata.recovery.strategy=rebootstrap goes on trying them, often
# for tens of seconds.
#
# Seen 2027-01-06, Apache Kafka 4.4.0 (one controller, three brokers, Java producer), OpenJDK 17.
# One would guess: KIP-899 returns to bootstrap.servers as soon as none of the known brokers can be reached.
# What really happens: all of them must be in reconnect backoff at the moment of a metadata refresh. Each refused connection also
#   delays the next refresh, so a broker for which the producer has no batches is usually out of backoff by then. Until the jitter
#   of the two backoffs brings them together, the producer keeps its metadata and accepts records, which expire. A producer with
#   batches for every broker rebootstraps soon, loses its metadata, and blocks in send().
# Output seen (the counts vary):
#   after 10 s, send() blocks in 5 of 10 producers that write to one broker, and in 9 of 10 that write to all three
#   after 20 s, send() blocks in 6 of 10 producers that write to one broker, and in 10 of 10 that write to all three
#   after 30 s, send() blocks in 9 of 10 producers that write to one broker, and in 10 of 10 that write to all three
# Hurts: producers of few partitions whose brokers have all been replaced. Only metadata.recovery.rebootstrap.trigger.ms (5 minutes)
#   bounds their wait, and that is longer than the default delivery.timeout.ms.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>rebootstrap-needs-busy-brokers</artifactId><version>1</version>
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
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.StringSerializer;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T"));
  static final int PORT = Integer.parseInt(System.getenv("PORT")), CONTROLLER = 3;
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

  static void await(String what, Callable<Boolean> condition) throws Exception {
    for (long end = System.nanoTime() + 120_000_000_000L; ; Thread.sleep(200)) {
      try { if (condition.call()) return; } catch (ExecutionException notYet) { }
      if (System.nanoTime() > end) throw new TimeoutException(what);
    }
  }

  /** Writes four records a second, to the partitions in turn, and notes when the current call of send() began. */
  static class Writer extends Thread {
    final KafkaProducer<String, String> producer;
    final int partitions;
    final AtomicInteger acked = new AtomicInteger();
    volatile long callStart = Long.MAX_VALUE;

    Writer(String servers, int partitions) {
      this.partitions = partitions;
      producer = new KafkaProducer<>(Map.of("bootstrap.servers", servers, "delivery.timeout.ms", 4000, "request.timeout.ms", 3000,
          "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class));
      setDaemon(true);
    }

    public void run() {
      for (int i = 0; ; i++) {
        callStart = System.currentTimeMillis();
        producer.send(new ProducerRecord<>("t", i % partitions, null, "record"), (stored, error) -> { if (error == null) acked.incrementAndGet(); });
        callStart = Long.MAX_VALUE;
        LockSupport.parkNanos(250_000_000);
      }
    }
  }

  static List<Writer> writers(String servers, int partitions) throws Exception {
    List<Writer> writers = new ArrayList<>();
    for (int i = 0; i < 10; i++) writers.add(new Writer(servers, partitions));
    writers.forEach(Thread::start);
    await("acknowledgements", () -> writers.stream().allMatch(writer -> writer.acked.get() > 10));
    return writers;
  }

  static long blocked(List<Writer> writers) {
    return writers.stream().filter(writer -> System.currentTimeMillis() - writer.callStart > 1000).count();
  }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> NODES.values().forEach(node -> node.destroyForcibly().onExit().join())));
    for (int id : new int[] {CONTROLLER, 0, 1, 2}) { format(id); start(id); }
    String servers = "127.0.0.1:" + PORT;
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", servers))) {
      await("three brokers", () -> admin.describeCluster().nodes().get().size() == 3);
      admin.createTopics(List.of(new NewTopic("t", Map.of(0, List.of(0), 1, List.of(1), 2, List.of(2))))).all().get();
    }
    List<Writer> toOne = writers(servers, 1), toAll = writers(servers, 3);
    for (int id = 0; id < 3; id++) NODES.get(id).destroyForcibly();
    boolean isAsStated = true;
    for (int seconds = 10; seconds <= 30; seconds += 10) {
      Thread.sleep(10_000); // The outage.
      System.out.println("after " + seconds + " s, send() blocks in " + blocked(toOne) + " of 10 producers that write to one broker, and in "
          + blocked(toAll) + " of 10 that write to all three");
      if (seconds == 10) isAsStated = blocked(toOne) < blocked(toAll) && blocked(toAll) >= 8;
    }
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the results above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
