// Drives jetcd. ../recovery/drivers.py describes the commands and reports.

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.grpc.stub.StreamObserver;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Arrays;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;

final class Driver {
  static final Map<String, Client> clients = new ConcurrentHashMap<>();

  static void report(String call, String kind, Object text) {
    System.out.println(call + " " + kind + " " + text.toString().replace('\n', ' '));
  }

  // jetcd calls onError() whether or not it retries. It follows a final error with onCompleted(), except these two.
  static void reportStreamError(String call, Throwable error) {
    String text = error + ", caused by " + error.getCause();
    boolean isFinal = text.contains("failed to create watch id") || text.contains("lease not found");
    report(call, isFinal ? "error" : "retry", text);
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, StandardCharsets.UTF_8);
  }

  static Client connect(String[] args) {
    var builder = Client.builder().endpoints("http://" + args[0]).maxInboundMessageSize(1 << 30)
        .keepaliveTimeout(Duration.ofMinutes(2));  // also limits the wait for the first renewal of a lease
    if (args.length > 1) {
      builder.user(bytes(args[1])).password(bytes(args[2]));
    }
    return builder.build();
  }

  static void watch(String call, Client client, String[] args) {
    var option = WatchOption.builder().isPrefix(true).withPrevKV(true).withCreateNotify(true)
        .withRevision(Long.parseLong(args[1])).withRequireLeader(args.length > 2).build();
    client.getWatchClient().watch(bytes(args[0]), option, Watch.listener(
        response -> {
          if (response.isCreatedNotify()) {
            report(call, "created", "");
          }
          for (var event : response.getEvents()) {
            report(call, "event", event.getKeyValue().getKey() + "@" + event.getKeyValue().getModRevision());
          }
        },
        error -> reportStreamError(call, error),
        () -> report(call, "error", "completed")));
  }

  static void keepAlive(String call, Client client, long ttl) throws Exception {
    long lease = client.getLeaseClient().grant(ttl).get().getID();
    client.getLeaseClient().keepAlive(lease, new StreamObserver<LeaseKeepAliveResponse>() {
      @Override
      public void onNext(LeaseKeepAliveResponse response) {
        report(call, "renewed", "");
      }

      @Override
      public void onError(Throwable error) {
        reportStreamError(call, error);
      }

      @Override
      public void onCompleted() {
        report(call, "error", "completed");
      }
    });
  }

  static void delete(String call, Client client, String prefix) throws Exception {
    var option = DeleteOption.builder().isPrefix(true).withPrevKV(true).build();
    if (client.getKVClient().delete(bytes(prefix), option).get().getDeleted() == 0) {
      report(call, "event", "repeated");
    }
  }

  static void execute(String call, String name, String command, String[] args) {
    Client client = clients.get(name);
    try {
      switch (command) {
        case "connect" -> clients.put(name, connect(args));
        case "watch" -> watch(call, client, args);
        case "keep-alive" -> keepAlive(call, client, Long.parseLong(args[0]));
        case "put" -> client.getKVClient().put(bytes(args[0]), bytes("v".repeat(Integer.parseInt(args[1])))).get();
        case "txn" ->
            client.getKVClient().txn().Then(Op.put(bytes(args[0]), bytes(""), PutOption.DEFAULT)).commit().get();
        case "delete" -> delete(call, client, args[0]);
        case "list" -> client.getKVClient().get(bytes(args[0]), GetOption.builder().isPrefix(true).build()).get();
        case "close" -> clients.remove(name).close();
        default -> throw new AssertionError(command);
      }
      report(call, "done", "");
    } catch (Exception error) {
      report(call, "error", error);
    }
  }

  public static void main(String[] unused) {
    var threads = Executors.newFixedThreadPool(32);
    var putThreads = Executors.newCachedThreadPool(); // so that puts can exceed the limit of open calls
    new BufferedReader(new InputStreamReader(System.in)).lines().map(line -> line.split(" ")).forEach(words ->
        (words[2].equals("put") ? putThreads : threads)
            .execute(() -> execute(words[0], words[1], words[2], Arrays.copyOfRange(words, 3, words.length))));
    System.exit(0);
  }
}
