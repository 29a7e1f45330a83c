#!/usr/bin/env bash
# SURPRISE: a broker registers, dies and boots again. If its first registration arrives late, it replaces the second one, and the broker
# that is running stays fenced until it is restarted.
#
# Seen 2026-12-24, Apache Kafka 4.4.0 (one controller, two brokers, Java client), OpenJDK 17.
# One would guess: a registration carries the incarnation of its process, so the controller tells an old one from a new one, or the broker
#   registers again when it is refused.
# What really happens: the controller refuses a second incarnation only while the first has a session, and a session begins with the first
#   heartbeat, not with the registration. The last registration wins. The running broker gets STALE_BROKER_EPOCH for ever: its
#   process runs, its log has a line for each heartbeat, and its replicas stay out of every ISR.
# The moment between registration and heartbeat is short. Here a pause of the broker that is longer than its session makes room for it.
# Output seen (3 runs alike):
#   after a pause:                         in the ISR again
#   after a pause and a late registration: not in the ISR after 60 s
#   after a restart:                       in the ISR again
# Hurts: monitoring that treats a running process as a working broker, after a crash loop or a stalled controller connection.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
JAVA_PID=
finish() { [ -z "$JAVA_PID" ] || { kill "$JAVA_PID" && wait "$JAVA_PID"; } 2>/dev/null || true; rm -rf "$T"; }
trap finish EXIT; trap 'exit 130' INT TERM
if [ ! -d "${KAFKA_LIBS:-}" ]; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>late-broker-registration</artifactId><version>1</version>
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
import java.net.Socket;
import java.nio.ByteBuffer;
import java.nio.file.*;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.message.BrokerRegistrationRequestData;
import org.apache.kafka.common.message.BrokerRegistrationRequestData.*;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.*;
import org.apache.kafka.controller.QuorumFeatures;

public class Finding {
  static final Path HOME = Path.of(System.getenv("T"));
  /** Node 2 is the controller, and the broker that answers. */
  static final int PORT = Integer.parseInt(System.getenv("PORT")), PAUSED = 0, STAYS = 2, CONTROLLER_PORT = PORT + 3;
  static final String CLUSTER = Uuid.randomUuid().toString(), TOPIC = "orders";
  static final Admin ADMIN = Admin.create(Map.of("bootstrap.servers", "127.0.0.1:" + (PORT + STAYS)));
  static final Map<Integer, Process> NODES = new HashMap<>();
  static boolean ended;

  static void format(int id) throws Exception {
    boolean stays = id == STAYS;
    String file = HOME.resolve("node-" + id).toString();
    Files.write(Path.of(file), List.of(
        "process.roles=broker" + (stays ? ",controller" : ""), "node.id=" + id, "log.dirs=" + HOME.resolve("disk-" + id),
        "broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500",
        "controller.quorum.voters=" + STAYS + "@127.0.0.1:" + CONTROLLER_PORT, "controller.listener.names=CONTROLLER",
        "listeners=PLAINTEXT://127.0.0.1:" + (PORT + id) + (stays ? ",CONTROLLER://127.0.0.1:" + CONTROLLER_PORT : "")));
    String[] words = {"format", "--cluster-id", CLUSTER, "--config", file};
    if (kafka.tools.StorageTool.execute(words, new PrintStream(OutputStream.nullOutputStream())) != 0) throw new IOException("format");
  }

  static void start(int id) throws IOException {
    var node = new ProcessBuilder("java", "-Xmx300m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp",
        System.getenv("KAFKA_LIBS") + "/*", "kafka.Kafka", HOME.resolve("node-" + id).toString())
        .redirectErrorStream(true).redirectOutput(HOME.resolve("log-" + id).toFile());
    synchronized (NODES) { if (!ended) NODES.put(id, node.start()); }
  }

  static void end() {
    synchronized (NODES) { ended = true; NODES.values().forEach(node -> node.destroyForcibly().onExit().join()); }
  }

  static void signal(String name) throws Exception {
    new ProcessBuilder("kill", "-" + name, "" + NODES.get(PAUSED).pid()).start().waitFor();
  }

