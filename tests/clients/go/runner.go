package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"time"
)

// The limit for any wait. It allows for a busy machine.
const timeout = time.Minute

// The line protocol of run_session.py.

func step(name string) { fmt.Println("step", name) }

var replies = bufio.NewReader(os.Stdin)

func control(what string) string {
	fmt.Println(what)
	response, err := replies.ReadString('\n')
	must(err)
	return strings.TrimSpace(response)
}

// Assertions. After a failure, run_session.py prints the session's output.

func fail(format string, arguments ...any) {
	panic(fmt.Sprintf(format, arguments...))
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

func expect[T comparable](what string, found, expected T) {
	if found != expected {
		fail("%s: found %v, expected %v", what, found, expected)
	}
}

func wait(what string, condition func() bool) {
	for end := time.Now().Add(timeout); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			fail("timed out after %v: %s", timeout, what)
		}
	}
}

// Receive returns the channel's next value. It fails if the channel is closed, or after the timeout.
func receive[T any](what string, channel <-chan T) T {
	select {
	case value, open := <-channel:
		if !open {
			fail("the channel is closed: %s", what)
		}
		return value
	case <-time.After(timeout):
		fail("timed out after %v: %s", timeout, what)
	}
	panic("not reached")
}
