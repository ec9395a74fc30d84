// Drives etcd's client for Go. ../../recovery/drivers.py describes the commands and reports.
package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var clients sync.Map

func report(call, kind string, text any) {
	fmt.Println(call, kind, strings.ReplaceAll(fmt.Sprint(text), "\n", " "))
}

func number(text string) int64 {
	value, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		panic(err)
	}
	return value
}

func connect(name string, args []string) error {
	config := clientv3.Config{
		Endpoints: args[:1], DialTimeout: time.Minute, MaxCallSendMsgSize: 1 << 30, Logger: zap.NewNop(),
	}
	if len(args) > 1 {
		config.Username, config.Password = args[1], args[2]
	}
	client, err := clientv3.New(config)
	if err == nil {
		clients.Store(name, client)
	}
	return err
}

func watch(call string, client *clientv3.Client, args []string) error {
	ctx := client.Ctx()
	if len(args) > 2 {
		ctx = clientv3.WithRequireLeader(ctx)
	}
	for response := range client.Watch(ctx, args[0], clientv3.WithPrefix(), clientv3.WithPrevKV(),
		clientv3.WithRev(number(args[1])), clientv3.WithCreatedNotify()) {
		if err := response.Err(); err != nil {
			return err
		}
		if response.Created {
			report(call, "created", "")
		}
		for _, event := range response.Events {
			report(call, "event", fmt.Sprintf("%s@%d", event.Kv.Key, event.Kv.ModRevision))
		}
	}
	return errors.New("the channel is closed")
}

func keepAlive(call string, client *clientv3.Client, ttl int64) error {
	lease, err := client.Grant(client.Ctx(), ttl)
	if err != nil {
		return err
	}
	renewals, err := client.KeepAlive(client.Ctx(), lease.ID)
	if err != nil {
		return err
	}
	for range renewals {
		report(call, "renewed", "")
	}
	return errors.New("the channel is closed")
}

func execute(call, name, command string, args []string) (err error) {
	if command == "connect" {
		return connect(name, args)
	}
	found, exists := clients.Load(name)
	if !exists {
		return errors.New("not connected")
	}
	client := found.(*clientv3.Client)
	switch command {
	case "watch":
		err = watch(call, client, args)
	case "keep-alive":
		err = keepAlive(call, client, number(args[0]))
	case "put":
		_, err = client.Put(client.Ctx(), args[0], strings.Repeat("v", int(number(args[1]))))
	case "txn":
		_, err = client.Txn(client.Ctx()).Then(clientv3.OpPut(args[0], "")).Commit()
	case "delete":
		var response *clientv3.DeleteResponse
		response, err = client.Delete(client.Ctx(), args[0], clientv3.WithPrefix(), clientv3.WithPrevKV())
		if err == nil && response.Deleted == 0 {
			report(call, "event", "repeated")
		}
	case "list":
		_, err = client.Get(client.Ctx(), args[0], clientv3.WithPrefix())
	case "close":
		err = client.Close()
	default:
		panic(command)
	}
	return err
}

func main() {
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<30)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		go func() {
			if err := execute(words[0], words[1], words[2], words[3:]); err != nil {
				report(words[0], "error", err)
			} else {
				report(words[0], "done", "")
			}
		}()
	}
}
