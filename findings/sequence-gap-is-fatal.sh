#!/usr/bin/env bash
# SURPRISE: after a broker has lost acknowledged records, an idempotent Java producer continues without an error, while an idempotent
# librdkafka producer raises a fatal error and refuses every later record.
#
# Seen 2026-12-28, Apache Kafka and its Java client 4.4.0 (one broker), confluent-kafka 2.16.2, OpenJDK 17.
# One would guess: enable.idempotence=true means the same in both libraries, and both implement KIP-360.
# What really happens: the broker returns with an older copy of its disk, as after a power loss, and rejects the next batch with
#   OUT_OF_ORDER_SEQUENCE_NUMBER. Java bumps its epoch and retries, so the application never learns of the loss. With librdkafka, the
#   application must create a new producer.
# Output seen (the offset or the error of each send; the third record is lost):
#   java:       0, 1, 2, 2, 3
#   librdkafka: 0, 1, 2, OUT_OF_ORDER_SEQUENCE_NUMBER, _FATAL
# Hurts: Python, Go and .NET applications that only log failed sends, and Java applications that expect an exception after a loss.
set -euo pipefail
T=$(mktemp -d); export T PORT=${PORT:-$((RANDOM % 200 * 100 + 20000))}
trap 'rm -rf "$T"' EXIT; trap 'exit 130' INT TERM
if ! compgen -G "${KAFKA_LIBS:-$T}/kafka_2.13-*.jar" >/dev/null; then
  KAFKA_LIBS=$T/libs
  cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>sequence-gap-is-fatal</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka_2.13</artifactId><version>4.4.0</version></dependency>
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
PROPERTIES
cat >"$T/Finding.java" <<'JAVA'
import java.util.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringSerializer;

/** Sends each line of its input, and prints its offset. */
public class Finding {
  public static void main(String[] none) throws Exception {
    Map<String, Object> config = Map.of("bootstrap.servers", "127.0.0.1:" + System.getenv("PORT"), "enable.idempotence", true,
        "max.block.ms", 300_000, "delivery.timeout.ms", 300_000);
    var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
    for (var input = new Scanner(System.in); input.hasNextLine(); )
      System.out.println(producer.send(new ProducerRecord<>("java", input.nextLine())).get().offset());
  }
}
JAVA
cat >"$T/finding.py" <<'PYTHON'
import atexit, os, shutil, signal, subprocess, sys
from confluent_kafka import KafkaException, Producer

os.chdir(os.environ["T"])
signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
seen = {"java": [], "librdkafka": []}

def start(*arguments, **options):
    process = subprocess.Popen([*sys.argv[1:], *arguments], text=True, **options)
    atexit.register(process.kill)
    return process

def send():
    print("value", file=java.stdin, flush=True)
    seen["java"].append(java.stdout.readline().strip())
    results = []
    try:
        producer.produce("librdkafka", b"value", on_delivery=lambda error, sent: results.append(error.name() if error else sent.offset()))
    except KafkaException as error:
        results.append(error.args[0].name())
    while not results:
        try:
            producer.poll(1)
        except KafkaException:
            pass  # poll() raises the fatal error too.
    seen["librdkafka"].append(str(results[0]))

start("kafka.tools.StorageTool", "format", "-t", "finding", "-c", "node", stdout=subprocess.DEVNULL).wait()
broker = start("kafka.Kafka", "node")
java = start("Finding.java", stdin=subprocess.PIPE, stdout=subprocess.PIPE)
producer = Producer({"bootstrap.servers": "127.0.0.1:" + os.environ["PORT"], "enable.idempotence": True, "log_level": 0})
send()
send()
broker.send_signal(signal.SIGSTOP)
shutil.copytree("disk", "older")
broker.send_signal(signal.SIGCONT)
send()
broker.kill()
broker.wait()
shutil.rmtree("disk")
os.rename("older", "disk")
start("kafka.Kafka", "node")
send()
send()
for library, results in seen.items():
    print(f"{library + ':':11}", ", ".join(results))
is_as_stated = seen == {"java": list("01223"), "librdkafka": [*"012", "OUT_OF_ORDER_SEQUENCE_NUMBER", "_FATAL"]}
print("AS STATED" if is_as_stated else "CHANGED: the lines above are not those of the statement")
sys.exit(not is_as_stated)
PYTHON
python3 -m venv "$T/venv"
"$T/venv/bin/pip" install --quiet --disable-pip-version-check confluent-kafka==2.16.2
timeout 600 "$T/venv/bin/python" "$T/finding.py" \
  java -Xmx400m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dorg.slf4j.simpleLogger.defaultLogLevel=off -cp "$(realpath "$KAFKA_LIBS")/*"
