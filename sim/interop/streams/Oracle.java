import static java.time.Duration.ofMillis;

import com.fasterxml.jackson.databind.*;
import java.nio.file.*;
import java.util.*;
import java.util.function.Function;
import java.util.stream.Collectors;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/** Each query in SQL and in the library's DSL. A value is a letter and a digit: "x7". Times are small, so that bounds are hit. */
public class Oracle {
  record Input(String topic, String key, String value, long timestamp) {}

  /** `key` has the window, if there is one. */
  record Output(String key, String value, long timestamp) {}

  /** `sql` reads the streams a and b, and the tables s and t. */
  record Case(String name, String sql, Function<Sources, KStream<?, ?>> dsl) {
    List<String> topics() { return List.of("a", "b", "s", "t").stream().filter(one -> sql.matches(".*(FROM|JOIN) " + one + " .*")).toList(); }
    String topic(String own) { return name + "-" + own; }
  }

  record Sources(StreamsBuilder builder, Case of) {
    KStream<String, String> stream(String name) { return builder.stream(of.topic(name)); }
    KTable<String, String> table(String name) { return builder.table(of.topic(name), Materialized.as(of.topic(name))); }
    KGroupedStream<String, String> byKey() { return stream("a").groupByKey(Grouped.with(Serdes.String(), Serdes.String())); }
  }

  static String letter(String value) { return value == null || value.startsWith("-") ? null : value.substring(0, 1); }
  static String plus(String sum, String value, int times) { return "" + (Long.parseLong(sum) + (value == null ? 0 : times * (value.charAt(1) - '0'))); }

  static final String SUM = "SUM(CAST(SUBSTRING(v, 2) AS INT))", LETTER = "NULLIF(SUBSTRING(%s.v, 1, 1), '-')";
  static final Aggregator<String, String, String> ADD = (key, value, sum) -> plus(sum, value, 1);
  static final ValueJoiner<String, String, String> BOTH = (left, right) -> left + right;
  static final JoinWindows NEAR = JoinWindows.ofTimeDifferenceAndGrace(ofMillis(9), ofMillis(4)).before(ofMillis(5));
  static final String WITHIN = " b WITHIN (5 MS, 9 MS) GRACE PERIOD 4 MS ON a.k = b.k";
  static final TimeWindows TEN = TimeWindows.ofSizeAndGrace(ofMillis(10), ofMillis(4));
  static final SessionWindows SESSIONS = SessionWindows.ofInactivityGapAndGrace(ofMillis(6), ofMillis(4));
  static final SlidingWindows SLIDING = SlidingWindows.ofTimeDifferenceAndGrace(ofMillis(25), ofMillis(4));
  static String window(String kind) { return " FROM a WINDOW " + kind + ", GRACE PERIOD 4 MS) GROUP BY k"; }
  static KStream<?, ?> finals(KTable<Windowed<String>, Long> counts) { return counts.suppress(Suppressed.untilWindowCloses(Suppressed.BufferConfig.unbounded())).toStream(); }
  static KStream<?, ?> onClose(TimeWindowedKStream<String, String> windows) { return windows.emitStrategy(EmitStrategy.onWindowClose()).count().toStream(); }