  static boolean isInSync(int count) throws Exception {
    return ADMIN.describeTopics(List.of(TOPIC)).allTopicNames().get().get(TOPIC).partitions().get(0).isr().size() == count;
  }

  static boolean within(int seconds, Callable<Boolean> condition) throws Exception {
    for (long end = System.nanoTime() + seconds * 1_000_000_000L; System.nanoTime() < end; Thread.sleep(200)) {
      try { if (condition.call()) return true; } catch (ExecutionException notYet) { }
    }
    return false;
  }

  static void await(String what, Callable<Boolean> condition) throws Exception {
    if (!within(120, condition)) throw new TimeoutException(what);
  }

  /** What a process of this broker that is dead by now had sent. */
  static void registerLate() throws Exception {
    var data = new BrokerRegistrationRequestData().setBrokerId(PAUSED).setClusterId(CLUSTER).setIncarnationId(Uuid.randomUuid())
        .setLogDirs(List.of(Uuid.randomUuid()));
    data.listeners().add(new Listener().setName("PLAINTEXT").setHost("127.0.0.1").setPort(PORT + PAUSED));
    QuorumFeatures.defaultSupportedFeatureMap(true).forEach((name, range) -> data.features().add(
        new Feature().setName(name).setMinSupportedVersion(range.min()).setMaxSupportedVersion(range.max())));
    var request = new BrokerRegistrationRequest.Builder(data).build();
    var header = new RequestHeader(request.apiKey(), request.version(), "former-life", 1);
    try (var socket = new Socket("127.0.0.1", CONTROLLER_PORT)) {
      ByteBuffer bytes = request.serializeWithHeader(header);
      var out = new DataOutputStream(socket.getOutputStream());
      out.writeInt(bytes.remaining());
      out.write(bytes.array(), bytes.arrayOffset() + bytes.position(), bytes.remaining());
      var in = new DataInputStream(socket.getInputStream());
      var answer = (BrokerRegistrationResponse) AbstractResponse.parseResponse(ByteBuffer.wrap(in.readNBytes(in.readInt())), header);
      if (answer.data().errorCode() != Errors.NONE.code()) throw new IOException(Errors.forCode(answer.data().errorCode()).name());
    }
  }

  /** Longer than the broker's session. */
  static void pause(Callable<Void> meanwhile) throws Exception {
    signal("STOP");
    await("fenced", () -> isInSync(1));
    meanwhile.call();
    signal("CONT");
  }

  static boolean says(String stated, String seen) { System.out.println(seen); return seen.equals(stated); }

  static String state(boolean isBack) { return isBack ? "in the ISR again" : "not in the ISR after 60 s"; }

  public static void main(String[] none) throws Exception {
    Runtime.getRuntime().addShutdownHook(new Thread(Finding::end));
    for (int id : new int[] {STAYS, PAUSED}) { format(id); start(id); }
    await("two brokers", () -> ADMIN.describeCluster().nodes().get().size() == 2);
    ADMIN.createTopics(List.of(new NewTopic(TOPIC, Map.of(0, List.of(STAYS, PAUSED))))).all().get();
    await("two in sync", () -> isInSync(2));
    pause(() -> null);
    boolean isAsStated = says("after a pause:                         in the ISR again",
        "after a pause:                         " + state(within(60, () -> isInSync(2))));
    pause(() -> { registerLate(); return null; });
    isAsStated &= says("after a pause and a late registration: not in the ISR after 60 s",
        "after a pause and a late registration: " + state(within(60, () -> isInSync(2))));
    NODES.get(PAUSED).destroyForcibly().onExit().join();
    start(PAUSED);
    isAsStated &= says("after a restart:                       in the ISR again",
        "after a restart:                       " + state(within(60, () -> isInSync(2))));
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
timeout 400 java -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off \
  -cp "$KAFKA_LIBS/*" "$T/Finding.java" & JAVA_PID=$!
CODE=0; wait "$JAVA_PID" || CODE=$?; JAVA_PID=
exit "$CODE"
