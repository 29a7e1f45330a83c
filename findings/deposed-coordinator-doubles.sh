#!/usr/bin/env bash
# SURPRISE: an application that copies records in transactions, and after an abort goes back to its committed offset as Kafka's own
# example does, copies records twice. It takes no more than a broker that has lost its link to the controller.
#
# Seen 2026-12-26, Apache Kafka 4.4.0 (one controller, three brokers, three replicas, min.insync.replicas=2, Java client), OpenJDK 17.
# One would guess: Consumer.committed() waits for offsets that are not stable (KIP-447), so it never returns one that is older than
#   what the same application has committed in a transaction.
# What really happens: the broker that coordinated the group is fenced and does not know it. It keeps responding to the consumer's
#   heartbeats and OffsetFetch from what it had. The producer finds the new coordinator, which takes the member's offsets until the
#   session that it has given it ends. So the application commits at one coordinator, and fetches offsets from the other.
# Output seen:
#   committed in a transaction: 10, Consumer.committed() tells: 5
#   10 records, copies that read_committed delivers: 15
# Hurts: exactly-once applications that abort or rebuild their producer while their group's coordinator is isolated.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>deposed-coordinator</artifactId><version>1</version>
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
import java.net.*;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.serialization.*;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T"));
  static final int PORT = Integer.parseInt(System.getenv("PORT")), CONTROLLER = 3, LINK = 10;
  static final String CLUSTER = Uuid.randomUuid().toString();
  static final List<Process> NODES = new CopyOnWriteArrayList<>();
  static final TopicPartition IN = new TopicPartition("in", 0), OUT = new TopicPartition("out", 0);
  static volatile int cutOff = -1;

  static void daemon(Callable<?> work) { Thread thread = new Thread(new FutureTask<>(work)); thread.setDaemon(true); thread.start(); }

  /** The only way to the controller. The client id of a connection's first request ends with the id of the node that calls. */
  static void link() throws IOException {
    ServerSocket door = new ServerSocket(PORT + LINK, 50, InetAddress.getLoopbackAddress());
    daemon(() -> {
      while (true) {
        Socket near = door.accept();
        try {
          byte[] head = near.getInputStream().readNBytes(14), name = near.getInputStream().readNBytes(head[13]);
          Socket far = new Socket("127.0.0.1", PORT + CONTROLLER);
          far.getOutputStream().write(head); far.getOutputStream().write(name);
          int id = name[name.length - 1] - '0';
          pass(id, near, far); pass(id, far, near);
        } catch (IOException | IndexOutOfBoundsException notYet) { near.close(); }
      }
    });
  }

  static void pass(int id, Socket from, Socket to) {
    daemon(() -> {
      try (from; to) {
        byte[] bytes = new byte[65536];
        for (int n; (n = from.getInputStream().read(bytes)) > 0 && cutOff != id; ) to.getOutputStream().write(bytes, 0, n);
      }
      return null;
    });
  }

  static void start(int id) throws Exception {
    boolean isBroker = id != CONTROLLER;
    String file = HOME.resolve("node-" + id + ".properties").toString();
    Files.write(Path.of(file), List.of(
        "process.roles=" + (isBroker ? "broker" : "controller"), "node.id=" + id, "controller.listener.names=CONTROLLER",
        "controller.quorum.voters=" + CONTROLLER + "@127.0.0.1:" + (PORT + LINK),
        isBroker ? "" : "advertised.listeners=CONTROLLER://127.0.0.1:" + (PORT + LINK),
        "listeners=" + (isBroker ? "PLAINTEXT" : "CONTROLLER") + "://127.0.0.1:" + (PORT + id), "log.dirs=" + HOME.resolve("disk-" + id),
        "min.insync.replicas=2", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"));
    String[] words = {"format", "--cluster-id", CLUSTER, "--config", file};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
    NODES.add(new ProcessBuilder("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
        System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", file).redirectErrorStream(true)
        .redirectOutput(HOME.resolve("log-" + id).toFile()).start());
  }

  static void await(String what, Callable<Boolean> condition) throws Exception {
    for (long end = System.nanoTime() + 120_000_000_000L; ; Thread.sleep(200)) {
      try { if (condition.call()) return; } catch (ExecutionException notYet) { }
      if (System.nanoTime() > end) throw new TimeoutException(what);
    }
  }

  /** A client that begins at the brokers that are not cut off. */
  static Map<String, Object> client(Object... more) {
    Map<String, Object> config = new HashMap<>(Map.of(
        "bootstrap.servers", IntStream.range(0, 3).filter(id -> id != cutOff).mapToObj(id -> "127.0.0.1:" + (PORT + id)).toList(),
        "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class,
        "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class,
        "isolation.level", "read_committed", "auto.offset.reset", "earliest", "enable.auto.commit", false));
    for (int i = 0; i < more.length; i += 2) config.put((String) more[i], more[i + 1]);
    return config;
  }

  static int coordinator(Admin admin) throws Exception {
    return admin.describeConsumerGroups(List.of("copy")).all().get().get("copy").coordinator().id();
  }

  static Producer<String, String> copier() {
    var producer = new KafkaProducer<String, String>(client("transactional.id", "copy"));
    producer.initTransactions();
    return producer;
  }

  /** Copies the next five records in one transaction; returns the offset that it has committed. */
  static long copy(Consumer<String, String> consumer, Producer<String, String> producer) {
    producer.beginTransaction();
    for (int copied = 0; copied < 5; ) {
      for (var record : consumer.poll(Duration.ofMillis(200))) { producer.send(new ProducerRecord<>(OUT.topic(), record.value())); copied++; }
    }
    producer.sendOffsetsToTransaction(Map.of(IN, new OffsetAndMetadata(consumer.position(IN))), consumer.groupMetadata());
    producer.commitTransaction();
    return consumer.position(IN);
  }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> NODES.forEach(node -> node.destroyForcibly().onExit().join())));
    link();
    for (int id = CONTROLLER; id >= 0; id--) start(id);
    var consumer = new KafkaConsumer<String, String>(client("group.id", "copy", "max.poll.records", 1));
    int deposed;
    try (Admin admin = Admin.create(client()); var producer = new KafkaProducer<String, String>(client())) {
      await("three brokers", () -> admin.describeCluster().nodes().get().size() == 3);
      await("a coordinator", () -> admin.listConsumerGroupOffsets("copy").partitionsToOffsetAndMetadata().get().isEmpty());
      int now = admin.describeTopics(List.of("__consumer_offsets")).allTopicNames().get().get("__consumer_offsets").partitions().get(0).leader().id();
      var elsewhere = Map.of(0, List.of((now + 1) % 3, (now + 2) % 3, now));
      admin.createTopics(List.of(new NewTopic(IN.topic(), elsewhere), new NewTopic(OUT.topic(), elsewhere))).all().get();
      for (int i = 0; i < 10; i++) producer.send(new ProducerRecord<>(IN.topic(), "record " + i)).get();
      consumer.subscribe(List.of(IN.topic()));
      try (var copier = copier()) { copy(consumer, copier); }
      await("the first commit", () -> consumer.committed(Set.of(IN)).get(IN).offset() == 5);
      deposed = coordinator(admin);
    }
    cutOff = deposed;
    await("the fencing", () -> { try (Admin admin = Admin.create(client())) { return admin.describeCluster().nodes().get().size() == 2; } });
    try (Admin admin = Admin.create(client())) { await("another coordinator", () -> coordinator(admin) != deposed); }
    var copier = copier();
    long committed = copy(consumer, copier);
    copier.beginTransaction();
    copier.abortTransaction();
    long told = consumer.committed(Set.of(IN)).get(IN).offset();
    System.out.println("committed in a transaction: " + committed + ", Consumer.committed() tells: " + told);
    consumer.seek(IN, told);
    if (told < committed) copy(consumer, copier);
    var reader = new KafkaConsumer<String, String>(client());
    reader.assign(List.of(OUT));
    int copies = 0;
    for (long end = System.nanoTime() + 5_000_000_000L; System.nanoTime() < end; ) copies += reader.poll(Duration.ofMillis(200)).count();
    System.out.println("10 records, copies that read_committed delivers: " + copies);
    boolean isAsStated = committed == 10 && told == 5 && copies == 15;
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the numbers above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
