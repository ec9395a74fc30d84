// run_checks.py runs each of these tests in a process of its own, since some must fail.
package binding

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"lockstep/locksteptest"
)

var label = flag.String("label", "", "the first word of each line in $LOG")

// log appends a line to a file, since the output of a child process that passes is discarded.
func log(t *testing.T, words ...any) {
	file, err := os.OpenFile(os.Getenv("LOG"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o666)
	require(t, err == nil)
	defer file.Close()
	fmt.Fprintln(file, append([]any{*label}, words...)...)
}

func call(t *testing.T, cluster *locksteptest.Cluster, method, request string) string {
	response, err := http.Post(cluster.URLs[0]+"/v3/"+method, "application/json", strings.NewReader(request))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func put(t *testing.T, cluster *locksteptest.Cluster) bool {
	return !strings.Contains(call(t, cluster, "kv/put", `{"key":"YQ=="}`), `"error"`)
}

func putWithLease(t *testing.T, cluster *locksteptest.Cluster, ttl string) {
	lease := regexp.MustCompile(`"ID":\s*"(\d+)"`).FindStringSubmatch(call(t, cluster, "lease/grant", `{"TTL":`+ttl+`}`))[1]
	call(t, cluster, "kv/put", `{"key":"YQ==","lease":"`+lease+`"}`)
}

func exists(t *testing.T, cluster *locksteptest.Cluster) bool {
	return strings.Contains(call(t, cluster, "kv/range", `{"key":"YQ=="}`), `"kvs"`)
}

func failedPuts(t *testing.T, cluster *locksteptest.Cluster) (failed []int) {
	for number := 1; number <= 50; number++ {
		if !put(t, cluster) {
			failed = append(failed, number)
		}
	}
	return failed
}

func require(t *testing.T, condition bool) {
	t.Helper()
	if !condition {
		t.Fatal("the condition is false")
	}
}

func TestHealthy(t *testing.T) {
	cluster := locksteptest.Start(t, locksteptest.Options{})
	require(t, len(cluster.Endpoints) == 3 && cluster.URLs[2] == "http://"+cluster.Endpoints[2])
	require(t, !exists(t, cluster) && failedPuts(t, cluster) == nil)
}

func TestOptions(t *testing.T) {
	faults := []string{"lose-request on=write nth=2", "lose-response on=write nth=4"}
	cluster := locksteptest.Start(t, locksteptest.Options{Faults: faults, Nodes: 5})
	require(t, len(cluster.Endpoints) == 5 && fmt.Sprint(failedPuts(t, cluster)) == "[2 4]")
}

func TestAdvance(t *testing.T) {
	cluster := locksteptest.Start(t, locksteptest.Options{})
	putWithLease(t, cluster, "600")
	cluster.Advance(5 * time.Minute)
	require(t, exists(t, cluster))
	cluster.Advance(6 * time.Minute)
	require(t, !exists(t, cluster))
}

func TestInjectAndHeal(t *testing.T) {
	cluster := locksteptest.Start(t, locksteptest.Options{})
	cluster.Inject("lose-response")
	require(t, !put(t, cluster) && exists(t, cluster))
	cluster.Inject("no-space for=forever")
	cluster.Heal()
	require(t, put(t, cluster))
}

func TestSettle(t *testing.T) {
	cluster := locksteptest.Start(t, locksteptest.Options{Faults: []string{"delay-request on=write nth=1 for=2"}})
	client := http.Client{Timeout: 500 * time.Millisecond}
	client.Post(cluster.URLs[0]+"/v3/kv/put", "application/json", strings.NewReader(`{"key":"YQ=="}`))
	cluster.Settle()
	require(t, exists(t, cluster))
}

var unusedFault = locksteptest.Options{Faults: []string{"lose-response key=other"}}

func TestUnusedFault(t *testing.T) {
	put(t, locksteptest.Start(t, unusedFault))
}

func TestSkipWithUnusedFault(t *testing.T) {
	locksteptest.Run(t, unusedFault, func(t *testing.T, _ *locksteptest.Cluster) { t.Skip() })
}

func TestVirtualClock(t *testing.T) {
	locksteptest.Run(t, locksteptest.Options{Clock: "virtual"}, func(t *testing.T, cluster *locksteptest.Cluster) {
		other := locksteptest.Start(t, locksteptest.Options{})
		putWithLease(t, cluster, "150")
		putWithLease(t, other, "150")
		time.Sleep(140 * time.Second)
		require(t, exists(t, cluster) && exists(t, other))
		time.Sleep(20 * time.Second)
		require(t, !exists(t, cluster) && !exists(t, other))
	})
}

func TestFailureInRun(t *testing.T) {
	options := locksteptest.Options{Faults: []string{"lose-response on=write nth=1"}}
	locksteptest.Run(t, options, func(t *testing.T, cluster *locksteptest.Cluster) { require(t, put(t, cluster)) })
}

func TestExactClock(t *testing.T) {
	options := locksteptest.Options{Kinds: "lose-response", Clock: "exact", Flags: []string{"--no-shrink"}}
	locksteptest.RunSeeds(t, "1", options, func(t *testing.T, cluster *locksteptest.Cluster) {
		t.Log(rand.Int(), time.Now())
		require(t, put(t, cluster))
	})
}

var lostResponses = locksteptest.Options{Kinds: "lose-response"}

func TestSeeds(t *testing.T) {
	for _, nodes := range []int{1, 5} {
		options := locksteptest.Options{Kinds: "lose-response", Nodes: nodes}
		locksteptest.RunSeeds(t, "1", options, func(t *testing.T, cluster *locksteptest.Cluster) {
			require(t, len(cluster.Endpoints) == nodes)
			log(t, nodes, failedPuts(t, cluster) != nil, testing.Short())
		})
	}
}

func TestSeedsWithoutFaults(t *testing.T) {
	locksteptest.RunSeeds(t, "1", locksteptest.Options{Kinds: "none"}, func(t *testing.T, cluster *locksteptest.Cluster) {
		require(t, put(t, cluster))
	})
}

func TestOtherClustersStayHealthy(t *testing.T) {
	around := locksteptest.Start(t, locksteptest.Options{})
	locksteptest.Run(t, locksteptest.Options{}, func(t *testing.T, outer *locksteptest.Cluster) {
		locksteptest.RunSeeds(t, "1", lostResponses, func(t *testing.T, cluster *locksteptest.Cluster) {
			for _, other := range []*locksteptest.Cluster{around, outer, locksteptest.Start(t, locksteptest.Options{})} {
				require(t, !exists(t, other) && put(t, other))
			}
			put(t, cluster)
		})
	})
}

func TestHunt(t *testing.T) {
	options := locksteptest.Options{Kinds: "lose-response", Faults: []string{"lose-request on=read"}, Parallel: true}
	for _, name := range []string{"a", "a 'b'/[$c]+(é|\x00"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			locksteptest.RunSeeds(t, "1-2", options, func(t *testing.T, cluster *locksteptest.Cluster) {
				exists(t, cluster)
				require(t, failedPuts(t, cluster) == nil || name == "a")
			})
		})
	}
}

