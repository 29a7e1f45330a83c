import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.errors.RetriableException;
import org.apache.kafka.common.serialization.*;

/** Applications on the Java client. real.py describes the commands that they read and the events that they print. */
public class Applications extends Thread implements ConsumerRebalanceListener {
    static final int PAUSE_MS = 250;
    static final CloseOptions AT_ONCE = CloseOptions.timeout(Duration.ZERO);
    final Properties config = new Properties();
    final String kind;
    volatile boolean running = true;

    public static void main(String[] arguments) {
        Map<String, Applications> started = new HashMap<>();
        for (Scanner input = new Scanner(System.in); input.hasNextLine(); ) {
            String[] words = input.nextLine().split(" ");
            if (words[1].equals("stop")) started.remove(words[0]).running = false;
            else started.computeIfAbsent(words[0], id -> new Applications(words)).start();
        }
        System.exit(0);
    }

    Applications(String[] words) {
        super(words[0]);
        kind = words[1];
        Arrays.stream(words).skip(2).map(word -> word.split("=")).forEach(pair -> config.put(pair[0], pair[1]));
    }

    void print(String event) {
        System.out.println(getName() + " " + event.replace('\n', ' '));
    }

    public void run() {
        try {
            if (config.containsKey("group.id")) consume();
            else write();
        } catch (Exception error) {
            print("fatal " + error);
        }
        print("closed");
    }

    void write() throws Exception {
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        try {
            if (kind.equals("transactional")) transact(producer);
            else produce(producer);
        } finally {
            producer.close(Duration.ZERO);
        }
    }

    /** The client does not say whether an error is fatal. It is if later records fail too. */
    void produce(Producer<String, String> producer) throws Exception {
        for (int failures = 0; running; sleep(PAUSE_MS)) {
            try {
                producer.send(new ProducerRecord<>("out", "value")).get();
                print("ok");
            } catch (ExecutionException error) {
                if (!(error.getCause() instanceof RetriableException) && ++failures == 3) throw error;
                print("fail " + error);
            }
        }
    }

    @SuppressWarnings("removal")
    void transact(Producer<String, String> producer) throws Exception {
        var offsets = Map.of(new TopicPartition("in", 0), new OffsetAndMetadata(0));
        for (producer.initTransactions(); running; sleep(PAUSE_MS)) {
            producer.beginTransaction();
            try {
                producer.send(new ProducerRecord<>("out", "value")).get();
                producer.sendOffsetsToTransaction(offsets, new ConsumerGroupMetadata(getName()));
                producer.commitTransaction();
                print("ok");
            } catch (ExecutionException | RuntimeException error) {
                producer.abortTransaction();
                print("abort " + error);
            }
        }
    }

    void consume() {
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
        try {
            for (consumer.subscribe(List.of("in"), this); running; ) {
                if (consumer.poll(Duration.ofMillis(PAUSE_MS)).isEmpty()) continue;
                try {
                    if (config.get("enable.auto.commit").equals("false")) consumer.commitSync();
                    print("ok");
                } catch (RuntimeException error) {
                    print("fail " + error);
                }
            }
        } catch (RuntimeException error) {
            print("fatal " + error);
        }
        consumer.close(AT_ONCE);
    }

    public void onPartitionsAssigned(Collection<TopicPartition> partitions) {}

    public void onPartitionsRevoked(Collection<TopicPartition> partitions) {}

    public void onPartitionsLost(Collection<TopicPartition> partitions) {
        print("lose");
    }
}
