#!/usr/bin/env bash
# SURPRISE: a leader that a reassignment removes while it has no ZooKeeper session is still a leader after it has registered again.
#
# Seen 2026-12-31, Apache Kafka 3.9.2 with ZooKeeper 3.8.4 (one server, two brokers, Java client), OpenJDK 17.
# One would guess: a zombie leader ends when its broker is back in ZooKeeper, because the controller then sends it the current state.
# What really happens: the controller sends LeaderAndIsr only for the broker's current replicas, and does not repeat the StopReplica
#   that the broker has missed. The broker's Metadata names the new leader, but the broker goes on acknowledging acks=1 writes and
#   answering fetches without an error. Its clients have no reason to refresh their metadata before metadata.max.age.ms.
# Output seen (20 s after the broker has registered again; both topics had the same leader and clients):
#   kept:    Metadata of broker 2 names leader 1, write acknowledged, in the leader's log: true, consumer reads a new record: true
#   removed: Metadata of broker 2 names leader 1, write acknowledged, in the leader's log: false, consumer reads a new record: false
# Hurts: clusters in which a tool moves partitions away from a broker that seems dead, but has only lost ZooKeeper.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 100 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_3_LIBS:-}" ]; then
  KAFKA_3_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>zookeeper-removed-leader</artifactId><version>1</version>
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
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import kafka.server.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Time;
import org.apache.zookeeper.server.*;

public class Finding {
  static final String HOME = System.getenv("T");
  /** Broker n listens on PORT + n. Broker 1 is the controller, and broker 2 reaches ZooKeeper through the proxy. */
  static final int PORT = Integer.parseInt(System.getenv("PORT")), ZOOKEEPER = PORT + 3, PROXY = PORT + 4;
  static final String SERVERS = "127.0.0.1:" + (PORT + 1);
  static volatile boolean isCut;

  static void background(Callable<?> work) { new Thread(new FutureTask<>(work)).start(); }

  static void until(Callable<Boolean> condition) throws Exception { while (!condition.call()) Thread.sleep(200); }

  static Void copy(Socket from, Socket to) throws IOException {
    try (from; to) {
      var bytes = new byte[65536];
      for (int n; (n = from.getInputStream().read(bytes)) > 0 && !isCut; ) to.getOutputStream().write(bytes, 0, n);
    }
    return null;
  }

  static KafkaServer start(int id, int zookeeper) {
    var config = Map.of("broker.id", "" + id, "log.dirs", HOME + "/" + id, "listeners", "PLAINTEXT://127.0.0.1:" + (PORT + id),
        "zookeeper.connect", "127.0.0.1:" + zookeeper, "log.cleaner.enable", "false", "auto.leader.rebalance.enable", "false");
    var broker = new KafkaServer(new KafkaConfig(config), Time.SYSTEM, scala.Option.empty(), false);
    broker.startup();
    return broker;
  }

  static KafkaProducer<String, String> producer() {
    Map<String, Object> config = Map.of("bootstrap.servers", SERVERS, "acks", "1");
    return new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
  }

  /** Starts a consumer, and returns the values that it has read so far. */
  static Set<String> consume(String topic) {
    Set<String> values = ConcurrentHashMap.newKeySet();
    Map<String, Object> config = Map.of("bootstrap.servers", SERVERS, "auto.offset.reset", "earliest");
    background(() -> {
      var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
      consumer.assign(List.of(new TopicPartition(topic, 0)));
      while (true) consumer.poll(Duration.ofSeconds(1)).forEach(record -> values.add(record.value()));
    });
    return values;
  }

  /** A topic with a producer and a consumer that have used its first leader. */
  record Clients(String topic, KafkaProducer<String, String> writer, Set<String> read) {
    static Clients of(String topic) throws Exception {
      var clients = new Clients(topic, producer(), consume(topic));
      clients.writer.send(new ProducerRecord<>(topic, "first")).get();
      until(() -> clients.read.contains("first"));
      return clients;
    }

    /** Writes with the old producer and with a new one, and prints which records arrive. */
    boolean arrive(KafkaServer broker, boolean stated) throws Exception {
      writer.send(new ProducerRecord<>(topic, "old producer")).get();
      producer().send(new ProducerRecord<>(topic, "new producer")).get();
      Set<String> log = consume(topic);
      until(() -> log.contains("new producer"));
      Thread.sleep(10_000);
      int leader = broker.metadataCache().getPartitionInfo(topic, 0).get().leader();
      boolean isStored = log.contains("old producer"), isRead = read.contains("new producer");
      System.out.printf("%-9sMetadata of broker 2 names leader %d, write acknowledged, in the leader's log: %b, consumer reads a new record: %b%n",
          topic + ":", leader, isStored, isRead);
      return leader == 1 && isStored == stated && isRead == stated;
    }
  }

  static boolean run() throws Exception {
    var data = new File(HOME, "zookeeper");
    ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", ZOOKEEPER), 0).startup(new ZooKeeperServer(data, data, 2000));
    var proxy = new ServerSocket(PROXY, 50, InetAddress.getLoopbackAddress());
    background(() -> {
      while (true) {
        Socket client = proxy.accept(), server = new Socket("127.0.0.1", ZOOKEEPER);
        background(() -> copy(client, server));
        background(() -> copy(server, client));
      }
    });
    KafkaServer controller = start(1, ZOOKEEPER), leader = start(2, PROXY);
    Admin admin = Admin.create(Map.of("bootstrap.servers", SERVERS));
    for (String topic : List.of("kept", "removed")) admin.createTopics(List.of(new NewTopic(topic, Map.of(0, List.of(2, 1))))).all().get();
    Clients kept = Clients.of("kept"), removed = Clients.of("removed");
    isCut = true;
    until(() -> !controller.metadataCache().hasAliveBroker(2));
    var target = Optional.of(new NewPartitionReassignment(List.of(1)));
    Admin.create(Map.of("bootstrap.servers", SERVERS)).alterPartitionReassignments(Map.of(new TopicPartition("removed", 0), target)).all().get();
    until(() -> controller.metadataCache().getPartitionInfo("removed", 0).get().replicas().equals(List.of(1)));
    isCut = false;
    until(() -> controller.metadataCache().hasAliveBroker(2));
    Thread.sleep(20_000);
    return kept.arrive(leader, true) & removed.arrive(leader, false);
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