  static final List<Case> CASES = List.of(
      new Case("having", "COUNT(*) FROM a GROUP BY k HAVING COUNT(*) % 4 > 1", in -> in.byKey().count().filter((key, n) -> n % 4 > 1).toStream()),
      new Case("regrouped", SUM + " FROM a GROUP BY " + LETTER.formatted("a"), in -> in.stream("a").groupBy((key, value) -> letter(value)).aggregate(() -> "0", ADD).toStream()),
      new Case("table-filter", "v FROM s WHERE v < 'y'", in -> in.table("s").filter((key, value) -> value.compareTo("y") < 0).toStream()),
      new Case("table-regrouped", SUM + " FROM s GROUP BY " + LETTER.formatted("s"),
          in -> in.table("s").groupBy((key, value) -> KeyValue.pair(letter(value), value)).aggregate(() -> "0", ADD, (key, value, sum) -> plus(sum, value, -1)).toStream()),
      new Case("hopping", SUM + window("HOPPING (SIZE 10 MS, ADVANCE BY 3 MS"), in -> in.byKey().windowedBy(TEN.advanceBy(ofMillis(3))).aggregate(() -> "0", ADD).toStream()),
      new Case("sliding", SUM + window("SLIDING (SIZE 25 MS"), in -> in.byKey().windowedBy(SLIDING).aggregate(() -> "0", ADD).toStream()),
      new Case("session", "COUNT(*)" + window("SESSION (6 MS"), in -> in.byKey().windowedBy(SESSIONS).count().toStream()),
      new Case("tumbling-suppressed", "COUNT(*)" + window("TUMBLING (SIZE 10 MS, RETENTION 1 DAY") + " EMIT FINAL", in -> finals(in.byKey().windowedBy(TEN).count())),
      // Windows of 3 ms leave their retention of 7 ms before many of them close.
      new Case("tumbling-final", "COUNT(*)" + window("TUMBLING (SIZE 3 MS") + " EMIT FINAL", in -> onClose(in.byKey().windowedBy(TimeWindows.ofSizeAndGrace(ofMillis(3), ofMillis(4))))),
      new Case("hopping-final", "COUNT(*)" + window("HOPPING (SIZE 10 MS, ADVANCE BY 3 MS") + " EMIT FINAL", in -> onClose(in.byKey().windowedBy(TEN.advanceBy(ofMillis(3))))),
      new Case("sliding-final", "COUNT(*)" + window("SLIDING (SIZE 25 MS") + " EMIT FINAL", in -> finals(in.byKey().windowedBy(SLIDING).count())),
      new Case("session-final", "COUNT(*)" + window("SESSION (6 MS") + " EMIT FINAL", in -> finals(in.byKey().windowedBy(SESSIONS).count())),
      new Case("streams-inner", "a.v + b.v FROM a JOIN" + WITHIN, in -> in.stream("a").join(in.stream("b"), BOTH, NEAR)),
      new Case("streams-left", "a.v + b.v FROM a LEFT JOIN" + WITHIN, in -> in.stream("a").leftJoin(in.stream("b"), BOTH, NEAR)),
      new Case("streams-outer", "a.v + b.v FROM a FULL JOIN" + WITHIN, in -> in.stream("a").outerJoin(in.stream("b"), BOTH, NEAR)),
      new Case("lookup-inner", "a.v + t.v FROM a JOIN t ON a.k = t.k", in -> in.stream("a").join(in.table("t"), BOTH)),
      new Case("lookup-left", "a.v + t.v FROM a LEFT JOIN t ON a.k = t.k", in -> in.stream("a").leftJoin(in.table("t"), BOTH)),
      new Case("tables-inner", "s.v + t.v FROM s JOIN t ON s.k = t.k", in -> in.table("s").join(in.table("t"), BOTH).toStream()),
      new Case("tables-left", "s.v + t.v FROM s LEFT JOIN t ON s.k = t.k", in -> in.table("s").leftJoin(in.table("t"), BOTH).toStream()),
      new Case("tables-outer", "s.v + t.v FROM s FULL JOIN t ON s.k = t.k", in -> in.table("s").outerJoin(in.table("t"), BOTH).toStream()),
      new Case("foreign-inner", "s.v + t.v FROM s JOIN t ON t.k = " + LETTER.formatted("s"), in -> in.table("s").join(in.table("t"), Oracle::letter, BOTH).toStream()),
      new Case("foreign-left", "s.v + t.v FROM s LEFT JOIN t ON t.k = " + LETTER.formatted("s"), in -> in.table("s").leftJoin(in.table("t"), Oracle::letter, BOTH).toStream()));

  static final ObjectMapper JSON = new ObjectMapper();
  static String kafkasim;
  static int differences;

