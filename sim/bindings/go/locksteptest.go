// Package locksteptest gives each test a simulated cluster. See docs/develop/test-frameworks.md.
package locksteptest

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"slices"
	"strconv"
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
	Flags    []string // further flags of lockstep-sim serve
	Kinds    string   // for RunSeeds: the kinds of generated faults, separated by commas
	Parallel bool     // for RunSeeds: whether each subtest calls t.Parallel before its cluster starts
}

// Cluster is a simulated cluster. Its methods fail the test with t.Fatal, so call them from the test's goroutine.
type Cluster struct {
	Endpoints  []string // each member's HOST:PORT
	URLs       []string // each member's http://HOST:PORT
	t          testing.TB
	controlURL string
}

// Start returns a cluster without generated faults. It stops when the test ends.
func Start(t testing.TB, options Options) *Cluster {
	t.Helper()
	if options.Kinds != "" {
		t.Fatal("Options.Kinds needs seeds: use RunSeeds")
	}
	return start(t, options)
}

// RunSeeds runs test with a new cluster for each of the seeds, such as "1-20,42", in subtests such as seed7.
// The environment variable LOCKSTEP_SEEDS replaces the seeds.
func RunSeeds(t *testing.T, seeds string, options Options, test func(*testing.T, *Cluster)) {
	t.Helper()
	source := "RunSeeds"
	if override := os.Getenv("LOCKSTEP_SEEDS"); override != "" {
		source, seeds = "LOCKSTEP_SEEDS", override
	}
	for item := range strings.SplitSeq(seeds, ",") {
		bounds := strings.SplitN(strings.TrimSpace(item), "-", 2)
		first, firstErr := strconv.ParseUint(bounds[0], 10, 63)
		last, lastErr := strconv.ParseUint(bounds[len(bounds)-1], 10, 63)
		if firstErr != nil || lastErr != nil || first > last {
			t.Fatalf("%s: expected seeds such as 7 or 1-20,42, not %q", source, seeds)
		}
		for number := first; number <= last; number++ {
			seed := fmt.Sprint(number)
			t.Run("seed"+seed, func(t *testing.T) {
				if options.Parallel {
					t.Parallel()
				}
				test(t, start(t, options, "--seed", seed))
			})
		}
	}
}

func start(t testing.TB, options Options, flags ...string) *Cluster {
	t.Helper()
	program, err := exec.LookPath("lockstep-sim")
	if err != nil {
		t.Fatalf("%v: add the bin directory of Lockstep's archive or wheel to PATH", err)
	}
	if options.Nodes != 0 {
		flags = append(flags, "--nodes", fmt.Sprint(options.Nodes))
	}
	if options.Kinds != "" {
		flags = append(flags, "--faults", options.Kinds)
	}
	for _, fault := range options.Faults {
		flags = append(flags, "--fault", fault)
	}
	command := exec.Command(program, "serve")
	command.Args = slices.Concat(command.Args, flags, options.Flags, []string{"--", "sh", "-c", script})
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
		if t.Failed() {
			code = 1
		}
		fmt.Fprintln(stdin, code)
		if command.Wait(); command.ProcessState.ExitCode() != code {
			t.Errorf("lockstep-sim ended unexpectedly (%v):\n%s", command.ProcessState, &stderr)
		} else if stderr.Len() > 0 {
			t.Logf("\n%s", &stderr) // even if t.Failed is false, as it still is during a panic
		}
	})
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
