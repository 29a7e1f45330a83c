#!/usr/bin/env bash
# SURPRISE: with `EmitStrategy.onWindowClose()`, the final result of a window is never emitted if the record that closes it comes
# after a pause. No record is late, and nothing fails.
#
# Seen 2026-12-31, Kafka Streams 4.4.0 (TopologyTestDriver, tumbling windows of one minute without grace, no record cache), OpenJDK 17.
# One would guess: every window with a record has one final result, as with `suppress(untilWindowCloses(...))` (KIP-825).
# What really happens: the closing record is first written to the window store. That moves the store's retention, which is by default
#   the size plus the grace period, past the old window. The scan for closed windows then no longer finds it.
#   With the default cache, the same records lose nothing in the test driver. ksqlDB's `EMIT FINAL` uses this strategy, and its own tests expect the loss.
# Prevented by a retention that is longer than any pause of the input, or by `suppress`.
# Output seen (the minutes in which the emitted windows start, for records in minutes 0, 1, 5 and 6):
#   suppress:           [0, 1, 5]
#   on window close:    [0, 5]
#   with a day to keep: [0, 1, 5]
# Hurts: alerts and billing on topics that are sometimes quiet.
set -euo pipefail
T=$(mktemp -d)
trap 'rm -rf "$T"' EXIT
cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>final-result-lost-to-retention</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-streams-test-utils</artifactId><version>4.4.0</version></dependency>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>1.7.36</version></dependency>
  </dependencies>
</project>
XML
mvn -q -B -f "$T/pom.xml" dependency:copy-dependencies -DoutputDirectory="$T/libs" >&2
cat >"$T/Finding.java" <<'JAVA'
import java.time.Duration;
import java.util.*;
import java.util.function.Function;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.common.utils.Bytes;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;
import org.apache.kafka.streams.state.WindowStore;

public class Finding {
  static String emitted(Function<TimeWindowedKStream<String, String>, KTable<Windowed<String>, Long>> finals) {
    var builder = new StreamsBuilder();
    var minutes = new ArrayList<Long>();
    finals.apply(builder.<String, String>stream("in").groupByKey(Grouped.with(Serdes.String(), Serdes.String())).windowedBy(TimeWindows.ofSizeWithNoGrace(Duration.ofMinutes(1))))
        .toStream().foreach((key, count) -> minutes.add(key.window().start() / 60_000));
    var config = new Properties();
    config.putAll(Map.of("statestore.cache.max.bytes", 0, "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
    try (var driver = new TopologyTestDriver(builder.build(), config)) {
      var in = driver.createInputTopic("in", new StringSerializer(), new StringSerializer());
      for (long minute : List.of(0, 1, 5, 6)) {
        driver.advanceWallClockTime(Duration.ofMinutes(1));
        in.pipeInput("key", "value", minute * 60_000);
      }
    }
    return minutes.toString();
  }

  public static void main(String[] none) {
    var day = Materialized.<String, Long, WindowStore<Bytes, byte[]>>as("counts").withRetention(Duration.ofDays(1));
    var seen = List.of(
        emitted(windows -> windows.count().suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded()))),
        emitted(windows -> windows.emitStrategy(EmitStrategy.onWindowClose()).count()),
        emitted(windows -> windows.emitStrategy(EmitStrategy.onWindowClose()).count(day)));
    System.out.printf("suppress:           %s%non window close:    %s%nwith a day to keep: %s%n", seen.toArray());
    boolean isAsStated = seen.equals(List.of("[0, 1, 5]", "[0, 5]", "[0, 1, 5]"));
    System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
    System.exit(isAsStated ? 0 : 1);
  }
}
JAVA
java -Xmx400m -Djava.io.tmpdir="$T" -Dorg.slf4j.simpleLogger.defaultLogLevel=error -cp "$T/libs/*" "$T/Finding.java"
