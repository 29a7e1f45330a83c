#!/usr/bin/env bash
# SURPRISE: with group.protocol=streams an application whose source topic is missing is told so, unless it has set application.server.
# Then it ends with an error that seems to be the broker's.
#
# Seen 2026-12-25, Apache Kafka and Kafka Streams 4.4.0 (one broker, one instance), OpenJDK 17.
# One would guess: the address for interactive queries has no bearing on what is said of a missing topic (KIP-1071).
# What really happens: the coordinator responds to the heartbeat with UNKNOWN_SERVER_ERROR, not with the status MISSING_SOURCE_TOPICS.
# Prevented by creating all sources before the first instance starts.
# Output seen:
#   without application.server: MissingSourceTopicException
#   with application.server:    UnknownServerException
# Hurts: applications that handle MissingSourceTopicException, and users who misspell a topic and look for the fault in the cluster.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
BROKER=
finish() { [ -z "$BROKER" ] || { kill -9 "$BROKER" && wait "$BROKER"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if ! compgen -G "${KAFKA_LIBS:-$T}/kafka-streams-*.jar" >/dev/null; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>endpoint-and-missing-topic</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.4.0</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams</artifactId><version>4.4.0</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
XML
  mvn -q -B -f "$T/pom.xml" dependency:copy-dependencies -DoutputDirectory="$KAFKA_LIBS" >&2
fi
cat >"$T/node" <<PROPERTIES
process.roles=broker,controller
node.id=0
log.dirs=$T/disk
listeners=PLAINTEXT://127.0.0.1:$PORT,CONTROLLER://127.0.0.1:$((PORT + 1))
controller.listener.names=CONTROLLER
controller.quorum.voters=0@127.0.0.1:$((PORT + 1))
offsets.topic.num.partitions=1
offsets.topic.replication.factor=1
auto.create.topics.enable=false
PROPERTIES
cat >"$T/Finding.java" <<'JAVA'
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;

public class Finding {
  static final String SERVERS = "127.0.0.1:" + System.getenv("PORT");

  /** Starts an application whose source is not there, and says of what it ends. */
  static String fate(String name, String endpoint) throws Exception {
    var builder = new StreamsBuilder();
    builder.stream(name).foreach((key, value) -> {});
    var streams = new KafkaStreams(builder.build(), new StreamsConfig(Map.of("bootstrap.servers", SERVERS, "application.id", name,
        "state.dir", System.getenv("T") + "/state", "group.protocol", "streams", "application.server", endpoint)));
    var fate = new CompletableFuture<String>();
    streams.setUncaughtExceptionHandler(error -> {
      while (error.getCause() != null) error = error.getCause();
      fate.complete(error.getClass().getSimpleName());
      return StreamThreadExceptionResponse.SHUTDOWN_CLIENT;
    });
    streams.start();
    return fate.get();
  }

  public static void main(String[] none) throws Exception {
    String without = fate("plain", ""), with = fate("queryable", "localhost:8080");
    System.out.println("without application.server: " + without + "\nwith application.server:    " + with);
    boolean isAsStated = without.equals("MissingSourceTopicException") && with.equals("UnknownServerException");
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
JAVA=(java -Xmx400m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$KAFKA_LIBS/*")
"${JAVA[@]}" kafka.tools.StorageTool format -t finding -c "$T/node" >/dev/null
"${JAVA[@]}" kafka.Kafka "$T/node" & BROKER=$!
timeout 300 "${JAVA[@]}" "$T/Finding.java"
