// A session of jetcd, etcd's client for Java, for run_session.py.
//
// usage: java -cp LIBRARIES Session.java ADDRESS,ADDRESS,ADDRESS

import static io.etcd.jetcd.ByteSequence.EMPTY;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.Election;
import io.etcd.jetcd.KV;
import io.etcd.jetcd.KeyValue;
import io.etcd.jetcd.common.exception.ErrorCode;
import io.etcd.jetcd.common.exception.EtcdException;
import io.etcd.jetcd.election.LeaderResponse;
import io.etcd.jetcd.kv.TxnResponse;
import io.etcd.jetcd.lease.LeaseKeepAliveResponse;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.DeleteOption;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.LeaseOption;
import io.etcd.jetcd.options.PutOption;
import io.etcd.jetcd.options.WatchOption;
import io.grpc.stub.StreamObserver;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.BooleanSupplier;
import java.util.function.Supplier;

final class Session {
  // The limit for any wait, in seconds. It allows for a busy machine.
  static final int TIMEOUT = 60;

  // The directory with the certificates, under run_session.py --secure. Otherwise empty.
  static final String SECURE = System.getenv().getOrDefault("SESSION_CERTIFICATES", "");

  static final BufferedReader REPLIES =
      new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

  // The line protocol of run_session.py.

  static void step(String name) {
    System.out.println("step " + name);
  }

  static String control(String what) throws IOException {
    System.out.println(what);
    return REPLIES.readLine();
  }

  // Assertions. After a failure, run_session.py prints the session's output.

  static void expect(String what, Object found, Object expected) {
    if (!found.equals(expected)) {
      throw new AssertionError(what + ": found " + found + ", expected " + expected);
    }
  }

