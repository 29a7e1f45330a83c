import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.util.*;
import org.apache.kafka.common.utils.internals.Exit;

/** Runs Kafka's command line tools in one JVM: a line with class and arguments comes in, what it prints and a last line go out. */
public class Tools {
    static class Exited extends Error {}

    static Integer code;

    public static void main(String[] none) throws Exception {
        System.setErr(System.out);
        Exit.setExitProcedure((status, message) -> {
            if (code == null) code = status;
            throw new Exited();
        });
        for (var lines = new Scanner(System.in); lines.hasNextLine(); code = null) {
            var words = lines.nextLine().split("\t");
            System.setIn(new ByteArrayInputStream("a:1\nb:2\nc:3\n".getBytes()));
            try {
                var tool = Class.forName("org.apache.kafka.tools." + words[0]);
                tool.getMethod("main", String[].class).invoke(null, (Object) Arrays.copyOfRange(words, 1, words.length));
            } catch (InvocationTargetException thrown) {
                if (!(thrown.getCause() instanceof Exited)) System.out.println(thrown.getCause());
            }
            System.out.println("\nexit code " + code);
        }
    }
}
