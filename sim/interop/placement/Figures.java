import java.util.*;

/** Prints rows of kafka.tsv: the mean figures of many placements by one of Kafka's placers. */
class Figures {
    static final int SAMPLES = 5000, TOPICS = 4;

    /** The racks, the partitions of each topic and the replication factor, for both coordination modes. */
    static final List<String> LAYOUTS = List.of(
        "--- 24 3", "------ 24 3", "abcabc 24 3", "aabc 24 3", "abcabcabc 24 3",
        "------ 3 3", "abcabc 2 3", "aabb 6 3", "aaaabc 12 4", "abc 6 1", "abcde 20 2");

    interface Placer {
        Collection<List<Integer>> place(String racks, int partitions, short replicas);
    }

    static Optional<String> rack(char letter) {
        return letter == '-' ? Optional.empty() : Optional.of("" + Character.toLowerCase(letter));
    }

    static void print(String mode, List<String> layouts, Placer placer) {
        for (String layout : layouts) {
            String[] cells = layout.split(" ");
            double[] sums = new double[5];
            for (int sample = 0; sample < SAMPLES; sample++) {
                List<List<Integer>> partitions = new ArrayList<>();
                for (int topic = 0; topic < TOPICS; topic++) {
                    partitions.addAll(placer.place(cells[0], Integer.parseInt(cells[1]), Short.parseShort(cells[2])));
                }
                int[] figures = of(partitions);
                Arrays.setAll(sums, column -> sums[column] + figures[column]);
            }
            System.out.print(mode + "\t" + String.join("\t", cells));
            for (double sum : sums) System.out.printf(Locale.ROOT, "\t%.2f", sum / SAMPLES);
            System.out.println();
        }
    }

    static int[] of(List<List<Integer>> partitions) {
        Set<Object> sets = new HashSet<>(), pairs = new HashSet<>(), successors = new HashSet<>();
        Map<Integer, Integer> led = new HashMap<>(), held = new HashMap<>();
        for (List<Integer> replicas : partitions) {
            sets.add(Set.copyOf(replicas));
            if (replicas.get(0) == 0 && replicas.size() > 1) successors.add(replicas.get(1));
            led.merge(replicas.get(0), 1, Integer::sum);
            for (int replica : replicas) {
                held.merge(replica, 1, Integer::sum);
                for (int other : replicas) if (other < replica) pairs.add(List.of(replica, other));
            }
        }
        return new int[] {
            sets.size(), pairs.size(), successors.size(), Collections.max(led.values()), Collections.max(held.values())
        };
    }
}