func TestSkip(t *testing.T) {
	locksteptest.RunSeeds(t, "1", lostResponses, func(t *testing.T, _ *locksteptest.Cluster) { t.Skip() })
}

func TestFailureWithoutFaults(t *testing.T) {
	locksteptest.RunSeeds(t, "1", lostResponses, func(t *testing.T, _ *locksteptest.Cluster) { require(t, false) })
}

func TestNestedSeeds(t *testing.T) {
	locksteptest.RunSeeds(t, "1", lostResponses, func(t *testing.T, _ *locksteptest.Cluster) {
		locksteptest.RunSeeds(t, "1", lostResponses, nil)
	})
}

func TestClockWithStart(t *testing.T) {
	locksteptest.Start(t, locksteptest.Options{Clock: "virtual"})
}

func TestFailure(t *testing.T) {
	require(t, put(t, locksteptest.Start(t, locksteptest.Options{Faults: []string{"lose-response on=write nth=1"}})))
}

func TestPanic(t *testing.T) {
	panic(put(t, locksteptest.Start(t, locksteptest.Options{Faults: []string{"lose-response on=write nth=1"}})))
}

func TestInvalidInject(t *testing.T) {
	locksteptest.Start(t, locksteptest.Options{}).Inject("flood")
}

func TestInvalidFault(t *testing.T) {
	locksteptest.Start(t, locksteptest.Options{Faults: []string{"flood"}})
}

func TestKindsWithoutSeeds(t *testing.T) {
	locksteptest.Start(t, locksteptest.Options{Kinds: "crash"})
}

func TestUnexpectedExit(t *testing.T) {
	cluster := locksteptest.Start(t, locksteptest.Options{Flags: []string{"--timeout", "1s"}})
	for ; ; time.Sleep(100 * time.Millisecond) {
		response, err := http.Get(cluster.URLs[0] + "/version")
		if err != nil {
			return
		}
		response.Body.Close()
	}
}

func TestWait(t *testing.T) {
	locksteptest.Start(t, locksteptest.Options{})
	log(t)
	time.Sleep(10 * time.Minute)
}

func TestWaitInHunt(t *testing.T) {
	locksteptest.RunSeeds(t, "1", lostResponses, func(t *testing.T, _ *locksteptest.Cluster) {
		log(t)
		time.Sleep(10 * time.Minute)
	})
}
