import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.stream.IntStream;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.*;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.errors.TopicExistsException;
import org.apache.kafka.common.serialization.*;

/** The Java client against `serve`. Arguments: bootstrap.servers, and a mode of zookeeper.sh. */
public class Clients {
  static final String NAME = System.getProperty("client");
  static final List<String> STARTS = List.of("first-start", "second-start", "third-start");
  static final long TIMEOUT_MS = 60_000;
  static String servers;
  static Admin admin;

  interface Conversation { void hold() throws Exception; }

  static void expect(String what, Object expected, Object seen) {
    if (!expected.equals(seen)) throw new AssertionError(what + ": expected " + expected + ", seen " + seen);
  }

  /** Returns the result of a call, or the cause of its failure. */
  static Object attempt(Callable<?> call) throws Exception {
    try { return call.call(); } catch (ExecutionException error) { return error.getCause(); }
  }

  static void until(String what, Object expected, Callable<?> call) throws Exception {
    long deadline = System.currentTimeMillis() + TIMEOUT_MS;
    for (Object seen; !expected.equals(seen = attempt(call)); Thread.sleep(20)) {
      if (System.currentTimeMillis() > deadline) expect(what, expected, seen);
    }
  }

  static String created(String suffix, int partitions) throws Exception {
    String topic = NAME + "-" + suffix;
    admin.createTopics(List.of(new NewTopic(topic, partitions, (short) 3))).all().get();
    return topic;
  }

  static List<TopicPartitionInfo> partitions(String topic) throws Exception {
    return admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions();
  }

  static KafkaProducer<String, Integer> producer(String transactionalId) {
    var config = new HashMap<String, Object>(Map.of("bootstrap.servers", servers));
    if (transactionalId != null) config.put("transactional.id", transactionalId);
    var producer = new KafkaProducer<>(config, new StringSerializer(), new IntegerSerializer());
    if (transactionalId != null) producer.initTransactions();
    return producer;
  }

