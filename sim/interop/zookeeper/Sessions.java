import org.apache.zookeeper.CreateMode;
import org.apache.zookeeper.ZooDefs;
import org.apache.zookeeper.ZooKeeper;

/** Keeps three idle sessions with an ephemeral znode each. Prints every change of state: time, session, state. */
public class Sessions {
  public static void main(String[] args) throws Exception {
    for (int i = 0; i < 3; i++) {
      int session = i;
      var client = new ZooKeeper(args[0], 18_000,
          event -> System.out.println(System.currentTimeMillis() + " " + session + " " + event.getState()));
      client.create("/live", new byte[0], ZooDefs.Ids.OPEN_ACL_UNSAFE, CreateMode.EPHEMERAL_SEQUENTIAL);
    }
    Thread.sleep(Long.MAX_VALUE);
  }
}
