#!/usr/bin/env bash
# SURPRISE: With KRaft, a topic of nine partitions and three replicas on nine brokers in three racks has all its preferred leaders on
# three brokers. Six brokers lead nothing, whatever the random start.
#
# Seen 2027-01-02, Apache Kafka 4.4.0 (StripedReplicaPlacer, called directly), OpenJDK 17.
# One would guess: as many partitions as brokers give each broker one to lead, as they do with six brokers or without racks.
# What really happens: each partition moves on by one rack, and by one broker within every rack. If the number of racks and their size
#   have a common divisor, the leader returns to a rack at a broker that has already led. Preferred elections keep that imbalance.
# Output seen (the numbers of brokers that lead, over 1,000 seeds):
#   9 brokers in 1 racks: [9]
#   6 brokers in 3 racks: [6]
#   9 brokers in 3 racks: [3]
#   4 brokers in 2 racks: [2]
# Hurts: operators who size a topic by the number of brokers, and expect an even load or an even failover.
set -euo pipefail
T=$(mktemp -d)
trap 'rm -rf "$T"' EXIT; trap 'exit 130' INT TERM
cat >"$T/pom.xml" <<'XML'
<project>
  <modelVersion>4.0.0</modelVersion><groupId>finding</groupId><artifactId>placement</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>kafka-metadata</artifactId><version>4.4.0</version></dependency>
  </dependencies>
</project>
XML
mvn -q -B -f "$T/pom.xml" dependency:copy-dependencies -DoutputDirectory="$T/libs" >&2
cat >"$T/Finding.java" <<'JAVA'
import java.util.*;
import java.util.stream.IntStream;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.metadata.placement.*;

record Finding(int brokers, int racks, long stated) implements ClusterDescriber {
    public Iterator<UsableBroker> usableBrokers() {
        return IntStream.range(0, brokers).mapToObj(id -> new UsableBroker(id, Optional.of("r" + id % racks), false)).iterator();
    }

    public Uuid defaultDir(int broker) {
        return Uuid.ZERO_UUID;
    }

    public static void main(String[] arguments) {
        boolean isAsStated = true;
        for (var cluster : List.of(new Finding(9, 1, 9), new Finding(6, 3, 6), new Finding(9, 3, 3), new Finding(4, 2, 2))) {
            Set<Long> leaders = new TreeSet<>();
            for (int seed = 0; seed < 1000; seed++) {
                var topic = new StripedReplicaPlacer(new Random(seed)).place(new PlacementSpec(0, cluster.brokers, (short) 3), cluster);
                leaders.add(topic.assignments().stream().map(partition -> partition.replicas().get(0)).distinct().count());
            }
            System.out.println(cluster.brokers + " brokers in " + cluster.racks + " racks: " + leaders);
            isAsStated &= leaders.equals(Set.of(cluster.stated));
        }
        System.out.println(isAsStated ? "AS STATED" : "CHANGED: the lines above are not those of the statement");
        System.exit(isAsStated ? 0 : 1);
    }
}
JAVA
java -cp "$T/libs/*" "$T/Finding.java"
