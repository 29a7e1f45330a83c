#!/usr/bin/env bash
# SURPRISE: a reassignment that replaces a running one can never complete, or completes with other replicas than it names.
#
# Seen 2027-01-05, Apache Kafka 4.4.0 (one combined node and one broker, Java admin client), OpenJDK 17.
# One would guess: the second AlterPartitionReassignments request decides the final replicas.
# What really happens: the controller compares the new target with all current replicas, and overwrites the lists of adding and removing
#   replicas only with lists that are not empty. Both partitions below begin on broker 0 and are reassigned to broker 1, which is down.
#   Partition 0 is then reassigned back to [0]: broker 1 is now both added and removed, and the reassignment stays even when it is in
#   sync. Partition 1 is reassigned to [0, 1]: broker 0 is still removed, and the partition ends with one replica.
# Output seen:
#   back to [0]: replicas [0, 1], adding [1], removing [1]
#   on to [0, 1]: replicas [1], no reassignment
# Hurts: operators who correct a reassignment by submitting another one. Cancel the first one instead.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 120 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>replaced-reassignment</artifactId><version>1</version>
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
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T"));
  static final int PORT = Integer.parseInt(System.getenv("PORT"));
  static final String CLUSTER = Uuid.randomUuid().toString();

  static Path format(int id) throws Exception {
    String client = "PLAINTEXT://127.0.0.1:" + (PORT + id), controller = "127.0.0.1:" + (PORT + 9);
    Path config = Files.write(HOME.resolve(id + ".properties"), List.of("node.id=" + id, "controller.listener.names=CONTROLLER",
        "process.roles=" + (id == 0 ? "broker,controller" : "broker"), "controller.quorum.voters=0@" + controller,
        "log.dirs=" + HOME.resolve("disk-" + id), "listeners=" + client + (id == 0 ? ",CONTROLLER://" + controller : "")));
    String[] words = {"format", "--cluster-id", CLUSTER, "--config", config.toString()};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
    return config;
  }

  static Process start(Path config) throws IOException {
    Process node = new ProcessBuilder("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
        System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", config.toString()).redirectErrorStream(true)
        .redirectOutput(ProcessBuilder.Redirect.DISCARD).start();
    Runtime.getRuntime().addShutdownHook(new Thread(() -> node.destroyForcibly().onExit().join()));
    return node;
  }

  static void reassign(Admin admin, int partition, Integer... replicas) throws Exception {
    var target = Optional.of(new NewPartitionReassignment(List.of(replicas)));
    admin.alterPartitionReassignments(Map.of(new TopicPartition("t", partition), target)).all().get();
  }

  static List<TopicPartitionInfo> partitions(Admin admin) throws Exception {
    return admin.describeTopics(List.of("t")).allTopicNames().get().get("t").partitions();
  }

  static String describe(Admin admin, int partition) throws Exception {
    var running = admin.listPartitionReassignments().reassignments().get().get(new TopicPartition("t", partition));
    String state = running == null ? "no reassignment" : "adding " + running.addingReplicas() + ", removing " + running.removingReplicas();
    return "replicas " + partitions(admin).get(partition).replicas().stream().map(Node::id).toList() + ", " + state;
  }

  public static void main(String[] none) throws Exception {
    Path second = format(1);
    start(format(0));
    Process broker = start(second);
    List<String> seen;
    try (Admin admin = Admin.create(Map.of("bootstrap.servers", "127.0.0.1:" + PORT, "default.api.timeout.ms", 120_000))) {
      while (admin.describeCluster().nodes().get().size() < 2) Thread.sleep(200);
      admin.createTopics(List.of(new NewTopic("t", Map.of(0, List.of(0), 1, List.of(0))))).all().get();
      broker.destroy();
      broker.waitFor();
      reassign(admin, 0, 1);
      reassign(admin, 1, 1);
      reassign(admin, 0, 0);
      reassign(admin, 1, 0, 1);
      start(second);
      while (!partitions(admin).stream().allMatch(it -> it.isr().containsAll(it.replicas()))) Thread.sleep(200);
      seen = List.of("back to [0]: " + describe(admin, 0), "on to [0, 1]: " + describe(admin, 1));
    }

    seen.forEach(System.out::println);
    boolean isAsStated = seen.equals(List.of(
        "back to [0]: replicas [0, 1], adding [1], removing [1]",
        "on to [0, 1]: replicas [1], no reassignment"));
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 600 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