  static KafkaConsumer<String, Integer> member(String group, String topic) {
    Map<String, Object> config = Map.of("bootstrap.servers", servers, "group.id", group, "auto.offset.reset", "earliest",
        "enable.auto.commit", false, "isolation.level", "read_committed", "heartbeat.interval.ms", 500);
    var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new IntegerDeserializer());
    consumer.subscribe(List.of(topic));
    return consumer;
  }

  static List<Integer> poll(Consumer<String, Integer> consumer, int count) throws Exception {
    var values = new ArrayList<Integer>();
    until("has read " + count + " records", true, () -> {
      consumer.poll(Duration.ofMillis(100)).forEach(record -> values.add(record.value()));
      return values.size() >= count;
    });
    return values;
  }

  /** The topic's committed values must be 0 to `count` - 1, in order. */
  static void expectNumbers(String topic, int count) throws Exception {
    try (var consumer = member(UUID.randomUUID().toString(), topic)) {
      expect("values of " + topic, IntStream.range(0, count).boxed().toList(), poll(consumer, count));
    }
  }

  static void setRetention(String topic) throws Exception {
    var change = new AlterConfigOp(new ConfigEntry("retention.ms", "7000000"), AlterConfigOp.OpType.SET);
    admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.TOPIC, topic), List.of(change))).all().get();
  }

  static void expectRetention(String topic) throws Exception {
    var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
    until("retention.ms", "7000000", () -> admin.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms").value());
  }

  static void topics() throws Exception {
    String topic = created("topics", 2);
    expect("a second topic of that name", TopicExistsException.class, attempt(() -> created("topics", 2)).getClass());
    until("partitions", 2, () -> partitions(topic).size());
    setRetention(topic);
    expectRetention(topic);
    admin.createPartitions(Map.of(topic, NewPartitions.increaseTo(3))).all().get();
    until("sizes of the ISRs", List.of(3, 3, 3), () -> partitions(topic).stream().map(one -> one.isr().size()).toList());
    var partition = new TopicPartition(topic, 0);
    int leader = partitions(topic).get(0).leader().id();
    var replicas = List.of((leader + 1) % 3, leader);
    admin.alterPartitionReassignments(Map.of(partition, Optional.of(new NewPartitionReassignment(replicas)))).all().get();
    until("replicas", replicas, () -> partitions(topic).get(0).replicas().stream().map(Node::id).toList());
    // Not `all()`, which fails if the controller's periodic election has come first.
    admin.electLeaders(ElectionType.PREFERRED, Set.of(partition)).partitions().get();
    until("leader", replicas.get(0), () -> partitions(topic).get(0).leader().id());
    admin.deleteTopics(List.of(topic)).all().get();
    until("is listed", false, () -> admin.listTopics().names().get().contains(topic));
    until("the re-created topic", topic, () -> created("topics", 1));
  }

  static void group() throws Exception {
    String topic = created("group", 4);
    try (var first = member(topic, topic)) {
      try (var second = member(topic, topic)) {
        until("partitions of two members", List.of(2, 2), () -> List.of(assigned(first), assigned(second)));
      }
      until("partitions of the remaining member", 4, () -> assigned(first));
    }
  }

  static int assigned(Consumer<?, ?> member) {
    member.poll(Duration.ofMillis(50));
    return member.assignment().size();
  }

  /** Copies ten records together with the group's offset, first in an aborted transaction and then in a committed one. */
  static void transactions() throws Exception {
    String source = created("source", 1), sink = created("sink", 1);
    try (var producer = producer(null)) {
      for (int number = 0; number < 10; number++) producer.send(new ProducerRecord<>(source, number));
    }
    var partition = new TopicPartition(source, 0);
    for (boolean commits : List.of(false, true)) {
      try (var producer = producer(source); var consumer = member(source, source)) {
        producer.beginTransaction();
        for (int value : poll(consumer, 10)) producer.send(new ProducerRecord<>(sink, commits ? value : -1)).get();
        producer.sendOffsetsToTransaction(Map.of(partition, new OffsetAndMetadata(10)), consumer.groupMetadata());
        if (commits) producer.commitTransaction(); else producer.abortTransaction();
      }
    }
    expectNumbers(sink, 10);
    try (var consumer = member(source, source)) {
      expect("committed offset", 10L, consumer.committed(Set.of(partition)).get(partition).offset());
    }
  }

  /** Writes a number in a transaction, and again whenever that has to be aborted. A fatal error fails the abort. */
  static void commit(Producer<String, Integer> producer, String topic, int number) {
    while (true) {
      producer.beginTransaction();
      try {
        producer.send(new ProducerRecord<>(topic, number));
        producer.commitTransaction();
        return;
      } catch (KafkaException error) {
        producer.abortTransaction();
      }
    }
  }

  /** Writes with and without transactions until the faults are over, while a group reads and commits. */
  static void storm() throws Exception {
    String plain = created("storm", 1), transactional = created("storm-transactions", 1);
    var read = new TreeSet<Integer>();
    int count = 0;
    try (var producer = producer(null); var committer = producer(transactional); var consumer = member(plain, plain)) {
      try (var greeter = new KafkaProducer<>(Map.of("bootstrap.servers", servers), new StringSerializer(), new StringSerializer())) {
        greeter.send(new ProducerRecord<>("storm", NAME + " is here")).get();
      }
      for (; !attempt(() -> partitions("storm").size()).equals(2); count++) {
        producer.send(new ProducerRecord<>(plain, count));
        commit(committer, transactional, count);
        consumer.poll(Duration.ofMillis(100)).forEach(record -> read.add(record.value()));
        consumer.commitAsync();
        Thread.sleep(50);
      }
      until("records that the group has read", count, () -> {
        consumer.poll(Duration.ofMillis(100)).forEach(record -> read.add(record.value()));
        return read.size();
      });
    }
    expectNumbers(plain, count);
    expectNumbers(transactional, count);
    topics();
  }

  /** Each start of the cluster adds one record. The group must continue with that record. */
  static void resume(int start) throws Exception {
    String topic = NAME + "-restarts";
    if (start == 0) {
      created("restarts", 1);
      until("partitions", 1, () -> partitions(topic).size());
      setRetention(topic);
    }
    try (var producer = producer(topic); var consumer = member(topic, topic)) {
      commit(producer, topic, start);
      expect("values that the group reads", List.of(start), poll(consumer, 1));
      consumer.commitSync();
    }
    expectNumbers(topic, start + 1);
    expectRetention(topic);
  }

  static boolean holds(String what, Conversation conversation) {
    try {
      conversation.hold();
      System.out.println("ok  " + NAME + ": " + what);
      return true;
    } catch (Exception | AssertionError error) {
      System.out.println("FAILED  " + NAME + ": " + what);
      error.printStackTrace(System.out);
      return false;
    }
  }

  public static void main(String[] arguments) throws Exception {
    servers = arguments[0];
    admin = Admin.create(Map.of("bootstrap.servers", servers));
    until("registered brokers", 3, () -> admin.describeCluster().nodes().get().size());
    boolean passed = switch (arguments[1]) {
      case "fault-free" -> holds("topics are created, altered, extended, reassigned, deleted", Clients::topics)
          & holds("two members share a topic", Clients::group)
          & holds("a group copies records in transactions", Clients::transactions);
      case "storm" -> holds("writes, transactions and a group through the storm", Clients::storm);
      default -> holds("records, offsets, configs and transactions continue", () -> resume(STARTS.indexOf(arguments[1])));
    };
    System.exit(passed ? 0 : 1);
  }
}
