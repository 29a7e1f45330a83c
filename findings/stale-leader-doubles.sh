#!/usr/bin/env bash
# SURPRISE: an idempotent producer writes a record twice, though no broker has lost anything and the application has sent it once.
# It takes one lost response, and a former leader that has lost its link to the controller.
#
# Seen 2026-12-26, Apache Kafka 4.4.0 (one controller, three brokers, three replicas, min.insync.replicas=2, Java producer with its
#   defaults: idempotent, acks=all), OpenJDK 17.
# One would guess: the producer's own retries never add a copy, because the leader knows a batch by its epoch and sequence.
# What really happens: while the producer is idle, the lead goes from broker 0 to broker 1, which is then cut off from the controller
#   and fenced, so the lead goes back. The producer has learnt nothing of this, and writes c and d to broker 0. The response for d is
#   lost with the connection. The producer asks broker 1 for metadata (it has a connection there, for another partition), is told of
#   a newer leader epoch than it knows, and retries at broker 1. That one lacks c, and returns OUT_OF_ORDER_SEQUENCE_NUMBER. The
#   producer bumps its epoch (KIP-360) and renumbers d. When the link is back, d reaches broker 0, which treats it as a new batch.
# Output seen:
#   b, sent in a healthy cluster:
#     broker 0, producer epoch 0, sequence 1: offset 1 (answer lost)
#     broker 0, producer epoch 0, sequence 1: offset 1
#   d, sent while broker 1 is cut off from the controller:
#     broker 0, producer epoch 0, sequence 3: offset 3 (answer lost)
#     broker 1, producer epoch 0, sequence 3: OUT_OF_ORDER_SEQUENCE_NUMBER
#     broker 1, producer epoch 1, sequence 0: NOT_LEADER_OR_FOLLOWER
#     broker 0, producer epoch 1, sequence 0: offset 4
#   the one send of d succeeds with offset 4
#   the log: [a, b, c, d, d]
# Hurts: applications that rely on idempotence without transactions, while clients can reach a broker that the controller cannot.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 120 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>stale-leader-doubles</artifactId><version>1</version>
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
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.protocol.*;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.common.serialization.*;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T"));
  static final int PORT = Integer.parseInt(System.getenv("PORT")), CONTROLLER = 3, LINK = 10, FRONT = 20;
  static final String CLUSTER = Uuid.randomUuid().toString();
  static final List<Process> NODES = new CopyOnWriteArrayList<>();
  static final List<String> ANSWERS = new CopyOnWriteArrayList<>();
  static final TopicPartition MOVED = new TopicPartition("t", 0), OTHER = new TopicPartition("t", 1);
  static volatile int cutOff = -1;
  static volatile boolean loseNext;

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

  static byte[] frame(Socket from) throws IOException {
    var in = new DataInputStream(from.getInputStream());
    byte[] body = new byte[in.readInt()];
    in.readFully(body);
    return body;
  }

  static void write(Socket to, byte[] body) throws IOException {
    to.getOutputStream().write(ByteBuffer.allocate(4 + body.length).putInt(body.length).put(body).array());
  }

  /** The advertised address of a broker. It changes no byte, notes the answers to Produce, and can lose one of them. */
  static void front(int id) throws IOException {
    ServerSocket door = new ServerSocket(PORT + FRONT + id, 50, InetAddress.getLoopbackAddress());
    daemon(() -> {
      while (true) {
        Socket near = door.accept();
        daemon(() -> {
          try (near; Socket far = new Socket("127.0.0.1", PORT + id)) {
            while (true) {
              byte[] request = frame(near);
              write(far, request);
              byte[] answer = frame(far);
              if (isLost(id, ByteBuffer.wrap(request), ByteBuffer.wrap(answer))) return null;
              write(near, answer);
            }
          }
        });
      }
    });
  }

  static boolean isLost(int id, ByteBuffer request, ByteBuffer answer) throws Exception {
    RequestHeader header = RequestHeader.parse(request);
    if (header.apiKey() != ApiKeys.PRODUCE) return false;
    var sent = ProduceRequest.parse(new ByteBufferAccessor(request), header.apiVersion()).data().topicData().iterator().next().partitionData().get(0);
    var told = ((ProduceResponse) AbstractResponse.parseResponse(answer, header)).data().responses().iterator().next().partitionResponses().get(0);
    var batch = ((MemoryRecords) sent.records()).firstBatch();
    Errors error = Errors.forCode(told.errorCode());
    boolean isLost = loseNext && error == Errors.NONE;
    if (isLost) loseNext = false;
    ANSWERS.add("broker " + id + ", producer epoch " + batch.producerEpoch() + ", sequence " + batch.baseSequence() + ": "
        + (error == Errors.NONE ? "offset " + told.baseOffset() : error) + (isLost ? " (answer lost)" : ""));
    return isLost;
  }

  static void start(int id) throws Exception {
    boolean isBroker = id != CONTROLLER;
    String file = HOME.resolve("node-" + id + ".properties").toString();
    Files.write(Path.of(file), List.of(
        "process.roles=" + (isBroker ? "broker" : "controller"), "node.id=" + id, "controller.listener.names=CONTROLLER",
        "controller.quorum.voters=" + CONTROLLER + "@127.0.0.1:" + (PORT + LINK),
        "advertised.listeners=" + (isBroker ? "PLAINTEXT://127.0.0.1:" + (PORT + FRONT + id) : "CONTROLLER://127.0.0.1:" + (PORT + LINK)),
        "listeners=" + (isBroker ? "PLAINTEXT" : "CONTROLLER") + "://127.0.0.1:" + (PORT + id), "log.dirs=" + HOME.resolve("disk-" + id),
        "min.insync.replicas=2"));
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
  static Map<String, Object> client() {
    return Map.of(
        "bootstrap.servers", IntStream.range(0, 3).filter(id -> id != cutOff).mapToObj(id -> "127.0.0.1:" + (PORT + FRONT + id)).toList(),
        "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class,
        "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);
  }

  static int leader(Admin admin, TopicPartition of) throws Exception {
    Node node = admin.describeTopics(List.of(of.topic())).allTopicNames().get().get(of.topic()).partitions().get(of.partition()).leader();
    return node == null ? -1 : node.id();
  }

  /** Only a broker that knows that it leads answers this. */
  static long end(Admin admin, TopicPartition of) throws Exception {
    return admin.listOffsets(Map.of(of, OffsetSpec.latest())).partitionResult(of).get().offset();
  }

  static List<String> readUpTo(long end, Consumer<String, String> consumer, TopicPartition from) throws Exception {
    List<String> values = new ArrayList<>();
    await("the records", () -> {
      consumer.poll(Duration.ofMillis(200)).forEach(record -> values.add(record.value()));
      return consumer.position(from) >= end;
    });
    return values;
  }

  static Future<RecordMetadata> send(Producer<String, String> producer, TopicPartition to, String value) {
    return producer.send(new ProducerRecord<>(to.topic(), to.partition(), null, value));
  }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> NODES.forEach(node -> node.destroyForcibly().onExit().join())));
    link();
    for (int id = 0; id < 3; id++) front(id);
    for (int id = CONTROLLER; id >= 0; id--) start(id);
    Producer<String, String> producer;
    try (Admin admin = Admin.create(client())) {
      await("three brokers", () -> admin.describeCluster().nodes().get().size() == 3);
      admin.createTopics(List.of(new NewTopic("t", Map.of(0, List.of(0, 1, 2), 1, List.of(1, 2, 0))))).all().get();
      await("the leaders", () -> end(admin, MOVED) == 0 && end(admin, OTHER) == 0);
      producer = new KafkaProducer<>(client());
      send(producer, OTHER, "gives the producer a connection to broker 1").get();
      send(producer, MOVED, "a").get();
      ANSWERS.clear();
      loseNext = true;
      send(producer, MOVED, "b").get();
      System.out.println("b, sent in a healthy cluster:");
      ANSWERS.forEach(line -> System.out.println("  " + line));

      admin.alterPartitionReassignments(Map.of(MOVED, Optional.of(new NewPartitionReassignment(List.of(1, 0, 2))))).all().get();
      admin.electLeaders(ElectionType.PREFERRED, Set.of(MOVED)).all().get();
      await("broker 1 as the leader", () -> leader(admin, MOVED) == 1);
      Thread.sleep(2000);
      end(admin, MOVED);
    }
    cutOff = 1;
    await("the fencing", () -> { try (Admin admin = Admin.create(client())) { return admin.describeCluster().nodes().get().size() == 2; } });
    Thread.sleep(2000);
    send(producer, MOVED, "c").get();
    ANSWERS.clear();
    loseNext = true;
    Future<RecordMetadata> result = send(producer, MOVED, "d");
    Thread.sleep(5000);
    cutOff = -1;
    long offset = result.get().offset();
    System.out.println("d, sent while broker 1 is cut off from the controller:");
    ANSWERS.forEach(line -> System.out.println("  " + line));
    System.out.println("the one send of d succeeds with offset " + offset);

    var consumer = new KafkaConsumer<String, String>(client());
    consumer.assign(List.of(MOVED));
    consumer.seek(MOVED, 0);
    List<String> log = readUpTo(offset + 1, consumer, MOVED);
    System.out.println("the log: " + log);
    boolean isAsStated = log.equals(List.of("a", "b", "c", "d", "d"))
        && ANSWERS.contains("broker 1, producer epoch 0, sequence 3: OUT_OF_ORDER_SEQUENCE_NUMBER");
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
