// A session of etcd's own client for Go and its package concurrency, for run_session.py.
//
// usage: session ADDRESS,ADDRESS,ADDRESS
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"

	"lockstep/tests/clients/go/secure"
)

// ConnectAs logs in if the cluster is secure. Without a user, the certificate identifies the client.
func connectAs(user string, addresses ...string) *clientv3.Client {
	config := clientv3.Config{Endpoints: addresses, DialTimeout: timeout, Logger: zap.NewNop(), TLS: secure.Config()}
	if config.TLS != nil && user != "" {
		config.Username, config.Password = user, user+"-secret"
	}
	client, err := clientv3.New(config)
	must(err)
	return client
}

func connect(addresses ...string) *clientv3.Client { return connectAs("app", addresses...) }

func permissions(client, guest *clientv3.Client) {
	step("roles limit what users may do")
	expect("what the guest reads", text(get(guest, "once")), "once=a")
	_, err := guest.Put(context.Background(), "once", "x")
	expect("a put of the guest", err, error(rpctypes.ErrPermissionDenied))
	_, err = client.Put(context.Background(), "zone", "x")
	expect("a put beyond the role", err, error(rpctypes.ErrPermissionDenied))
}

func get(client *clientv3.Client, key string, options ...clientv3.OpOption) *clientv3.GetResponse {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	response, err := client.Get(ctx, key, options...)
	must(err)
	return response
}

func put(client *clientv3.Client, key, value string, options ...clientv3.OpOption) *clientv3.PutResponse {
	response, err := client.Put(context.Background(), key, value, options...)
	must(err)
	return response
}

// Text formats the keys and values of a response, in order.
func text(response *clientv3.GetResponse) string {
	var words []string
	for _, kv := range response.Kvs {
		words = append(words, fmt.Sprintf("%s=%s", kv.Key, kv.Value))
	}
	return strings.Join(words, " ")
}

func keys(client *clientv3.Client) {
	step("puts, gets and ranges")
	put(client, "fruit/apple", "red")
	first := put(client, "fruit/apple", "green", clientv3.WithPrevKV())
	expect("value before", string(first.PrevKv.Value), "red")
	put(client, "fruit/banana", "yellow")
	put(client, "fruit/cherry", "black")
	all := get(client, "fruit/", clientv3.WithPrefix())
	expect("all", text(all), "fruit/apple=green fruit/banana=yellow fruit/cherry=black")
	expect("versions", all.Kvs[0].Version, 2)
	some := get(client, "fruit/", clientv3.WithPrefix(), clientv3.WithLimit(2),
		clientv3.WithSort(clientv3.SortByValue, clientv3.SortAscend))
	expect("the first two values", text(some), "fruit/cherry=black fruit/apple=green")
	expect("there are more", some.More, true)
	expect("count", get(client, "fruit/b", clientv3.WithFromKey(), clientv3.WithCountOnly(),
		clientv3.WithRange("fruit/z")).Count, 2)
	expect("an old revision", text(get(client, "fruit/", clientv3.WithPrefix(), clientv3.WithRev(first.Header.Revision))),
		"fruit/apple=green")
	expect("keys only", text(get(client, "fruit/c", clientv3.WithPrefix(), clientv3.WithKeysOnly(),
		clientv3.WithSerializable())), "fruit/cherry=")
	deleted, err := client.Delete(context.Background(), "fruit/", clientv3.WithPrefix(), clientv3.WithPrevKV())
	must(err)
	expect("deleted", deleted.Deleted, 3)
	_, err = client.Put(context.Background(), "", "")
	expect("a put without a key", err, error(rpctypes.ErrEmptyKey))

	step("transactions")
	for _, expected := range []bool{true, false} {
		response, err := client.Txn(context.Background()).
			If(clientv3.Compare(clientv3.CreateRevision("once"), "=", 0)).
			Then(clientv3.OpPut("once", "a"), clientv3.OpTxn(
				[]clientv3.Cmp{clientv3.Compare(clientv3.Value("once"), "=", "a")},
				[]clientv3.Op{clientv3.OpPut("twice", "b")}, nil)).
			Else(clientv3.OpGet("once"), clientv3.OpGet("twice")).Commit()
		must(err)
		expect("done", response.Succeeded, expected)
		if !expected {
			expect("once", string(response.Responses[0].GetResponseRange().Kvs[0].Value), "a")
			expect("keys put by the nested txn", len(response.Responses[1].GetResponseRange().Kvs), 0)
		}
	}
}

// Remaining is the time that a lease has left, in seconds.
func remaining(client *clientv3.Client, lease clientv3.LeaseID) int64 {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	response, err := client.TimeToLive(ctx, lease)
	must(err)
	return response.TTL
}

