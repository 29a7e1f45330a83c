#!/usr/bin/env bash
# SURPRISE: a broker that was down while a reassignment removed its replica cannot host a later topic of the same name, even after a restart.
#
# Seen 2027-01-01, Apache Kafka 3.9.2 with ZooKeeper 3.8.4 (one server, two brokers), OpenJDK 17.
# One would guess: deleting a topic while all brokers run leaves nothing of it, and a new topic id replaces an old log, as with KRaft.
# What really happens: the deletion reaches only the current replicas. The broker keeps the old log, and refuses the new partition
#   because of its topic id. CreateTopics succeeds, and the replica drops out of the ISR.
# Output seen (the ISR 15 s after each step; both topics were deleted and created with the replicas 1 and 2):
#   created: kept [1, 2], removed [1]
#   restarted: kept [1, 2], removed [1]
# Hurts: the new topic stays under-replicated for a reason that may be months old.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 100 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_3_LIBS:-}" ]; then
  KAFKA_3_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>zookeeper-stray-replica</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>3.9.2</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
XML
  mvn -q -B -f "$T/pom.xml" dependency:copy-dependencies -DoutputDirectory="$KAFKA_3_LIBS" >&2
fi
cat >"$T/Finding.java" <<'JAVA'
import java.io.File;
import java.net.InetSocketAddress;
import java.util.*;
import java.util.concurrent.Callable;
import kafka.server.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.utils.Time;
import org.apache.zookeeper.server.*;

public class Finding {
  static final String HOME = System.getenv("T");
  /** ZooKeeper listens on PORT, and broker n on PORT + n. */
  static final int PORT = Integer.parseInt(System.getenv("PORT"));
  static final List<String> TOPICS = List.of("kept", "removed");

  static void until(Callable<Boolean> condition) throws Exception { while (!condition.call()) Thread.sleep(200); }

  static KafkaServer start(int id) {
    var config = Map.of("broker.id", "" + id, "log.dirs", HOME + "/" + id, "listeners", "PLAINTEXT://127.0.0.1:" + (PORT + id),
        "zookeeper.connect", "127.0.0.1:" + PORT, "log.cleaner.enable", "false", "replica.lag.time.max.ms", "5000");
    var broker = new KafkaServer(new KafkaConfig(config), Time.SYSTEM, scala.Option.empty(), false);
    broker.startup();
    return broker;
  }

  static void create(Admin admin) throws Exception {
    admin.createTopics(TOPICS.stream().map(topic -> new NewTopic(topic, Map.of(0, List.of(1, 2)))).toList()).all().get();
  }

  static boolean isOnlyRemovedOutOfSync(String step, KafkaServer broker) throws Exception {
    Thread.sleep(15_000);
    var isrs = TOPICS.stream().map(topic -> broker.metadataCache().getPartitionInfo(topic, 0).get().isr()).toList();
    System.out.printf("%s: kept %s, removed %s%n", step, isrs.get(0), isrs.get(1));
    return isrs.equals(List.of(List.of(1, 2), List.of(1)));
  }

  static boolean run() throws Exception {
    var data = new File(HOME, "zookeeper");
    ServerCnxnFactory.createFactory(new InetSocketAddress("127.0.0.1", PORT), 0).startup(new ZooKeeperServer(data, data, 2000));
    KafkaServer controller = start(1), follower = start(2);
    Admin admin = Admin.create(Map.of("bootstrap.servers", "127.0.0.1:" + (PORT + 1)));
    until(() -> controller.metadataCache().hasAliveBroker(2));
    create(admin);
    until(() -> new File(HOME, "2/removed-0/partition.metadata").exists());
    follower.shutdown();
    until(() -> !controller.metadataCache().hasAliveBroker(2));
    var target = Optional.of(new NewPartitionReassignment(List.of(1)));
    admin.alterPartitionReassignments(Map.of(new TopicPartition("removed", 0), target)).all().get();
    until(() -> controller.metadataCache().getPartitionInfo("removed", 0).get().replicas().equals(List.of(1)));
    follower = start(2);
    until(() -> controller.metadataCache().hasAliveBroker(2));
    admin.deleteTopics(TOPICS).all().get();
    until(() -> controller.zkClient().getTopicDeletions().isEmpty());
    create(admin);
    boolean isAsStated = isOnlyRemovedOutOfSync("created", controller);
    follower.shutdown();
    start(2);
    return isAsStated & isOnlyRemovedOutOfSync("restarted", controller);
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
