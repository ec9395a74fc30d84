// Servers add their names to a shared list, under a lock. It has a bug: see docs/develop/chaos-tests.md.
package registry

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

func list(ctx context.Context, client *clientv3.Client) ([]string, error) {
	response, err := client.Get(ctx, "servers")
	if err != nil || len(response.Kvs) == 0 {
		return nil, err
	}
	return strings.Fields(string(response.Kvs[0].Value)), nil
}

// register is idempotent, so its caller may retry after any error.
func register(ctx context.Context, client *clientv3.Client, name string) error {
	session, err := concurrency.NewSession(client, concurrency.WithContext(ctx), concurrency.WithTTL(5))
	if err != nil {
		return err
	}
	defer session.Close() // releases the lock
	mutex := concurrency.NewMutex(session, "lock")
	if err := mutex.Lock(ctx); err != nil {
		return err
	}
	names, err := list(ctx, client)
	if err != nil || slices.Contains(names, name) {
		return err
	}
	value := strings.Join(append(names, name), " ")
	_, err = client.Put(ctx, "servers", value)
	return err
}

func connect(t *testing.T) *clientv3.Client {
	endpoints := os.Getenv("ETCDCTL_ENDPOINTS")
	if endpoints == "" {
		t.Fatal("ETCDCTL_ENDPOINTS is not set")
	}
	client, err := clientv3.New(clientv3.Config{Endpoints: strings.Split(endpoints, ","), Logger: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

func retry(t *testing.T, attempt func(context.Context) error) {
	for ; ; time.Sleep(100 * time.Millisecond) {
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		err := attempt(ctx)
		cancel()
		if err == nil {
			return
		}
		t.Log("retrying:", err)
	}
}

func TestAllServersAreListed(t *testing.T) {
	var workers sync.WaitGroup
	for _, rack := range []string{"a", "b"} {
		client := connect(t)
		workers.Go(func() {
			for slot := range 5 {
				retry(t, func(ctx context.Context) error { return register(ctx, client, fmt.Sprint(rack, slot)) })
			}
		})
	}
	workers.Wait()
	client := connect(t)
	retry(t, func(ctx context.Context) error {
		names, err := list(ctx, client)
		if err == nil && len(names) != 10 {
			t.Errorf("%d of 10 servers are listed: %v", len(names), names)
		}
		return err
	})
}
