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
  // Seconds in which anything must have happened, on a busy machine too.
  static final int PATIENCE = 60;

  // The directory with the certificates, under run_session.py --secure. Otherwise empty.
  static final String SECURE = System.getenv().getOrDefault("SESSION_CERTIFICATES", "");

  static final BufferedReader ANSWERS =
      new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));

  // What run_session.py reads and answers.

  static void step(String name) {
    System.out.println("step " + name);
  }

  static String ask(String what) throws IOException {
    System.out.println(what);
    return ANSWERS.readLine();
  }

  // How a session fails: the runner shows what it has written.

  static void expect(String what, Object found, Object expected) {
    if (!found.equals(expected)) {
      throw new AssertionError(what + ": found " + found + ", and not " + expected);
    }
  }

  static void await(String what, BooleanSupplier holds) throws InterruptedException {
    for (long end = System.nanoTime() + TimeUnit.SECONDS.toNanos(PATIENCE); !holds.getAsBoolean(); ) {
      if (System.nanoTime() > end) {
        throw new AssertionError("not in " + PATIENCE + " s: " + what);
      }
      Thread.sleep(20);
    }
  }

  static <T> T soon(CompletableFuture<T> future) throws Exception {
    return future.get(PATIENCE, TimeUnit.SECONDS);
  }

  static ByteSequence bytes(String text) {
    return ByteSequence.from(text, StandardCharsets.UTF_8);
  }

  static String text(List<KeyValue> found) {
    List<String> words = new ArrayList<>();
    found.forEach(kv -> words.add(kv.getKey() + "=" + kv.getValue()));
    return String.join(" ", words);
  }

  /** Logs in if the cluster is secure. Without a user, the certificate names one. */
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
    String error = soon(call.handle((answer, thrown) -> String.valueOf(thrown)));
    expect(what + " ends with " + error, error.contains(text), true);
  }

  static void permissions(KV kv, KV guest) throws Exception {
    step("users may do what their roles permit, and no more");
    expect("what the guest reads", text(soon(guest.get(bytes("once"))).getKvs()), "once=a");
    expectError("a put of the guest", guest.put(bytes("once"), EMPTY), "permission denied");
    expectError("a put beyond the role", kv.put(bytes("zone"), EMPTY), "permission denied");
  }

  /** Puts the numbers from 0 up into one key, each once, whatever becomes of it. */
  static final class Writer extends Thread {
    private final KV kv;
    private volatile boolean over;
    private final Map<String, Long> revisions = new ConcurrentHashMap<>();
    private final Set<String> unknown = ConcurrentHashMap.newKeySet();

    Writer(Client client) {
      kv = client.getKVClient();
      setDaemon(true);
      start();
    }

    @Override
    public void run() {
      for (int number = 0; !over; ++number) {
        String value = String.valueOf(number);
        try {
          revisions.put(value, kv.put(bytes("count"), bytes(value)).get(10, TimeUnit.SECONDS).getHeader().getRevision());
        } catch (Exception error) {
          unknown.add(value);
          System.out.println("put " + value + ": " + error);
        }
      }
    }

    /** Returns once so many more have been put. */
    void goOn(int count) throws InterruptedException {
      int soFar = revisions.size();
      await(count + " more puts", () -> revisions.size() >= soFar + count);
    }

    void end() throws InterruptedException {
      over = true;
      join();
    }

    /** Fails unless the versions are what this writer was told, in their order, and each once. */
    void check(List<KeyValue> versions) {
      long last = 0;
      Set<String> seen = new HashSet<>();
      for (KeyValue version : versions) {
        String value = version.getValue().toString();
        if (version.getModRevision() <= last || !seen.add(value)) {
          throw new AssertionError(value + " comes again, or too late");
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

  /** Collects what happens to the key of the writer. */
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
          answer -> answer.getEvents().forEach(event -> versions.add(event.getKeyValue())),
          error -> {
            errors.add(error);
            if (error instanceof EtcdException failure && failure.getErrorCode() == ErrorCode.UNKNOWN
                && "channel closed".equals(failure.getMessage())) {
              long next = versions.isEmpty() ? revision : versions.get(versions.size() - 1).getModRevision() + 1;
              CompletableFuture.runAsync(() -> watch(client, next));
            }
          });
    }

    /** All versions, once that of the revision is there. */
    List<KeyValue> until(long revision) throws InterruptedException {
      System.out.println("a watch has " + versions.size() + " events so far, and these errors: " + errors);
      await("revision " + revision + " is seen",
          () -> !versions.isEmpty() && versions.get(versions.size() - 1).getModRevision() >= revision);
      return versions;
    }
  }

  static void keys(KV kv) throws Exception {
    step("puts, gets and ranges");
    soon(kv.put(bytes("fruit/apple"), bytes("red")));
    var changed = soon(kv.put(bytes("fruit/apple"), bytes("green"), PutOption.builder().withPrevKV().build()));
    expect("value before", changed.getPrevKv().getValue().toString(), "red");
    soon(kv.put(bytes("fruit/banana"), bytes("yellow")));
    GetOption.Builder fruit = GetOption.builder().isPrefix(true);
    expect("one", text(soon(kv.get(bytes("fruit/apple"))).getKvs()), "fruit/apple=green");
    expect("all", text(soon(kv.get(bytes("fruit/"), fruit.build())).getKvs()), "fruit/apple=green fruit/banana=yellow");
    expect("what was there",
        text(soon(kv.get(bytes("fruit/"), fruit.withRevision(changed.getHeader().getRevision()).build())).getKvs()),
        "fruit/apple=green");
    var last = soon(kv.get(bytes("fruit/"), GetOption.builder().isPrefix(true).withLimit(1)
        .withSortField(GetOption.SortTarget.KEY).withSortOrder(GetOption.SortOrder.DESCEND).build()));
    expect("the last", text(last.getKvs()), "fruit/banana=yellow");
    expect("there are more", last.isMore(), true);
    expect("deleted",
        soon(kv.delete(bytes("fruit/"), DeleteOption.builder().isPrefix(true).build())).getDeleted(), 2L);

    step("transactions");
    for (boolean expected : new boolean[] {true, false}) {
      TxnResponse answer = soon(kv.txn()
          .If(new Cmp(bytes("once"), Cmp.Op.EQUAL, CmpTarget.createRevision(0)))
          .Then(Op.put(bytes("once"), bytes("a"), PutOption.DEFAULT))
          .Else(Op.get(bytes("once"), GetOption.DEFAULT)).commit());
      expect("done", answer.isSucceeded(), expected);
      if (!expected) {
        expect("once", text(answer.getGetResponses().get(0).getKvs()), "once=a");
      }
    }
  }

  static long grant(Client client, long seconds) throws Exception {
    return soon(client.getLeaseClient().grant(seconds)).getID();
  }

  /** What waits at a member that dies is lost: this client does not ask again. */
  static <T> CompletableFuture<T> unlessLost(CompletableFuture<T> waiting, Supplier<CompletableFuture<T>> again) {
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
    long began = soon(kv.put(bytes("began"), EMPTY)).getHeader().getRevision();
    List<Watcher> watchers = new ArrayList<>(List.of(new Watcher(client, began)));
    for (String address : addresses) {
      watchers.add(new Watcher(connect(address), began));
    }
    long lease = grant(client, 60);
    long granted = System.nanoTime();
    soon(kv.put(bytes("leased"), EMPTY, PutOption.builder().withLeaseId(lease).build()));
    // So short that it ends if the failover keeps it from being renewed.
    long holder = grant(client, 5);
    AtomicInteger renewals = new AtomicInteger();
    client.getLeaseClient().keepAlive(holder, new StreamObserver<LeaseKeepAliveResponse>() {
      @Override
      public void onNext(LeaseKeepAliveResponse answer) {
        renewals.incrementAndGet();
      }

      @Override
      public void onError(Throwable error) {
        System.out.println("keep-alive, which goes on: " + error);
      }

      @Override
      public void onCompleted() {}
    });
    ByteSequence lock = soon(client.getLockClient().lock(bytes("lock"), holder)).getKey();
    var office = soon(client.getElectionClient().campaign(bytes("office"), holder, bytes("holder"))).getLeader();
    Client rivals = connect(addresses);
    long rival = grant(rivals, 300);
    var locked = rivals.getLockClient().lock(bytes("lock"), rival);
    var elected = rivals.getElectionClient().campaign(bytes("office"), rival, bytes("rival"));
    List<String> officers = new CopyOnWriteArrayList<>();
    client.getElectionClient().observe(bytes("office"), new Election.Listener() {
      @Override
      public void onNext(LeaderResponse answer) {
        officers.add(answer.getKv().getValue().toString());
      }

      @Override
      public void onError(Throwable error) {
        System.out.println("observe: " + error);
      }

      @Override
      public void onCompleted() {}
    });
    Writer writer = new Writer(client);
    writer.goOn(30);
    String killed = ask("kill");
    writer.goOn(30);

    step("leases live on, and no longer than they should");
    TimeUnit.NANOSECONDS.sleep(granted + TimeUnit.SECONDS.toNanos(7) - System.nanoTime());
    double before = (System.nanoTime() - granted) / 1e9;
    long left = soon(client.getLeaseClient().timeToLive(lease, LeaseOption.DEFAULT)).getTTL();
    double after = (System.nanoTime() - granted) / 1e9;
    if (left > 61 - before || left < 57 - after) {
      throw new AssertionError(left + " s are left of 60 after " + before);
    }
    int soFar = renewals.get();
    await("the short lease is kept alive", () -> renewals.get() > soFar);

    step("locks and offices pass on when they are given back, and not before");
    locked = unlessLost(locked, () -> rivals.getLockClient().lock(bytes("lock"), rival));
    elected = unlessLost(elected, () -> rivals.getElectionClient().campaign(bytes("office"), rival, bytes("rival")));
    Thread.sleep(500);
    expect("the lock has passed on", locked.isDone(), false);
    expect("the office has passed on", elected.isDone(), false);
    soon(client.getLockClient().unlock(lock));
    soon(locked);
    soon(client.getElectionClient().resign(office));
    soon(elected);
    expect("the officer", soon(client.getElectionClient().leader(bytes("office"))).getKv().getValue().toString(),
        "rival");
    System.out.println("officers that were seen: " + officers);

    step("the dead member comes back, and knows all");
    expect("it", ask("restart"), killed);
    writer.goOn(20);
    writer.end();
    KeyValue newest = soon(kv.get(bytes("count"))).getKvs().get(0);
    expect("its last value", text(soon(connect(killed).getKVClient().get(bytes("count"))).getKvs()),
        text(List.of(newest)));

    step("watches have missed and repeated nothing");
    for (Watcher watcher : watchers) {
      writer.check(watcher.until(newest.getModRevision()));
    }

    step("a compaction");
    soon(connectAs("root", addresses).getKVClient().compact(newest.getModRevision()));
    CompletableFuture<?> old = kv.get(bytes("count"), GetOption.builder().withRevision(began).build());
    expectError("a read of what was forgotten", old, "required revision has been compacted");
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
