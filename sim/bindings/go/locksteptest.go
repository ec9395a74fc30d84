// Package locksteptest gives each test a simulated cluster. See docs/develop/test-frameworks.md.
package locksteptest

import (
	"bufio"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"
)

// The cluster lives as long as this script, whose input closes even if the test is killed.
const script = `echo "$LOCKSTEP_ENDPOINTS $LOCKSTEP_SIM_URL"; read code; exit $code`

// Unlike the default transport, this one ignores proxy variables, and leaves no goroutine behind.
var control = http.Client{Transport: &http.Transport{DisableKeepAlives: true}}

// Options configures a cluster. The zero value gives three healthy members.
type Options struct {
	Faults   []string // explicit faults, such as "lose-response on=write nth=3"
	Nodes    int      // the number of members
	Flags    []string // further flags of lockstep-sim serve, or for RunSeeds of lockstep-sim hunt
	Clock    string   // for Run and RunSeeds: "real", which is the default, "virtual" or "exact"
	Kinds    string   // for RunSeeds: the kinds of generated faults, separated by commas
	Parallel bool     // for RunSeeds: whether several seeds may run at the same time
}

// Cluster is a simulated cluster. Its methods fail the test with t.Fatal, so call them from the test's goroutine.
type Cluster struct {
	Endpoints  []string // each member's HOST:PORT
	URLs       []string // each member's http://HOST:PORT
	t          testing.TB
	controlURL string
}

// Start returns a cluster without generated faults, in the clock of this process. It stops when the test ends.
func Start(t testing.TB, options Options) *Cluster {
	t.Helper()
	if cmp.Or(options.Clock, "real") != "real" {
		t.Fatal("Options.Clock needs a process of its own: use Run or RunSeeds")
	}
	if clock := clockOf(options); clock != "real" && !isChild() {
		t.Logf("LOCKSTEP_CLOCK=%s does not apply to Start: use Run", clock)
	}
	return start(t, options)
}

// Run runs test with a cluster without generated faults, in the subtest "cluster". Unless the clock is real, that
// subtest runs in a child process. The environment variable LOCKSTEP_CLOCK replaces Options.Clock.
func Run(t *testing.T, options Options, test func(*testing.T, *Cluster)) {
	t.Helper()
	t.Run("cluster", func(t *testing.T) {
		t.Helper()
		switch {
		case isChildFor(t):
			test(t, inheritedCluster(t))
		case isChild() || clockOf(options) == "real":
			test(t, start(t, options))
		default:
			refuseKinds(t, options)
			child := newChild(t, options)
			if slices.Contains(options.Flags, "--html") {
				child.run("serve")
			} else {
				child.run("serve", "--html", child.directory+"/story.html")
			}
		}
	})
}

// RunSeeds hunts for faults that fail test, and shrinks them, in the subtest "seeds". It runs test without faults,
// and then for each of the seeds, such as "1-20,42". Each run has a new cluster and a child process, which also
// executes the code around this call. The environment variables LOCKSTEP_SEEDS and LOCKSTEP_CLOCK replace the seeds
// and Options.Clock.
func RunSeeds(t *testing.T, seeds string, options Options, test func(*testing.T, *Cluster)) {
	t.Helper()
	t.Run("seeds", func(t *testing.T) {
		t.Helper()
		if isChildFor(t) {
			test(t, inheritedCluster(t))
			return
		}
		if isChild() {
			t.Fatal("RunSeeds cannot be nested in a test that runs in a child process")
		}
		if !options.Parallel {
			options.Flags = slices.Concat(options.Flags, []string{"--jobs", "1"})
		}
		child := newChild(t, options)
		child.run("hunt", "--seed-list", cmp.Or(os.Getenv("LOCKSTEP_SEEDS"), seeds), "--out", child.directory)
	})
}

func clockOf(options Options) string {
	return cmp.Or(os.Getenv("LOCKSTEP_CLOCK"), options.Clock, "real")
}

