#!/usr/bin/env bash
# SURPRISE: a consumer reads a record twice, at two offsets, that an idempotent producer was given once. It takes one lost response,
# and DeleteRecords and a move of the partition before the retry.
#
# Seen 2026-12-26, Apache Kafka 4.4.0 (one controller, three brokers, two replicas, min.insync.replicas=2, Java producer with its
#   defaults: idempotent, acks=all), OpenJDK 17.
# One would guess: a partition remembers a producer for producer.id.expiration.ms (a day), whichever replica leads it.
# What really happens: a replica learns of producers only from the batches that it copies. Here b is committed and read, but its response
#   does not reach the producer. The records that were read are deleted, and the partition is reassigned. The new replica begins at
#   the new start of the log, so it knows no producer, and it becomes the leader. It treats the retry of b as a new batch, although
#   the sequence is not 0. After the same move without DeleteRecords, the new leader detects the duplicate.
# Output seen:
#   b, without DeleteRecords:
#     broker 0, producer epoch 0, sequence 1: offset 1 (answer lost)
#     broker 2, producer epoch 0, sequence 1: offset 1
#     the one send succeeds with offset 1, the consumer has read [a, b]
#   b, with DeleteRecords:
#     broker 0, producer epoch 0, sequence 1: offset 1 (answer lost)
#     broker 2, producer epoch 0, sequence 1: offset 2
#     the one send succeeds with offset 2, the consumer has read [a, b, b]
# Hurts: applications that delete records as soon as they have read them, when a new replica becomes the leader while a retry is due.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 120 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>deleted-records-double</artifactId><version>1</version>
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
  static final int PORT = Integer.parseInt(System.getenv("PORT")), CONTROLLER = 3, FRONT = 20;
  static final String CLUSTER = Uuid.randomUuid().toString();
  static final List<Process> NODES = new CopyOnWriteArrayList<>();
  static final List<String> ANSWERS = new CopyOnWriteArrayList<>();
  static final Semaphore CUT = new Semaphore(0);
  static volatile boolean loseNext;

  static void daemon(Callable<?> work) { Thread thread = new Thread(new FutureTask<>(work)); thread.setDaemon(true); thread.start(); }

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
    if (isLost) CUT.acquire();
    return isLost;
  }

  static void start(int id) throws Exception {
    boolean isBroker = id != CONTROLLER;
    String file = HOME.resolve("node-" + id + ".properties").toString();
    Files.write(Path.of(file), List.of(
        "process.roles=" + (isBroker ? "broker" : "controller"), "node.id=" + id, "controller.listener.names=CONTROLLER",
        "controller.quorum.voters=" + CONTROLLER + "@127.0.0.1:" + (PORT + CONTROLLER),
        isBroker ? "advertised.listeners=PLAINTEXT://127.0.0.1:" + (PORT + FRONT + id) : "",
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

  static Map<String, Object> client() {
    return Map.of(
        "bootstrap.servers", IntStream.range(0, 3).mapToObj(id -> "127.0.0.1:" + (PORT + FRONT + id)).toList(),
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

  /** Sends a and b, and moves the partition while the answer for b is held up. Returns what a consumer reads. */
  static List<String> trial(Admin admin, String topic, boolean deletes) throws Exception {
    var partition = new TopicPartition(topic, 0);
    admin.createTopics(List.of(new NewTopic(topic, Map.of(0, List.of(0, 1))))).all().get();
    await("a leader", () -> end(admin, partition) == 0);
    try (var producer = new KafkaProducer<String, String>(client()); var consumer = new KafkaConsumer<String, String>(client())) {
      consumer.assign(List.of(partition));
      consumer.seek(partition, 0);
      producer.send(new ProducerRecord<>(topic, "a")).get();
      ANSWERS.clear();
      loseNext = true;
      Future<RecordMetadata> result = producer.send(new ProducerRecord<>(topic, "b"));
      List<String> read = readUpTo(2, consumer, partition);
      if (deletes) admin.deleteRecords(Map.of(partition, RecordsToDelete.beforeOffset(2))).all().get();
      admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(List.of(2, 1))))).all().get();
      await("broker 2 as the leader", () -> leader(admin, partition) == 2 && end(admin, partition) == 2);
      CUT.release();
      long offset = result.get().offset();
      read.addAll(readUpTo(end(admin, partition), consumer, partition));
      System.out.println("b, " + (deletes ? "with" : "without") + " DeleteRecords:");
      ANSWERS.forEach(line -> System.out.println("  " + line));
      System.out.println("  the one send succeeds with offset " + offset + ", the consumer has read " + read);
      return read;
    }
  }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> NODES.forEach(node -> node.destroyForcibly().onExit().join())));
    for (int id = 0; id < 3; id++) front(id);
    for (int id = CONTROLLER; id >= 0; id--) start(id);
    Admin admin = Admin.create(client());
    await("three brokers", () -> admin.describeCluster().nodes().get().size() == 3);
    List<String> kept = trial(admin, "kept", false), deleted = trial(admin, "deleted", true);
    boolean isAsStated = kept.equals(List.of("a", "b")) && deleted.equals(List.of("a", "b", "b"));
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
