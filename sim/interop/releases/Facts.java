import java.util.*;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.server.common.MetadataVersion;

/**
 * Prints the feature levels, API versions and config defaults of the Kafka release on the class path, one
 * "kind, name, value" per line. It uses reflection for the classes that have been renamed between releases.
 */
public class Facts {
    /** The oldest metadata.version that is simulated, 3.3-IV3. */
    static final int OLDEST_LEVEL = 7;

    public static void main(String[] none) throws Exception {
        MetadataVersion latest = MetadataVersion.LATEST_PRODUCTION;
        print("max-level", "metadata.version", latest.featureLevel());
        var versions = Arrays.stream(MetadataVersion.values())
            .filter(version -> version.featureLevel() >= OLDEST_LEVEL && version.compareTo(latest) <= 0).toList();
        var changes = new StringJoiner(",");
        for (var version : versions) {
            if (version.didMetadataChange()) changes.add(String.valueOf(version.featureLevel()));
        }
        print("format-changes", "metadata.version", changes);
        for (Object feature : features()) {
            Object name = call(feature, List.of("featureName"));
            var defaults = new StringJoiner(",");
            Object before = null;
            for (var version : versions) {
                Object level = call(feature, List.of("defaultLevel", "defaultValue"), version);
                if (!level.equals(before)) defaults.add(version.featureLevel() + ":" + level);
                before = level;
            }
            print("default-levels", name, defaults);
            print("max-level", name, call(feature, List.of("latestProduction")));
        }
        for (ApiKeys api : ApiKeys.values()) {
            if (api.latestVersion(false) >= api.oldestVersion()) {
                print("api", api.name, api.oldestVersion() + "-" + api.latestVersion(false));
            }
        }
        Object kafkaConfig = Class.forName("kafka.server.KafkaConfig$").getField("MODULE$").get(null);
        configs("broker", (ConfigDef) call(kafkaConfig, List.of("configDef")));
        configs("topic", org.apache.kafka.storage.internals.log.LogConfig.configDefCopy());
    }

    static List<?> features() throws Exception {
        for (String name : List.of("Feature", "Features")) {
            try {
                return (List<?>) Class.forName("org.apache.kafka.server.common." + name).getField("PRODUCTION_FEATURES").get(null);
            } catch (ClassNotFoundException | NoSuchFieldException inAnotherRelease) {
                continue;
            }
        }
        return List.of();
    }

    /** Calls the first of these methods that the object has. */
    static Object call(Object object, List<String> names, Object... arguments) throws Exception {
        for (var method : object.getClass().getMethods()) {
            if (names.contains(method.getName()) && method.getParameterCount() == arguments.length) {
                return method.invoke(object, arguments);
            }
        }
        throw new NoSuchMethodException(names + " of " + object.getClass());
    }

    static void configs(String kind, ConfigDef all) {
        for (var key : all.configKeys().values()) {
            String value = key.hasDefault() ? ConfigDef.convertToString(key.defaultValue, key.type) : null;
            print(kind, key.name, value);
        }
    }

    static void print(String kind, Object name, Object value) {
        System.out.println(kind + "\t" + name + "\t" + value);
    }
}
