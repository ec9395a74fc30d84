package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
)

// A writer puts 0, 1, 2, ... into one key, and never retries a put.
type writer struct {
	client  *clientv3.Client
	stopped chan struct{}
	done    sync.WaitGroup

	mutex     sync.Mutex
	revisions map[string]int64 // acknowledged puts, by value
	unknown   map[string]bool  // values whose put has an unknown outcome
}

func startWriter(client *clientv3.Client) *writer {
	w := &writer{client: client, stopped: make(chan struct{}), revisions: map[string]int64{}, unknown: map[string]bool{}}
	w.done.Go(w.run)
	return w
}

func (w *writer) run() {
	for number := 0; ; number++ {
		select {
		case <-w.stopped:
			return
		default:
		}
		value := strconv.Itoa(number)
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		response, err := w.client.Put(ctx, "count", value)
		cancel()
		w.mutex.Lock()
		if err == nil {
			w.revisions[value] = response.Header.Revision
		} else {
			w.unknown[value] = true
			fmt.Printf("put %s: %v\n", value, err)
		}
		w.mutex.Unlock()
	}
}

func (w *writer) count() int {
	w.mutex.Lock()
	defer w.mutex.Unlock()
	return len(w.revisions)
}

// AwaitPuts returns after `count` more puts have been acknowledged.
func (w *writer) awaitPuts(count int) {
	initial := w.count()
	wait(fmt.Sprintf("%d more puts", count), func() bool { return w.count() >= initial+count })
}

func (w *writer) stop() {
	close(w.stopped)
	w.done.Wait()
}

// Check fails unless the events are in order, have each acknowledged put once, and have no other writer's.
func (w *writer) check(events []*clientv3.Event) {
	seen := map[string]int64{}
	last := int64(0)
	for _, event := range events {
		value := string(event.Kv.Value)
		if event.Kv.ModRevision <= last {
			fail("revision %d comes after %d", event.Kv.ModRevision, last)
		}
		last = event.Kv.ModRevision
		if _, again := seen[value]; again {
			fail("%s was put twice", value)
		}
		if _, known := w.revisions[value]; !known && !w.unknown[value] {
			fail("%s was never put", value)
		}
		seen[value] = last
	}
	for value, revision := range w.revisions {
		expect("revision at which "+value+" is seen", seen[value], revision)
	}
}

// A watcher collects the events of the writer's key.
type watcher struct {
	mutex  sync.Mutex
	events []*clientv3.Event
	err    error
}

func isElection(err error) bool {
	return errors.Is(err, rpctypes.ErrNoLeader) || errors.Is(err, rpctypes.ErrLeaderChanged) ||
		errors.Is(err, rpctypes.ErrTimeout)
}

func startWatcher(ctx context.Context, client *clientv3.Client, revision int64) *watcher {
	w := &watcher{}
	responses := client.Watch(ctx, "count", clientv3.WithRev(revision))
	go func() {
		for response, open := <-responses; open; response, open = <-responses {
			if client.Username != "" && isElection(response.Err()) {
				// The client logs in before it reopens a stream, and ends the watch if that fails, as it does with etcd.
				time.Sleep(50 * time.Millisecond)
				responses = client.Watch(ctx, "count", clientv3.WithRev(revision))
				continue
			}
			w.mutex.Lock()
			w.events = append(w.events, response.Events...)
			w.err = response.Err()
			w.mutex.Unlock()
			for _, event := range response.Events {
				revision = event.Kv.ModRevision + 1
			}
		}
	}()
	return w
}

// Until waits for the event of the revision, and returns all events.
func (w *watcher) until(revision int64) []*clientv3.Event {
	var events []*clientv3.Event
	wait(fmt.Sprintf("revision %d is seen", revision), func() bool {
		w.mutex.Lock()
		defer w.mutex.Unlock()
		must(w.err)
		events = w.events
		return len(events) > 0 && events[len(events)-1].Kv.ModRevision >= revision
	})
	return events
}
