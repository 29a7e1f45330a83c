#!/usr/bin/env bash
# SURPRISE: an idempotent producer writes six batches twice, though every node is healthy and the application has sent each once.
# It takes a clean leader change, and responses lost on two connections. If only those of the former leader are lost, there is no
# copy, but the partition stalls until delivery.timeout.ms, and a send fails whose record is in the log.
#
# Seen 2026-12-26, Apache Kafka 4.4.0 (one controller, three brokers, three replicas, min.insync.replicas=2, Java producer with its
#   defaults but for metadata.max.age.ms=1000: idempotent, acks=all, max.in.flight.requests.per.connection=5), OpenJDK 17.
# One would guess: a broker remembers a producer's last five batches and at most five are in flight, so it knows every retry.
# What really happens: the limit is per connection, not per partition. Batches 1 to 5 are written at broker 0, and their responses are
#   held up. The lead goes to broker 1, the producer learns of it and sends 6 there, which pushes 1 out of the broker's memory. Then
#   the stuck connections break, and the retry of 1 gets OUT_OF_ORDER_SEQUENCE_NUMBER.
#   If the response for 6 was lost too, the producer bumps its epoch (KIP-360), renumbers all six, and all are written again.
#   If 6 was acknowledged, it does not bump: it retries 1 in vain, with 2 to 5 waiting behind it, until 1 expires after two minutes.
#   (How many of 2 to 5 expire with it depends on timing.) A limit of 2 does not prevent that. A limit of 1 prevents both.
# Output seen:
#   sixth-lost: 5 in flight, 5 sent before the move and 1 after, 6 written by the break. Then:
#     broker 1, producer epoch 0, sequence 1: OUT_OF_ORDER_SEQUENCE_NUMBER
#     broker 1, producer epoch 1, sequence 0: offset 7
#     broker 1, producer epoch 1, sequence 1: offset 8
#     broker 1, producer epoch 1, sequence 2: offset 9
#     broker 1, producer epoch 1, sequence 3: offset 10
#     broker 1, producer epoch 1, sequence 4: offset 11
#     broker 1, producer epoch 1, sequence 5: offset 12
#     the sends from 1 on: [7, 8, 9, 10, 11, 12]
#     the log: [0, 1, 2, 3, 4, 5, 6, 1, 2, 3, 4, 5, 6]
#   sixth-acked: 5 in flight, 5 sent before the move and 1 after, 6 written by the break. Then:
#     broker 1, producer epoch 0, sequence 1: OUT_OF_ORDER_SEQUENCE_NUMBER
#     the send of 1 fails
#     the send of 2 fails
#     broker 1, producer epoch 0, sequence 2: offset 2
#     broker 1, producer epoch 0, sequence 3: offset 3
#     broker 1, producer epoch 0, sequence 4: offset 4
#     broker 1, producer epoch 0, sequence 5: offset 5
#     the sends from 1 on: [TimeoutException, TimeoutException, 3, 4, 5, 6]
#     the log: [0, 1, 2, 3, 4, 5, 6]
#   no-sixth: 5 in flight, 5 sent before the move and 0 after, 5 written by the break. Then:
#     ...
#     the sends from 1 on: [1, 2, 3, 4, 5]
#     the log: [0, 1, 2, 3, 4, 5]
#   limit-2: 2 in flight, 2 sent before the move and 4 after, 6 written by the break. Then:
#     ...
#     the sends from 1 on: [TimeoutException, TimeoutException, 3, 4, 5, 6]
#     the log: [0, 1, 2, 3, 4, 5, 6]
#   limit-1: 1 in flight, 1 sent before the move and 5 after, 1 written by the break. Then:
#     ...
#     the sends from 1 on: [1, 2, 3, 4, 5, 6]
#     the log: [0, 1, 2, 3, 4, 5, 6]
# Hurts: applications that rely on idempotence without transactions, when the lead moves while a connection to the former leader hangs.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 120 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>six-batches-double</artifactId><version>1</version>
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
  static final Map<String, Wire> WIRES = new ConcurrentHashMap<>();

  /** What the fronts do with one producer: the brokers whose answers they hold, the connections so stuck, the distinct answers. */
  record Wire(Set<Integer> holds, Set<Socket> stuck, CopyOnWriteArrayList<String> answers) { }

  static <V> Future<V> daemon(Callable<V> work) {
    var task = new FutureTask<>(work); Thread thread = new Thread(task); thread.setDaemon(true); thread.start();
    return task;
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

  /** The advertised address of a broker. It changes no byte, and passes requests on even while it holds answers back. */
  static void front(int id) throws IOException {
    ServerSocket door = new ServerSocket(PORT + FRONT + id, 50, InetAddress.getLoopbackAddress());
    daemon(() -> {
      while (true) {
        Socket near = door.accept();
        daemon(() -> {
          try (near; Socket far = new Socket("127.0.0.1", PORT + id)) {
            var asked = new LinkedBlockingQueue<ByteBuffer>();
            daemon(() -> { try (far) { while (true) { byte[] request = frame(near); asked.add(ByteBuffer.wrap(request)); write(far, request); } } });
            while (true) {
              byte[] answer = frame(far);
              if (!isHeld(id, near, asked.take(), ByteBuffer.wrap(answer))) write(near, answer);
            }
          }
        });
      }
    });
  }

  static boolean isHeld(int id, Socket near, ByteBuffer request, ByteBuffer answer) {
    RequestHeader header = RequestHeader.parse(request);
    Wire wire = WIRES.get(header.clientId());
    if (wire == null || header.apiKey() != ApiKeys.PRODUCE) return wire != null && wire.stuck.contains(near);
    var sent = ProduceRequest.parse(new ByteBufferAccessor(request), header.apiVersion()).data().topicData().iterator().next().partitionData().get(0);
    var told = ((ProduceResponse) AbstractResponse.parseResponse(answer, header)).data().responses().iterator().next().partitionResponses().get(0);
    var batch = ((MemoryRecords) sent.records()).firstBatch();
    Errors error = Errors.forCode(told.errorCode());
    if (wire.holds.contains(id)) wire.stuck.add(near);
    wire.answers.addIfAbsent("broker " + id + ", producer epoch " + batch.producerEpoch() + ", sequence " + batch.baseSequence() + ": "
        + (error == Errors.NONE ? "offset " + told.baseOffset() : error));
    return wire.stuck.contains(near);
  }

  static void start(int id) throws Exception {
    boolean isBroker = id != CONTROLLER;
    String file = HOME.resolve("node-" + id + ".properties").toString();
    Files.write(Path.of(file), List.of(
        "process.roles=" + (isBroker ? "broker" : "controller"), "node.id=" + id, "controller.listener.names=CONTROLLER",
        "controller.quorum.voters=" + CONTROLLER + "@127.0.0.1:" + (PORT + CONTROLLER),
        "advertised.listeners=" + (isBroker ? "PLAINTEXT://127.0.0.1:" + (PORT + FRONT + id) : "CONTROLLER://127.0.0.1:" + (PORT + CONTROLLER)),
        "listeners=" + (isBroker ? "PLAINTEXT" : "CONTROLLER") + "://127.0.0.1:" + (PORT + id), "log.dirs=" + HOME.resolve("disk-" + id),
        "min.insync.replicas=2"));
    String[] words = {"format", "--cluster-id", CLUSTER, "--config", file};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
    NODES.add(new ProcessBuilder("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
        System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", file).redirectErrorStream(true)
        .redirectOutput(HOME.resolve("log-" + id).toFile()).start());
  }

  static void await(String what, Callable<Boolean> condition) throws Exception {
    for (long end = System.nanoTime() + 120_000_000_000L; ; Thread.sleep(50)) {
      try { if (condition.call()) return; } catch (ExecutionException notYet) { }
      if (System.nanoTime() > end) throw new TimeoutException(what);
    }
  }

  static Map<String, Object> client() {
    return Map.of("bootstrap.servers", "127.0.0.1:" + (PORT + FRONT),
        "key.serializer", StringSerializer.class, "value.serializer", StringSerializer.class,
        "key.deserializer", StringDeserializer.class, "value.deserializer", StringDeserializer.class);
  }

  /** Only a broker that knows that it leads answers this. */
  static long end(Admin admin, TopicPartition of) throws Exception {
    return admin.listOffsets(Map.of(of, OffsetSpec.latest())).partitionResult(of).get().offset();
  }

  static Future<RecordMetadata> send(Producer<String, String> producer, TopicPartition to, String value) {
    return producer.send(new ProducerRecord<>(to.topic(), to.partition(), null, value));
  }

  /** Sends 0, then `before` batches whose answers are held, moves the lead, sends `after` more, and breaks the stuck connections. */
  static String story(Admin admin, String topic, int inFlight, int before, int after, boolean losesAfter) throws Exception {
    TopicPartition moved = new TopicPartition(topic, 0), other = new TopicPartition(topic, 1);
    admin.createTopics(List.of(new NewTopic(topic, Map.of(0, List.of(0, 1, 2), 1, List.of(2, 1, 0))))).all().get();
    await("the leaders", () -> end(admin, moved) == 0 && end(admin, other) == 0);
    var config = new HashMap<>(client());
    config.putAll(Map.of("client.id", topic, "max.in.flight.requests.per.connection", inFlight, "metadata.max.age.ms", 1000));
    var producer = new KafkaProducer<String, String>(config);
    send(producer, other, "gives the producer a connection to broker 2, for metadata").get();
    send(producer, moved, "0").get();
    Wire wire = new Wire(new CopyOnWriteArraySet<>(losesAfter ? Set.of(0, 1) : Set.of(0)), ConcurrentHashMap.newKeySet(), new CopyOnWriteArrayList<>());
    WIRES.put(topic, wire);
    List<Future<RecordMetadata>> sends = new ArrayList<>();
    for (int n = 1; n <= before + after; n++) {
      String value = "" + n;
      sends.add(producer.send(new ProducerRecord<>(topic, 0, null, value), (ok, e) -> { if (e != null) wire.answers.add("the send of " + value + " fails"); }));
      String mark = ": offset " + n;
      // One batch each. With a limit of 1 the producer keeps the later ones to itself, so the wait is bounded.
      for (int i = 0; i < (inFlight == 1 && n > 1 ? 20 : 200)
          && wire.answers.stream().noneMatch(line -> line.contains(mark)); i++) Thread.sleep(50);
      if (n != before) continue;
      admin.alterPartitionReassignments(Map.of(moved, Optional.of(new NewPartitionReassignment(List.of(1, 0, 2))))).all().get();
      admin.electLeaders(ElectionType.PREFERRED, Set.of(moved)).all().get();
      await("the news", () -> producer.partitionsFor(topic).stream().anyMatch(p -> p.partition() == 0 && p.leader() != null && p.leader().id() == 1));
      end(admin, moved);
    }
    Thread.sleep(500);
    wire.holds.clear();
    int written = wire.answers.size();
    wire.answers.clear();
    for (Socket socket : wire.stuck) socket.close();
    List<String> results = new ArrayList<>(), log = new ArrayList<>();
    for (var result : sends) {
      try { results.add("" + result.get().offset()); } catch (ExecutionException e) { results.add(e.getCause().getClass().getSimpleName()); }
    }
    producer.close();
    try (var consumer = new KafkaConsumer<String, String>(client())) {
      consumer.assign(List.of(moved));
      consumer.seek(moved, 0);
      long end = end(admin, moved);
      await("the log", () -> { consumer.poll(Duration.ofMillis(200)).forEach(record -> log.add(record.value())); return log.size() >= end; });
    }
    return "%s: %d in flight, %d sent before the move and %d after, %d written by the break. Then:\n  %s\n  the sends from 1 on: %s\n  the log: %s"
        .formatted(topic, inFlight, before, after, written, String.join("\n  ", wire.answers), results, log);
  }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(() -> NODES.forEach(node -> node.destroyForcibly().onExit().join())));
    for (int id = 0; id < 3; id++) front(id);
    for (int id = CONTROLLER; id >= 0; id--) start(id);
    Admin admin = Admin.create(client());
    await("three brokers", () -> admin.describeCluster().nodes().get().size() == 3);
    var stories = List.of(
        daemon(() -> story(admin, "sixth-lost", 5, 5, 1, true)), daemon(() -> story(admin, "sixth-acked", 5, 5, 1, false)),
        daemon(() -> story(admin, "no-sixth", 5, 5, 0, true)), daemon(() -> story(admin, "limit-2", 2, 2, 4, false)),
        daemon(() -> story(admin, "limit-1", 1, 1, 5, true)));
    String givesUp = "sequence 1: OUT_OF_ORDER.*on: .TimeoutException.* 6.\n  the log: .0, 1, 2, 3, 4, 5, 6.";
    var stated = List.of("sequence 1: OUT_OF_ORDER.*the log: .0, 1, 2, 3, 4, 5, 6, 1, 2, 3, 4, 5, 6.", givesUp,
        "on: .1, 2, 3, 4, 5.\n  the log: .0, 1, 2, 3, 4, 5.", givesUp, "on: .1, 2, 3, 4, 5, 6.\n  the log: .0, 1, 2, 3, 4, 5, 6.");
    boolean isAsStated = true;
    for (int i = 0; i < stories.size(); i++) {
      System.out.println(stories.get(i).get());
      isAsStated &= stories.get(i).get().matches("(?s).*" + stated.get(i));
    }
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
