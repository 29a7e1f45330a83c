import java.util.Map;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes 90 records a second to the three partitions of t, and prints partition and time of each acknowledgement. See `failover`. */
public class Writer {
  public static void main(String[] bootstrap) throws InterruptedException {
    var producer = new KafkaProducer<>(Map.of("bootstrap.servers", bootstrap[0]), new StringSerializer(), new StringSerializer());
    for (int n = 0; ; n++) {
      producer.send(new ProducerRecord<>("t", n % 3, null, "record"), (ack, error) -> {
        if (error == null) System.out.println(ack.partition() + " " + System.currentTimeMillis());
      });
      Thread.sleep(11);
    }
  }
}
