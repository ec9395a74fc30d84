package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"time"
)

// In which anything must have happened, on a busy machine too.
const patience = time.Minute

// What run_session.py reads and answers.

func step(name string) { fmt.Println("step", name) }

var answers = bufio.NewReader(os.Stdin)

func ask(what string) string {
	fmt.Println(what)
	answer, err := answers.ReadString('\n')
	must(err)
	return strings.TrimSpace(answer)
}

// How a session fails: the runner shows what it has written.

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
		fail("%s: found %v, and not %v", what, found, expected)
	}
}

func wait(what string, holds func() bool) {
	for end := time.Now().Add(patience); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			fail("not in %v: %s", patience, what)
		}
	}
}

// Soon returns what comes through a channel.
func soon[T any](what string, channel <-chan T) T {
	select {
	case value, open := <-channel:
		if !open {
			fail("it has ended: %s", what)
		}
		return value
	case <-time.After(patience):
		fail("not in %v: %s", patience, what)
	}
	panic("not reached")
}
