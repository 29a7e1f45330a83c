import java.util.*;
import org.apache.kafka.admin.*;

/** Measures the placer of ZooKeeper mode. */
class ZooKeeper {
    public static void main(String[] arguments) throws ReflectiveOperationException {
        var random = AdminUtils.class.getDeclaredField("RAND");
        random.setAccessible(true);
        ((Random) random.get(null)).setSeed(1);
        Figures.print("zookeeper", Figures.LAYOUTS, (racks, partitions, replicas) -> {
            List<BrokerMetadata> brokers = new ArrayList<>();
            for (char rack : racks.toCharArray()) brokers.add(new BrokerMetadata(brokers.size(), Figures.rack(rack)));
            return AdminUtils.assignReplicasToBrokers(brokers, partitions, replicas).values();
        });
    }
}
