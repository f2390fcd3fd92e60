// Increments a counter through Jedis' Sentinel pool, with its default settings, and prints the port
// of the node after each write.
//
// usage: java Failover.java SENTINEL_PORT...

import java.util.Arrays;
import java.util.stream.Collectors;
import redis.clients.jedis.Jedis;
import redis.clients.jedis.JedisSentinelPool;
import redis.clients.jedis.exceptions.JedisException;

public class Failover {
  public static void main(String[] ports) throws InterruptedException {
    var sentinels = Arrays.stream(ports).map(port -> "127.0.0.1:" + port).collect(Collectors.toSet());
    var pool = new JedisSentinelPool("mymaster", sentinels);
    while (true) {
      int port = pool.getCurrentHostMaster().getPort();
      try (Jedis jedis = pool.getResource()) {
        jedis.incr("counter");
        System.out.println(port);
      } catch (JedisException error) {
        System.err.println(error);
      }
      Thread.sleep(20);
    }
  }
}
