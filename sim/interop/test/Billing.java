import java.net.HttpURLConnection;
import java.net.URI;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A consumer that writes an invoice for each order. With the argument {@code commit-first} it has a bug. */
public class Billing {
    static volatile boolean stops;

    public static void main(String[] arguments) throws Exception {
        boolean commitsFirst = List.of(arguments).contains("commit-first");
        Map<String, Object> config = Map.of(
                "bootstrap.servers", System.getenv("KAFKA_BOOTSTRAP_SERVERS"),
                "client.id", System.getenv("KAFKASIM_INSTANCE"),
                "group.id", "billing", "auto.offset.reset", "earliest", "enable.auto.commit", "false");
        stopOnShutdown(Thread.currentThread());
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
                var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            consumer.subscribe(List.of("orders"));
            while (!stops) {
                var orders = consumer.poll(Duration.ofSeconds(1));
                if (orders.isEmpty()) continue;
                if (commitsFirst) commit(consumer);
                for (var order : orders) {
                    Thread.sleep(300); // Stands for the work.
                    producer.send(new ProducerRecord<>("invoices", order.key(), order.value())).get();
                    reportProcessed(order);
                }
                if (!commitsFirst) commit(consumer);
            }
        }
    }

    static void stopOnShutdown(Thread main) {
        Runtime.getRuntime().addShutdownHook(new Thread(() -> {
            stops = true;
            try {
                main.join();
            } catch (InterruptedException interrupted) {
                Thread.currentThread().interrupt();
            }
        }));
    }

    static void commit(KafkaConsumer<?, ?> consumer) {
        try {
            consumer.commitSync();
        } catch (KafkaException error) {
            System.out.println("the commit failed: " + error);
        }
    }

    static void reportProcessed(ConsumerRecord<?, ?> order) throws Exception {
        String body = "{\"group\": \"billing\", \"records\": [{\"topic\": \"orders\", \"partition\": " + order.partition()
                + ", \"offset\": " + order.offset() + "}]}";
        var request = (HttpURLConnection) URI.create(System.getenv("KAFKASIM_URL") + "/processed").toURL().openConnection();
        request.setDoOutput(true);
        request.getOutputStream().write(body.getBytes());
        request.getInputStream().readAllBytes();
    }
}
