import java.util.*;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.metadata.placement.*;

/** Measures the placer of a KRaft controller. */
class KRaft {
    record Cluster(String racks) implements ClusterDescriber {
        public Iterator<UsableBroker> usableBrokers() {
            List<UsableBroker> brokers = new ArrayList<>();
            for (char rack : racks.toCharArray()) {
                brokers.add(new UsableBroker(brokers.size(), Figures.rack(rack), Character.isUpperCase(rack)));
            }
            return brokers.iterator();
        }

        public Uuid defaultDir(int broker) {
            return Uuid.ZERO_UUID;
        }
    }

    public static void main(String[] arguments) {
        var placer = new StripedReplicaPlacer(new Random(1));
        var layouts = new ArrayList<>(Figures.LAYOUTS);
        layouts.addAll(List.of("abCabC 12 3", "aaAA 6 3", "aBC 6 2", "ab-- 8 3"));
        Figures.print("kraft", layouts, (racks, partitions, replicas) ->
            placer.place(new PlacementSpec(0, partitions, replicas), new Cluster(racks))
                .assignments().stream().map(PartitionAssignment::replicas).toList());
    }
}