  static void await(String what, BooleanSupplier condition) throws InterruptedException {
    for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(TIMEOUT); !condition.getAsBoolean(); ) {
      if (System.nanoTime() > end) {
        throw new AssertionError("timed out after " + TIMEOUT + " s: " + what);
      }
      Thread.sleep(20);
    }
  }

  static <T> T receive(CompletableFuture<T> future) throws Exception {
    return future.get(TIMEOUT, TimeUnit.SECONDS);
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, StandardCharsets.UTF_8);
  }

  static String text(List<KeyValue> found) {
    List<String> words = new ArrayList<>();
    found.forEach(kv -> words.add(kv.getKey() + "=" + kv.getValue()));
    return String.join(" ", words);
  }

  /** Logs in if the cluster is secure. Without a user, the certificate identifies the client. */
  static Client connectAs(String user, String... addresses) throws IOException {
    String scheme = SECURE.isEmpty() ? "http://" : "https://";
    ClientBuilder builder =
        Client.builder().endpoints(Arrays.stream(addresses).map(address -> scheme + address).toArray(String[]::new));
    if (!SECURE.isEmpty()) {
      builder.sslContext(tls -> tls.trustManager(new File(SECURE, "members.pem"))
          .keyManager(new File(SECURE, "guest.pem"), new File(SECURE, "guest.key")));
      if (!user.isEmpty()) {
        builder.user(bytes(user)).password(bytes(user + "-secret"));
      }
    }
    return builder.build();
  }

  static Client connect(String... addresses) throws IOException {
    return connectAs("app", addresses);
  }

  static void expectError(String what, CompletableFuture<?> call, String text) throws Exception {
    String error = receive(call.handle((response, thrown) -> String.valueOf(thrown)));
    expect(what + " ends with " + error, error.contains(text), true);
  }

  static void permissions(KV kv, KV guest) throws Exception {
    step("roles limit what users may do");
    expect("what the guest reads", text(receive(guest.get(bytes("once"))).getKvs()), "once=a");
    expectError("a put of the guest", guest.put(bytes("once"), EMPTY), "permission denied");
    expectError("a put beyond the role", kv.put(bytes("zone"), EMPTY), "permission denied");
  }

  /** Puts 0, 1, 2, ... into one key, and never retries a put. */
  static final class Writer extends Thread {
    private final KV kv;
    private volatile boolean stopped;
    private final Map<String, Long> revisions = new ConcurrentHashMap<>();
    private final Set<String> unknown = ConcurrentHashMap.newKeySet();

    Writer(Client client) {
      kv = client.getKVClient();
      setDaemon(true);
      start();
    }

    @Override
    public void run() {
      for (int number = 0; !stopped; ++number) {
        String value = String.valueOf(number);
        try {
          revisions.put(value, kv.put(bytes("count"), bytes(value)).get(10, TimeUnit.SECONDS).getHeader().getRevision());
        } catch (Exception error) {
          unknown.add(value);
          System.out.println("put " + value + ": " + error);
        }
      }
    }

    /** Returns after `count` more puts have been acknowledged. */
    void awaitPuts(int count) throws InterruptedException {
      int initial = revisions.size();
      await(count + " more puts", () -> revisions.size() >= initial + count);
    }

    void end() throws InterruptedException {
      stopped = true;
      join();
    }

    /** Fails unless the versions are in order, have each acknowledged put once, and have no other writer's. */
    void check(List<KeyValue> versions) {
      long last = 0;
      Set<String> seen = new HashSet<>();
      for (KeyValue version : versions) {
        String value = version.getValue().toString();
        if (version.getModRevision() <= last || !seen.add(value)) {
          throw new AssertionError(value + " is repeated or out of order");
        }
        last = version.getModRevision();
        if (!unknown.contains(value)) {
          expect("the revision of " + value, last, revisions.getOrDefault(value, 0L));
        }
      }
      Set<String> missed = new HashSet<>(revisions.keySet());
      missed.removeAll(seen);
      expect("missed", missed, Set.of());
    }
  }

  /** Collects the events of the writer's key. */
  static final class Watcher {
    private final List<KeyValue> versions = new CopyOnWriteArrayList<>();
    private final List<Throwable> errors = new CopyOnWriteArrayList<>();

    Watcher(Client client, long revision) {
      watch(client, revision);
    }

    /**
     * jetcd resumes a watch after UNAVAILABLE only. If grpc-java is writing when a member dies, it reports
     * UNKNOWN, "channel closed", instead; then the application must resume the watch.
     */
    private void watch(Client client, long revision) {
      client.getWatchClient().watch(bytes("count"), WatchOption.builder().withRevision(revision).build(),
          response -> response.getEvents().forEach(event -> versions.add(event.getKeyValue())),
          error -> {
            errors.add(error);
            if (error instanceof EtcdException failure && failure.getErrorCode() == ErrorCode.UNKNOWN
                && "channel closed".equals(failure.getMessage())) {
              long next = versions.isEmpty() ? revision : versions.get(versions.size() - 1).getModRevision() + 1;
              CompletableFuture.runAsync(() -> watch(client, next));
            }
          });
    }

    /** Waits for the event of the revision, and returns all versions. */
    List<KeyValue> until(long revision) throws InterruptedException {
      System.out.println("a watch has " + versions.size() + " events so far, and these errors: " + errors);
      await("revision " + revision + " is seen",
          () -> !versions.isEmpty() && versions.get(versions.size() - 1).getModRevision() >= revision);
      return versions;
    }
  }

  static void keys(KV kv) throws Exception {
    step("puts, gets and ranges");
    receive(kv.put(bytes("fruit/apple"), bytes("red")));
    var changed = receive(kv.put(bytes("fruit/apple"), bytes("green"), PutOption.builder().withPrevKV().build()));
    expect("value before", changed.getPrevKv().getValue().toString(), "red");
    receive(kv.put(bytes("fruit/banana"), bytes("yellow")));
    GetOption.Builder fruit = GetOption.builder().isPrefix(true);
    expect("one", text(receive(kv.get(bytes("fruit/apple"))).getKvs()), "fruit/apple=green");
    expect("all", text(receive(kv.get(bytes("fruit/"), fruit.build())).getKvs()), "fruit/apple=green fruit/banana=yellow");
    expect("an old revision",
        text(receive(kv.get(bytes("fruit/"), fruit.withRevision(changed.getHeader().getRevision()).build())).getKvs()),
        "fruit/apple=green");
    var last = receive(kv.get(bytes("fruit/"), GetOption.builder().isPrefix(true).withLimit(1)
        .withSortField(GetOption.SortTarget.KEY).withSortOrder(GetOption.SortOrder.DESCEND).build()));
    expect("the last", text(last.getKvs()), "fruit/banana=yellow");
    expect("there are more", last.isMore(), true);
    expect("deleted",
        receive(kv.delete(bytes("fruit/"), DeleteOption.builder().isPrefix(true).build())).getDeleted(), 2L);

    step("transactions");
    for (boolean expected : new boolean[] {true, false}) {
      TxnResponse response = receive(kv.txn()
          .If(new Cmp(bytes("once"), Cmp.Op.EQUAL, CmpTarget.createRevision(0)))
          .Then(Op.put(bytes("once"), bytes("a"), PutOption.DEFAULT))
          .Else(Op.get(bytes("once"), GetOption.DEFAULT)).commit());
      expect("done", response.isSucceeded(), expected);
      if (!expected) {
        expect("once", text(response.getGetResponses().get(0).getKvs()), "once=a");
      }
    }
  }

  static long grant(Client client, long seconds) throws Exception {
    return receive(client.getLeaseClient().grant(seconds)).getID();
  }

  /** jetcd does not retry a blocked call whose member dies. */
  static <T> CompletableFuture<T> retryIfFailed(CompletableFuture<T> waiting, Supplier<CompletableFuture<T>> again) {
    return waiting.isCompletedExceptionally() ? again.get() : waiting;
  }

  static void run(String... addresses) throws Exception {
    Client client = connect(addresses);
    KV kv = client.getKVClient();
    keys(kv);
    if (!SECURE.isEmpty()) {
      permissions(kv, connectAs("", addresses).getKVClient());
    }

    step("the leader dies while keys are written and watched, and locks are waited for");
    long began = receive(kv.put(bytes("began"), EMPTY)).getHeader().getRevision();
    List<Watcher> watchers = new ArrayList<>(List.of(new Watcher(client, began)));
    for (String address : addresses) {
      watchers.add(new Watcher(connect(address), began));
    }
    long lease = grant(client, 60);
    long granted = System.nanoTime();
    receive(kv.put(bytes("leased"), EMPTY, PutOption.builder().withLeaseId(lease).build()));
    // The lease is short enough to expire if the failover blocks its keep-alives.
    long holder = grant(client, 5);
    AtomicInteger renewals = new AtomicInteger();
    client.getLeaseClient().keepAlive(holder, new StreamObserver<LeaseKeepAliveResponse>() {
      @Override
      public void onNext(LeaseKeepAliveResponse response) {
        renewals.incrementAndGet();
      }

      @Override
      public void onError(Throwable error) {
        System.out.println("keep-alive error (retried): " + error);
      }

      @Override
      public void onCompleted() {}
    });
    ByteSequence lock = receive(client.getLockClient().lock(bytes("lock"), holder)).getKey();
    var election = receive(client.getElectionClient().campaign(bytes("office"), holder, bytes("holder"))).getLeader();
    Client rivals = connect(addresses);
    long rival = grant(rivals, 300);
    var locked = rivals.getLockClient().lock(bytes("lock"), rival);
    var elected = rivals.getElectionClient().campaign(bytes("office"), rival, bytes("rival"));
    List<String> leaders = new CopyOnWriteArrayList<>();
    client.getElectionClient().observe(bytes("office"), new Election.Listener() {
      @Override
      public void onNext(LeaderResponse response) {
        leaders.add(response.getKv().getValue().toString());
      }

      @Override
      public void onError(Throwable error) {
        System.out.println("observe: " + error);
      }

      @Override
      public void onCompleted() {}
    });
    Writer writer = new Writer(client);
    writer.awaitPuts(30);
    String killed = control("kill");
    writer.awaitPuts(30);

    step("leases survive the failover with their remaining TTL");
    TimeUnit.NANOSECONDS.sleep(granted + TimeUnit.SECONDS.toNanos(7) - System.nanoTime());
    double before = (System.nanoTime() - granted) / 1e9;
    long left = receive(client.getLeaseClient().timeToLive(lease, LeaseOption.DEFAULT)).getTTL();
    double after = (System.nanoTime() - granted) / 1e9;
    if (left > 61 - before || left < 57 - after) {
      throw new AssertionError(left + " s are left of 60 after " + before);
    }
    int initial = renewals.get();
    await("the short lease is kept alive", () -> renewals.get() > initial);

    step("locks and elections are held until released");
    locked = retryIfFailed(locked, () -> rivals.getLockClient().lock(bytes("lock"), rival));
    elected = retryIfFailed(elected, () -> rivals.getElectionClient().campaign(bytes("office"), rival, bytes("rival")));
    Thread.sleep(500);
    expect("the rival has the lock", locked.isDone(), false);
    expect("the rival is elected", elected.isDone(), false);
    receive(client.getLockClient().unlock(lock));
    receive(locked);
    receive(client.getElectionClient().resign(election));
    receive(elected);
    expect("the leader", receive(client.getElectionClient().leader(bytes("office"))).getKv().getValue().toString(),
        "rival");
    System.out.println("observed leaders: " + leaders);

    step("the killed member restarts and catches up");
    expect("the restarted member", control("restart"), killed);
    writer.awaitPuts(20);
    writer.end();
    KeyValue newest = receive(kv.get(bytes("count"))).getKvs().get(0);
    expect("its last value", text(receive(connect(killed).getKVClient().get(bytes("count"))).getKvs()),
        text(List.of(newest)));

    step("watches have missed and repeated nothing");
    for (Watcher watcher : watchers) {
      writer.check(watcher.until(newest.getModRevision()));
    }

    step("a compaction");
    receive(connectAs("root", addresses).getKVClient().compact(newest.getModRevision()));
    CompletableFuture<?> old = kv.get(bytes("count"), GetOption.builder().withRevision(began).build());
    expectError("a read of a compacted revision", old, "required revision has been compacted");
  }

  public static void main(String[] arguments) {
    try {
      run(arguments[0].split(","));
    } catch (Throwable error) {
      error.printStackTrace();
      System.exit(1);
    }
    System.exit(0);
  }

  private Session() {}
}
