package org.apache.kafka.connect.mirror;

import java.util.ArrayList;
import java.util.List;
import java.util.Random;
import java.util.StringJoiner;
import java.util.TreeSet;
import org.apache.kafka.clients.consumer.ConsumerRecord;
import org.apache.kafka.common.TopicPartition;

/** Prints how the real OffsetSyncStore translates offsets after several sequences of offset syncs. */
public class Translations {
    static final TopicPartition PARTITION = new TopicPartition("t", 0);

    /** Evenly spaced syncs. */
    record Run(long upstream, long downstream, long step, long count) {}

    public static void main(String[] arguments) {
        System.out.println("runs of syncs: upstream,downstream,step,count\tcommitted=translated (-1: none)");
        print(List.of(new Run(0, 0, 101, 991), new Run(99_999, 99_999, 1, 1)));
        print(List.of(new Run(500, 0, 1, 3_000)));
        print(List.of(new Run(0, 0, 101, 25), new Run(350, 2_460, 101, 24)));
        Random random = new Random(1);
        for (int line = 0; line < 17; line++) print(irregular(random));
    }

    /** Returns runs with gaps between them, and with some rewinds and repeated syncs. */
    static List<Run> irregular(Random random) {
        List<Run> runs = new ArrayList<>();
        long upstream = random.nextInt(1_000), downstream = 0;
        while (runs.size() < 8) {
            long step = random.nextInt(1 << random.nextInt(1, 11)), count = random.nextInt(1, 200);
            runs.add(new Run(upstream, downstream, step, count));
            upstream = random.nextInt(12) == 0 ? upstream / 2 : upstream + step * count + random.nextInt(1 << random.nextInt(14));
            downstream += step * count + 1;
        }
        return runs;
    }

    static void print(List<Run> runs) {
        OffsetSyncStore store = new OffsetSyncStore();
        store.readToEnd = true;
        StringJoiner syncs = new StringJoiner(" "), results = new StringJoiner(" ");
        long last = 0;
        for (Run run : runs) {
            syncs.add(run.upstream + "," + run.downstream + "," + run.step + "," + run.count);
            for (long n = 0; n < run.count; n++) {
                last = run.upstream + n * run.step;
                OffsetSync sync = new OffsetSync(PARTITION, last, run.downstream + n * run.step);
                store.handleRecord(new ConsumerRecord<>("syncs", 0, 0, sync.recordKey(), sync.recordValue()));
            }
        }
        TreeSet<Long> committed = new TreeSet<>(List.of(0L, last, last + 1_000));
        for (long lag = 1; lag < last; lag = lag * 3 / 2 + 1) committed.add(last - lag);
        for (long offset : committed) results.add(offset + "=" + store.translateDownstream("g", PARTITION, offset).orElse(-1));
        System.out.println(syncs + "\t" + results);
    }
}