  /** In the order in which a task takes them if all are there: no two topics have the same timestamp. */
  static List<Input> draw(Case of, long seed) {
    var rng = new Random(seed * 7919 + of.name.hashCode());
    var byTime = new TreeMap<Long, List<Input>>();
    var times = new long[of.topics().size()];
    for (int n = 0; n < 200; n++) {
      int side = rng.nextInt(times.length);
      long timestamp = Math.max(0, 2 * n + 5 - rng.nextInt(rng.nextInt(4) == 0 ? 40 : 6)) / times.length * times.length + side;
      String key = letter("xxxyyyzzw-".substring(rng.nextInt(10)));
      String value = rng.nextInt(6) == 0 ? null : "" + "xyzw-".charAt(rng.nextInt(5)) + rng.nextInt(10);
      times[side] = Math.max(times[side], timestamp);
      byTime.computeIfAbsent(times[side], time -> new ArrayList<>()).add(new Input(of.topics().get(side), key, value, timestamp));
    }
    return byTime.values().stream().flatMap(List::stream).toList();
  }

  static List<Output> ours(Case of, List<Input> inputs) throws Exception {
    var file = Files.write(Files.createTempFile("input", ".jsonl"), inputs.stream().map(one -> JSON.valueToTree(one).toString()).toList());
    var sql = new StringBuilder();
    for (var topic : of.topics()) sql.append(("ab".contains(topic) ? "CREATE STREAM %s (k STRING" : "CREATE TABLE %s (k STRING PRIMARY").formatted(topic) + " KEY, v STRING) WITH (format='kafka');");
    sql.append("SELECT " + of.sql.replace(" MS", " MILLISECONDS") + (of.sql.contains("EMIT") ? "" : " EMIT CHANGES"));
    var process = new ProcessBuilder(kafkasim, "sql", sql.toString(), "--topic-file=" + file, "--format=json").redirectError(ProcessBuilder.Redirect.INHERIT).start();
    var outputs = new ArrayList<Output>();
    for (var line : process.inputReader().lines().toList()) {
      JsonNode one = JSON.readTree(line), value = one.get("value");
      outputs.add(new Output(one.get("key").asText() + one.path("window"), value.isNull() ? null : value.elements().next().asText(), one.get("timestamp").asLong()));
    }
    return outputs;
  }

  static Topology topology(List<Case> cases) {
    var builder = new StreamsBuilder();
    for (var of : cases) {
      of.dsl.apply(new Sources(builder, of)).map((key, value) -> KeyValue.pair(
          key instanceof Windowed<?> in ? in.key() + "[" + in.window().start() + "," + in.window().end() + "]" : "" + key,
          Objects.toString(value, null))).to(of.topic("out"));
    }
    return builder.build();
  }

  static Properties config(Map<String, Object> more) {
    var config = new Properties();
    config.putAll(Map.of("application.id", "oracle", "statestore.cache.max.bytes", 0, "default.key.serde", Serdes.StringSerde.class, "default.value.serde", Serdes.StringSerde.class));
    config.put("__emit.interval.ms.kstreams.windowed.aggregation__", 0L);
    config.putAll(more);
    return config;
  }

  static List<Output> inTestDriver(Case of, List<Input> inputs) {
    try (var driver = new TopologyTestDriver(topology(List.of(of)), config(Map.of()))) {
      for (var one : inputs) {
        driver.advanceWallClockTime(ofMillis(1000));
        driver.createInputTopic(of.topic(one.topic), new StringSerializer(), new StringSerializer()).pipeInput(one.key, one.value, one.timestamp);
      }
      var written = driver.createOutputTopic(of.topic("out"), new StringDeserializer(), new StringDeserializer()).readRecordsToList();
      return written.stream().map(one -> new Output(one.key(), one.value(), one.timestamp())).toList();
    }
  }

  /** Has the application committed all that it reads? In its own topics a marker may follow. */
  static boolean isThrough(Admin admin) throws Exception {
    var committed = admin.listConsumerGroupOffsets("oracle").partitionsToOffsetAndMetadata().get();
    var read = admin.listTopics().names().get().stream().filter(name -> !name.matches(".*-(out|changelog)"));
    var ends = admin.listOffsets(read.collect(Collectors.toMap(name -> new TopicPartition(name, 0), name -> OffsetSpec.latest()))).all().get();
    return ends.keySet().stream().allMatch(one -> committed.get(one) != null
        && committed.get(one).offset() >= ends.get(one).offset() - (one.topic().startsWith("oracle") ? 1 : 0));
  }