// Add increments a key in transactions until stopped is closed. It returns the numbers of transactions that
// succeeded and whose outcome is unknown.
func add(client *clientv3.Client, stopped <-chan struct{}) (done, unknown int) {
	for {
		select {
		case <-stopped:
			return done, unknown
		default:
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		_, err := concurrency.NewSTM(client, func(stm concurrency.STM) error {
			number, _ := strconv.Atoi(stm.Get("sum"))
			stm.Put("sum", strconv.Itoa(number+1))
			return nil
		}, concurrency.WithAbortContext(ctx))
		cancel()
		if err == nil {
			done++
		} else {
			unknown++
			fmt.Println("transaction:", err)
		}
	}
}

func main() {
	background := context.Background()
	addresses := strings.Split(os.Args[1], ",")
	client := connect(addresses...)
	keys(client)
	if secure.Config() != nil {
		permissions(client, connectAs("", addresses...))
	}

	step("the leader dies while keys are written and watched, and locks are waited for")
	began := put(client, "began", "").Header.Revision
	watchers := []*watcher{startWatcher(background, client, began),
		startWatcher(clientv3.WithRequireLeader(background), connect(addresses...), began)}
	for _, address := range addresses {
		watchers = append(watchers, startWatcher(background, connect(address), began))
	}

	long, err := client.Grant(background, 60)
	must(err)
	requested := time.Now() // the TTL starts before the response arrives
	short, err := client.Grant(background, 5)
	must(err)
	granted := time.Now()
	put(client, "long", "", clientv3.WithLease(long.ID))
	put(client, "short", "", clientv3.WithLease(short.ID))
	ended := make(chan time.Duration, 1)
	ends := client.Watch(background, "short", clientv3.WithFilterPut())
	go func() {
		receive("the expiry of the short lease", ends)
		ended <- time.Since(requested)
	}()

	// The lease is short enough to expire if the failover blocks its keep-alives.
	holder, err := concurrency.NewSession(client, concurrency.WithTTL(5))
	must(err)
	lock := concurrency.NewMutex(holder, "lock")
	must(lock.Lock(background))
	rival, err := concurrency.NewSession(connect(addresses...), concurrency.WithTTL(5))
	must(err)
	rivalLock := concurrency.NewMutex(rival, "lock")
	expect("the lock is held", rivalLock.TryLock(background), concurrency.ErrLocked)
	locked := make(chan error, 1)
	go func() { locked <- rivalLock.Lock(background) }()

	election := concurrency.NewElection(holder, "office")
	must(election.Campaign(background, "holder"))
	elected := make(chan error, 1)
	successor := concurrency.NewElection(rival, "office")
	go func() { elected <- successor.Campaign(background, "rival") }()
	leaders := concurrency.NewElection(rival, "office").Observe(background)
	expect("elected", string(receive("an election leader", leaders).Kvs[0].Value), "holder")

	stopped := make(chan struct{})
	var adders sync.WaitGroup
	var sums sync.Mutex
	done, unknown := 0, 0
	for range 3 {
		adders.Go(func() {
			succeeded, failed := add(client, stopped)
			sums.Lock()
			defer sums.Unlock()
			done, unknown = done+succeeded, unknown+failed
		})
	}
	writer := startWriter(client)
	writer.awaitPuts(30)
	killed := control("kill")
	writer.awaitPuts(30)

	step("a transaction is done once, or its outcome is unknown")
	close(stopped)
	adders.Wait()
	sum, err := strconv.Atoi(string(get(client, "sum").Kvs[0].Value))
	must(err)
	if done == 0 || sum < done || sum > done+unknown {
		fail("%d additions were done and %d unknown, and the sum is %d", done, unknown, sum)
	}

	step("leases survive the failover with their remaining TTL")
	time.Sleep(time.Until(granted.Add(4 * time.Second))) // otherwise a reset TTL would go unnoticed
	passed := time.Since(granted)
	left := float64(remaining(client, long.ID))
	if left > 61-passed.Seconds() || left < 57-time.Since(granted).Seconds() {
		fail("%v s are left of 60 after %v", left, passed)
	}
	if lived := receive("the expiry of the short lease", ended); lived < 4990*time.Millisecond || lived > 9*time.Second {
		fail("5 s took %v", lived)
	}
	expect("the short lease", remaining(client, short.ID), -1)
	expect("its key", len(get(client, "short").Kvs), 0)

	step("locks and elections are held until released")
	select {
	case err := <-locked:
		fail("a held lock was acquired: %v", err)
	case err := <-elected:
		fail("a second leader was elected: %v", err)
	case <-holder.Done():
		fail("the session has ended")
	default:
	}
	must(lock.Unlock(background))
	must(receive("the lock", locked))
	must(election.Resign(background))
	must(receive("the election", elected))
	wait("the observed new leader", func() bool { return string(receive("an election leader", leaders).Kvs[0].Value) == "rival" })
	must(holder.Close())
	must(rival.Close())
	expect("keys of locks and elections", get(client, "lock/", clientv3.WithPrefix()).Count+
		get(client, "office/", clientv3.WithPrefix()).Count, 0)

	step("the killed member restarts and catches up")
	expect("the restarted member", control("restart"), killed)
	writer.awaitPuts(20)
	writer.stop()
	newest := get(client, "count").Kvs[0]
	expect("its last value", text(get(connect(killed), "count")), "count="+string(newest.Value))

	step("watches have missed and repeated nothing")
	all := startWatcher(background, client, began).until(newest.ModRevision)
	writer.check(all)
	for _, watcher := range watchers {
		events := watcher.until(newest.ModRevision)
		writer.check(events)
		expect("events", len(events), len(all))
	}

	step("a compaction")
	member := connectAs("root", killed) // the others may not have applied the compaction yet
	_, err = member.Compact(background, newest.ModRevision)
	must(err)
	_, err = member.Get(background, "count", clientv3.WithRev(newest.ModRevision-1))
	if !errors.Is(err, rpctypes.ErrCompacted) {
		fail("a read of a compacted revision: %v", err)
	}
	refused := receive("a watch response", member.Watch(background, "count", clientv3.WithRev(began)))
	expect("the first revision to watch from", refused.CompactRevision, newest.ModRevision)
	expect("the compacted revision", text(get(member, "count", clientv3.WithRev(newest.ModRevision))),
		"count="+string(newest.Value))
}
