import java.util.*;
import java.util.function.Function;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.coordinator.group.GroupConfig;
import org.apache.kafka.server.config.*;
import org.apache.kafka.server.metrics.ClientMetricsConfigs;
import org.apache.kafka.storage.internals.log.LogConfig;

/** Prints broker/src/config/documented.tsv from the definitions in Kafka's jars. */
public class Configs {
    public static void main(String[] none) {
        System.out.println("# Every config that Apache Kafka documents, written by sim/interop/kafka/Configs.java.");
        System.out.println("# whose\tname\ttype\tdefault\tvalid values\tupdate mode\tsynonyms among those of a broker");
        print("broker", AbstractKafkaConfig.CONFIG_DEF, name -> DynamicBrokerConfig.brokerConfigSynonyms(name, false));
        print("throttle", QuotaConfig.brokerQuotaConfigs(), name -> List.of());
        print("topic", LogConfig.configDefCopy(), name -> Optional.ofNullable(ServerTopicConfigSynonyms.TOPIC_CONFIG_SYNONYMS.get(name))
            .map(twin -> DynamicBrokerConfig.brokerConfigSynonyms(twin, false)).orElse(List.of()));
        print("group", GroupConfig.CONFIG_DEF, name -> GroupConfig.brokerSynonym(name).stream().toList());
        print("client-metrics", ClientMetricsConfigs.configDef(), name -> List.of());
        print("producer", ProducerConfig.configDef(), name -> List.of());
        print("consumer", ConsumerConfig.configDef(), name -> List.of());
    }

    static void print(String whose, ConfigDef all, Function<String, List<String>> synonyms) {
        for (var key : new TreeMap<>(all.configKeys()).values()) {
            if (key.internalConfig) continue;
            var initial = key.hasDefault() ? ConfigDef.convertToString(key.defaultValue, key.type) : null;
            var valid = String.valueOf(key.validator).startsWith("[") ? key.validator.toString().replace(" ", "") : "";
            var mode = whose.equals("broker") ? DynamicBrokerConfig.dynamicConfigUpdateModes().getOrDefault(key.name, "read-only") : "";
            var others = String.join(",", synonyms.apply(key.name));
            if (whose.equals("broker") && others.equals(key.name)) others = "";
            var type = key.type.name().toLowerCase(Locale.ROOT);
            System.out.println(String.join("\t", whose, key.name, type, initial, valid, mode, others).stripTrailing());
        }
    }
}