  static void againstServe(String servers, String protocol) throws Exception {
    Map<String, Object> client = Map.of("bootstrap.servers", servers, "isolation.level", "read_committed", "auto.offset.reset", "earliest");
    var config = config(Map.of("bootstrap.servers", servers, "processing.guarantee", "exactly_once_v2", "transaction.timeout.ms", 300_000,
        "group.protocol", protocol, "state.dir", Files.createTempDirectory(protocol).toString(),
        "__emit.interval.ms.kstreams.outer.join.spurious.results.fix__", 0L));
    try (var admin = Admin.create(client); var streams = new KafkaStreams(topology(CASES), config);
        var producer = new KafkaProducer<>(client, new StringSerializer(), new StringSerializer());
        var consumer = new KafkaConsumer<>(client, new StringDeserializer(), new StringDeserializer())) {
      for (var of : CASES) for (var one : draw(of, 0)) producer.send(new ProducerRecord<>(of.topic(one.topic), 0, one.timestamp, one.key, one.value));
      producer.flush();
      streams.start();
      for (int waited = 0; !isThrough(admin); waited++, Thread.sleep(1000)) if (waited > 300) throw new IllegalStateException("not through: " + streams.state());
      for (var of : CASES) {
        var out = new TopicPartition(of.topic("out"), 0);
        long end = admin.listOffsets(Map.of(out, OffsetSpec.latest())).all().get().get(out).offset();
        List<Output> theirs = new ArrayList<>(), ours = ours(of, draw(of, 0));
        consumer.assign(List.of(out));
        while (consumer.position(out) < end) consumer.poll(ofMillis(200)).forEach(one -> theirs.add(new Output(one.key(), one.value(), one.timestamp())));
        // Subscriptions and their answers race with the input: only the end is certain.
        if (of.name.startsWith("foreign")) compare(of, "final table against serve, " + protocol, table(theirs), table(ours));
        else compare(of, "records against serve, " + protocol, theirs, ours);
      }
    }
  }

  static List<?> table(List<Output> changes) {
    var rows = new TreeMap<String, String>();
    changes.forEach(one -> rows.compute(one.key, (key, old) -> one.value));
    return List.of(rows);
  }

  static void compare(Case of, String what, List<?> theirs, List<?> ours) {
    int at = theirs.isEmpty() ? 0 : Arrays.mismatch(theirs.toArray(), ours.toArray());
    System.out.printf("%-9s %-16s %5d %s%n", at < 0 ? "same" : "DIFFERENT", of.name, theirs.size(), what);
    if (at < 0) return;
    differences++;
    System.out.printf("  from number %d on%n  Kafka: %s%n  ours:  %s%n", at, theirs.stream().skip(at).limit(3).toList(), ours.stream().skip(at).limit(3).toList());
  }

  public static void main(String[] words) throws Exception {
    kafkasim = words[0];
    for (var of : CASES) {
      List<Output> theirs = new ArrayList<>(), ours = new ArrayList<>();
      for (int seed = 1; seed <= Integer.parseInt(words[1]); seed++) {
        theirs.addAll(inTestDriver(of, draw(of, seed)));
        ours.addAll(ours(of, draw(of, seed)));
      }
      compare(of, "records in the test driver", theirs, ours);
    }
    for (var protocol : List.of("classic", "streams")) {
      // Records of 1970 are to stay.
      var server = new ProcessBuilder(kafkasim, "serve", "--port=0", "--set=broker.config.num.partitions=1", "--set=broker.config.log.retention.ms=-1").start();
      try {
        againstServe(server.inputReader().readLine().split("=")[1], protocol);
      } finally {
        server.destroyForcibly();
      }
    }
    System.exit(differences == 0 ? 0 : 1);
  }
}
