#!/usr/bin/env bash
# SURPRISE: if the controller's connection to ZooKeeper breaks between a write and its response, the partition stays broken although
# the write has succeeded and the session has survived.
#
# Seen 2026-12-30, Apache Kafka 3.9.2 with ZooKeeper 3.8.4 (one server, two brokers, Java client), OpenJDK 17.
# One would guess: Kafka retries every ZooKeeper request after a connection loss, so it recognises a write that was already applied.
# What really happens: the retry fails against its own first attempt, and the controller takes that for a conflict.
#   - Creating a partition's state fails with NodeExists. ZooKeeper names a leader, but no broker is told.
#   - An ISR expansion fails with BadVersion. ZooKeeper has the full ISR, but the controller's cache and the leader keep the old one,
#     and the leader does not try again. With min.insync.replicas=2 it refuses acks=all writes while both replicas are healthy.
#   A new controller repairs the first case and hides the second: Metadata shows a full ISR, but the leader ignores a state with
#   its own leader epoch and goes on refusing writes. A new leader epoch ends that.
# Output seen (2 runs alike, each line after up to 45 s; the first run ended before the last line):
#   created:                          ISR of 2 in ZooKeeper, 2 in Kafka, write ok
#   follower back:                    ISR of 2 in ZooKeeper, 2 in Kafka, write ok
#   follower back, response lost:     ISR of 2 in ZooKeeper, 1 in Kafka, write NotEnoughReplicasException
#   created, response lost:           ISR of 2 in ZooKeeper, 0 in Kafka, write TimeoutException
#   new controller, the new topic:    ISR of 2 in ZooKeeper, 2 in Kafka, write ok
#   new controller, the old topic:    ISR of 2 in ZooKeeper, 2 in Kafka, write NotEnoughReplicasException
#   follower restarted again:         ISR of 2 in ZooKeeper, 2 in Kafka, write ok
# Hurts: clusters that restart ZooKeeper servers, or lose the ensemble's leader, while topics are created or brokers rejoin.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 100 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_3_LIBS:-}" ]; then
  KAFKA_3_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>zookeeper-write-retry</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>3.9.2</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
XML
  mvn -q -B -f "$T/pom.xml" dependency:copy-dependencies -DoutputDirectory="$KAFKA_3_LIBS" >&2
fi
cat >"$T/Finding.java" <<'JAVA'
import java.io.*;
import java.net.*;
import java.nio.charset.StandardCharsets;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.*;
import kafka.server.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringSerializer;
import org.apache.kafka.common.utils.Time;
import org.apache.zookeeper.ZooKeeper;
import org.apache.zookeeper.server.*;

public class Finding {
  static final String HOME = System.getenv("T");
  /** Broker n listens on PORT + n. Broker 1 is the first controller. */
  static final int PORT = Integer.parseInt(System.getenv("PORT")), ZOOKEEPER = PORT + 3, PROXY = PORT + 4, WAIT_S = 45;
  static final String SERVERS = "127.0.0.1:" + (PORT + 1);
  /** The topic whose next write of a state loses its response. */
  static final AtomicReference<String> ARMED = new AtomicReference<>();
  static Admin admin;
  static ZooKeeper zookeeper;

  static void background(Callable<?> work) { new Thread(new FutureTask<>(work)).start(); }

  static Void forward(Socket client) throws Exception {
    var isMuted = new AtomicBoolean();
    try (client; var server = new Socket("127.0.0.1", ZOOKEEPER)) {
      background(() -> {
        var bytes = new byte[65536];
        for (int n; (n = server.getInputStream().read(bytes)) > 0 && !isMuted.get(); ) client.getOutputStream().write(bytes, 0, n);
        return null;
      });
      var in = new DataInputStream(client.getInputStream());
      var out = new DataOutputStream(server.getOutputStream());
      while (!isMuted.get()) {
        byte[] frame = in.readNBytes(in.readInt());
        String text = new String(frame, StandardCharsets.ISO_8859_1);
        isMuted.set(text.contains("/" + ARMED.get() + "/partitions/0/state") && text.contains("\"isr\""));
        out.writeInt(frame.length);
        out.write(frame);
      }
      ARMED.set(null);
      Thread.sleep(1000);
    }
    return null;
  }