func refuseKinds(t testing.TB, options Options) {
	t.Helper()
	if options.Kinds != "" {
		t.Fatal("Options.Kinds needs seeds: use RunSeeds")
	}
}

func findSimulator(t testing.TB) string {
	t.Helper()
	program, err := exec.LookPath("lockstep-sim")
	if err != nil {
		t.Fatalf("%v: add the bin directory of Lockstep's archive or wheel to PATH", err)
	}
	return program
}

// flagsOf returns the flags of lockstep-sim, without the clock.
func flagsOf(options Options) (flags []string) {
	if options.Nodes != 0 {
		flags = append(flags, "--nodes", fmt.Sprint(options.Nodes))
	}
	if options.Kinds != "" {
		flags = append(flags, "--faults", options.Kinds)
	}
	for _, fault := range options.Faults {
		flags = append(flags, "--fault", fault)
	}
	return append(flags, options.Flags...)
}

func start(t testing.TB, options Options) *Cluster {
	t.Helper()
	refuseKinds(t, options)
	command := exec.Command(findSimulator(t), "serve")
	command.Args = slices.Concat(command.Args, flagsOf(options), []string{"--", "sh", "-c", script})
	var stderr strings.Builder
	command.Stderr = &stderr
	stdin, err := command.StdinPipe()
	check(t, "lockstep-sim", err)
	stdout, err := command.StdoutPipe()
	check(t, "lockstep-sim", err)
	check(t, "lockstep-sim", command.Start())
	line, _ := bufio.NewReader(stdout).ReadString('\n')
	endpoints, controlURL, started := strings.Cut(strings.TrimSpace(line), " ")
	if !started {
		stdin.Close()
		err := command.Wait()
		t.Fatalf("lockstep-sim did not start (%v):\n%s", err, &stderr)
	}
	t.Cleanup(func() {
		t.Helper()
		code := 0
		if t.Failed() || t.Skipped() { // a skipped test need not use its faults
			code = 1
		}
		fmt.Fprintln(stdin, code)
		if command.Wait(); command.ProcessState.ExitCode() != code {
			t.Errorf("lockstep-sim serve failed (%v):\n%s", command.ProcessState, &stderr)
		} else if stderr.Len() > 0 && !t.Skipped() {
			t.Logf("\n%s", &stderr) // even if t.Failed is false, as it still is during a panic
		}
	})
	return newCluster(t, endpoints, controlURL)
}

func newCluster(t testing.TB, endpoints, controlURL string) *Cluster {
	cluster := &Cluster{Endpoints: strings.Split(endpoints, ","), t: t, controlURL: controlURL}
	for _, endpoint := range cluster.Endpoints {
		cluster.URLs = append(cluster.URLs, "http://"+endpoint)
	}
	return cluster
}

// Inject begins a fault such as "crash node=leader for=2", or lets it wait for a request.
func (c *Cluster) Inject(fault string) { c.t.Helper(); c.post("inject", fault) }

// Advance advances the cluster's clock, in whole milliseconds.
func (c *Cluster) Advance(duration time.Duration) {
	c.t.Helper()
	c.post("advance", fmt.Sprintf("%dms", duration.Milliseconds()))
}

// Heal ends current and planned faults.
func (c *Cluster) Heal() { c.t.Helper(); c.post("heal", "") }

// Settle returns when faults have ended, delayed requests have arrived, and abandoned leases have expired.
func (c *Cluster) Settle() { c.t.Helper(); c.post("settle", "") }

func (c *Cluster) post(verb, argument string) {
	c.t.Helper()
	response, err := control.Post(c.controlURL+"/"+verb, "text/plain", strings.NewReader(argument))
	check(c.t, verb, err)
	defer response.Body.Close()
	var result struct{ Error string }
	check(c.t, verb, json.NewDecoder(response.Body).Decode(&result))
	if result.Error != "" {
		c.t.Fatalf("%s: %s", verb, result.Error)
	}
}

func check(t testing.TB, what string, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
}
