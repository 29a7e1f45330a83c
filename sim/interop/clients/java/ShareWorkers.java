import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.function.*;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.*;

/** Kafka's share consumer against the servers in the first argument. With the second argument `storm`, brokers crash meanwhile. */
public class ShareWorkers {
    static final Duration POLL = Duration.ofMillis(200);
    static final int TIMEOUT_S = 120;
    static String servers;
    static Admin admin;

    public static void main(String[] args) throws Exception {
        servers = args[0];
        admin = Admin.create(Map.of("bootstrap.servers", servers));
        if (args[1].equals("storm")) {
            workers("batch_optimized", 2_000);
        } else {
            workers("batch_optimized", 200);
            workers("record_limit", 200);
            deadLetters();
        }
        admin.close();
    }

    /** Creates a topic, and configures the group of the same name. */
    static void create(String name, int partitions, Map<String, String> group) throws Exception {
        admin.createTopics(List.of(new NewTopic(name, partitions, (short) 3))).all().get();
        var changes = new ArrayList<AlterConfigOp>();
        group.forEach((key, value) -> changes.add(new AlterConfigOp(new ConfigEntry(key, value), AlterConfigOp.OpType.SET)));
        admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, name), changes)).all().get();
    }

    static void write(String topic, int count) throws Exception {
        try (var producer = new KafkaProducer<>(Map.of("bootstrap.servers", servers), new IntegerSerializer(), new IntegerSerializer())) {
            for (int n = 0; n < count; n++) producer.send(new ProducerRecord<>(topic, n, n)).get();
        }
    }

    /** Polls and acknowledges each record as `process` says, until `isDone`. */
    static Void work(String name, String mode, Function<ConsumerRecord<Integer, Integer>, AcknowledgeType> process, BooleanSupplier isDone) {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", servers, "group.id", name, "share.acknowledgement.mode", "explicit", "share.acquire.mode", mode, "max.poll.records", 7);
        try (var consumer = new KafkaShareConsumer<>(config, new IntegerDeserializer(), new IntegerDeserializer())) {
            consumer.subscribe(List.of(name));
            for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT_S); !isDone.getAsBoolean() && System.nanoTime() < end; ) {
                for (var record : consumer.poll(POLL)) consumer.acknowledge(record, process.apply(record));
                consumer.commitSync();
            }
        }
        return null;
    }

    /** Returns the lag of a group, or -1 if it is unknown in some partition. */
    static long lag(String group) {
        try {
            var all = admin.listShareGroupOffsets(Map.of(group, new ListShareGroupOffsetsSpec())).all().get().get(group).values();
            if (all.isEmpty() || all.stream().anyMatch(one -> one == null || one.lag().isEmpty())) return -1;
            return all.stream().mapToLong(one -> one.lag().get()).sum();
        } catch (InterruptedException | ExecutionException unavailable) {
            return -1;
        }
    }

    /** Three members share two partitions, and release every tenth record once. */
    static void workers(String mode, int count) throws Exception {
        var name = "java-" + mode;
        create(name, 2, Map.of("share.auto.offset.reset", "earliest", "share.delivery.count.limit", "10"));
        Set<Integer> released = ConcurrentHashMap.newKeySet(), accepted = ConcurrentHashMap.newKeySet();
        Callable<Void> member = () -> work(name, mode, record -> {
            if (record.value() % 10 == 0 && released.add(record.value())) return AcknowledgeType.RELEASE;
            accepted.add(record.value());
            return AcknowledgeType.ACCEPT;
        }, () -> accepted.size() == count && lag(name) == 0);
        var pool = Executors.newCachedThreadPool();
        var members = List.of(pool.submit(member), pool.submit(member), pool.submit(member));
        write(name, count);
        for (var one : members) one.get();
        pool.shutdown();
        expect(mode + ": accepted records and lag", List.of(count, 0L), List.of(accepted.size(), lag(name)));
    }

    /** Of three records, one is rejected, one always released, and one renewed before it is accepted. */
    static void deadLetters() throws Exception {
        admin.createTopics(List.of(new NewTopic("dlq.jobs", 1, (short) 3).configs(Map.of("errors.deadletterqueue.group.enable", "true")))).all().get();
        create("jobs", 1, Map.of(
            "share.auto.offset.reset", "earliest", "errors.deadletterqueue.topic.name", "dlq.jobs", "errors.deadletterqueue.copy.record.enable", "true"));
        write("jobs", 3);
        var deliveries = new TreeMap<Integer, List<Short>>();
        work("jobs", "batch_optimized", record -> {
            var counts = deliveries.computeIfAbsent(record.value(), n -> new ArrayList<>());
            counts.add(record.deliveryCount().orElseThrow());
            return List.of(AcknowledgeType.REJECT, AcknowledgeType.RELEASE, counts.size() == 1 ? AcknowledgeType.RENEW : AcknowledgeType.ACCEPT).get(record.value());
        }, () -> lag("jobs") == 0);
        expect("delivery counts", "{0=[1], 1=[1, 2, 3, 4, 5], 2=[1, 1]}", deliveries.toString());
        Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", "reader", "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new IntegerDeserializer(), new IntegerDeserializer())) {
            consumer.subscribe(List.of("dlq.jobs"));
            var letters = new ArrayList<Integer>();
            consumer.poll(Duration.ofSeconds(TIMEOUT_S)).forEach(record -> letters.add(record.value()));
            expect("dead letters", List.of(0, 1), letters);
        }
    }

    static void expect(String what, Object expected, Object seen) {
        var isEqual = expected.equals(seen);
        System.out.println(isEqual ? "ok  java-share: " + what : "FAILED  java-share: " + what + ": expected " + expected + ", got " + seen);
        if (!isEqual) System.exit(1);
    }
}