  static KafkaServer start(int id) {
    var config = Map.of("broker.id", "" + id, "log.dirs", HOME + "/" + id, "listeners", "PLAINTEXT://127.0.0.1:" + (PORT + id),
        "zookeeper.connect", "127.0.0.1:" + PROXY, "log.cleaner.enable", "false", "auto.create.topics.enable", "false");
    var broker = new KafkaServer(new KafkaConfig(config), Time.SYSTEM, scala.Option.empty(), false);
    broker.startup();
    return broker;
  }

  static void create(String topic) {
    admin.createTopics(List.of(new NewTopic(topic, Map.of(0, List.of(1, 2))).configs(Map.of("min.insync.replicas", "2"))));
  }

  static int isrSize(String topic) throws InterruptedException {
    try {
      return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().get(0).isr().size();
    } catch (ExecutionException unknownTopic) {
      return 0;
    }
  }

  static String write(String topic) throws InterruptedException {
    Map<String, Object> config = Map.of("bootstrap.servers", SERVERS, "retries", 0, "max.block.ms", 3000);
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
      producer.send(new ProducerRecord<>(topic, "value")).get();
      return "ok";
    } catch (ExecutionException error) {
      return error.getCause().getClass().getSimpleName();
    }
  }

  /** Waits for a full ISR, then prints its size in ZooKeeper and in Kafka, and the result of an acks=all write. */
  static boolean says(String when, String topic, String stated) throws Exception {
    for (long end = System.nanoTime() + WAIT_S * 1_000_000_000L; System.nanoTime() < end && isrSize(topic) < 2; ) Thread.sleep(500);
    String state = new String(zookeeper.getData("/brokers/topics/" + topic + "/partitions/0/state", false, null));
    int stored = state.replaceAll(".*\\[(.*)].*", "$1").split(",").length;
    String seen = "ISR of " + stored + " in ZooKeeper, " + isrSize(topic) + " in Kafka, write " + write(topic);
    System.out.printf("%-34s%s%n", when + ":", seen);
    return seen.equals(stated);
  }

  static boolean run() throws Exception {
    var data = new File(HOME, "zookeeper");
    ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", ZOOKEEPER), 0).startup(new ZooKeeperServer(data, data, 2000));
    var proxy = new ServerSocket(PROXY, 50, InetAddress.getLoopbackAddress());
    background(() -> { while (true) { Socket client = proxy.accept(); background(() -> forward(client)); } });
    zookeeper = new ZooKeeper("127.0.0.1:" + ZOOKEEPER, 30000, event -> {});
    start(1);
    KafkaServer follower = start(2);
    admin = Admin.create(Map.of("bootstrap.servers", SERVERS));
    String healthy = "ISR of 2 in ZooKeeper, 2 in Kafka, write ok";
    create("rejoined");
    boolean isAsStated = says("created", "rejoined", healthy);
    for (boolean losesResponse : List.of(false, true)) {
      follower.shutdown();
      while (isrSize("rejoined") != 1) Thread.sleep(200);
      if (losesResponse) ARMED.set("rejoined");
      follower = start(2);
      isAsStated &= losesResponse
          ? says("follower back, response lost", "rejoined", "ISR of 2 in ZooKeeper, 1 in Kafka, write NotEnoughReplicasException")
          : says("follower back", "rejoined", healthy);
    }
    ARMED.set("new");
    create("new");
    isAsStated &= says("created, response lost", "new", "ISR of 2 in ZooKeeper, 0 in Kafka, write TimeoutException");
    zookeeper.delete("/controller", -1);
    isAsStated &= says("new controller, the new topic", "new", healthy);
    isAsStated &= says("new controller, the old topic", "rejoined", "ISR of 2 in ZooKeeper, 2 in Kafka, write NotEnoughReplicasException");
    follower.shutdown();
    start(2);
    return isAsStated & says("follower restarted again", "rejoined", healthy);
  }

  public static void main(String[] none) {
    try {
      boolean isAsStated = run();
      System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
      Runtime.getRuntime().halt(isAsStated ? 0 : 1);
    } catch (Throwable error) {
      error.printStackTrace();
      Runtime.getRuntime().halt(2);
    }
  }
}
JAVA
timeout 400 java -Xmx600m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_3_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
