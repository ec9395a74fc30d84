// Runs one test in a child process, as the command of lockstep-sim.

package locksteptest

import (
	"cmp"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// Set in a child, which uses the cluster of LOCKSTEP_ENDPOINTS.
	testDirVariable = "LOCKSTEP_TEST_DIR"
	// The first child writes this file in that directory. It is empty unless the test was skipped.
	outcomeFile = "outcome.txt"
	// lockstep-sim is stopped this long before go test's timeout, so that it can report what it has found.
	reportTime = 5 * time.Second
)

func isChild() bool { return os.Getenv(testDirVariable) != "" }

// isChildFor reports whether this process was started for t, and not for one of its subtests or parents.
func isChildFor(t *testing.T) bool {
	return isChild() && flag.Lookup("test.run").Value.String() == patternOf(t)
}

func patternOf(t *testing.T) string {
	return "^" + strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^") + "$"
}

func inheritedCluster(t *testing.T) *Cluster {
	path := filepath.Join(os.Getenv(testDirVariable), outcomeFile)
	t.Cleanup(func() {
		if file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o666); err == nil {
			defer file.Close()
			if t.Skipped() && !t.Failed() {
				file.WriteString("skip")
			}
		}
	})
	return newCluster(t, os.Getenv("LOCKSTEP_ENDPOINTS"), os.Getenv("LOCKSTEP_SIM_URL"))
}

type child struct {
	t         *testing.T
	simulator string
	directory string   // has the reports and the test binary, and is kept if the test fails
	flags     []string // of lockstep-sim
	command   []string // also works later, and from another directory
}

func newChild(t *testing.T, options Options) *child {
	t.Helper()
	c := &child{t: t, simulator: findSimulator(t), flags: flagsOf(options)}
	if clock := clockOf(options); clock != "real" {
		c.flags = append(c.flags, "--clock", clock)
	}
	parent, err := filepath.Abs(cmp.Or(os.Getenv("LOCKSTEP_OUT"), os.TempDir()))
	check(t, "LOCKSTEP_OUT", err)
	check(t, "LOCKSTEP_OUT", os.MkdirAll(parent, 0o777))
	name := regexp.MustCompile(`\W+`).ReplaceAllString(t.Name(), "-")
	c.directory, err = os.MkdirTemp(parent, "lockstep-"+name[:min(len(name), 60)]+"-")
	check(t, "LOCKSTEP_OUT", err)
	t.Cleanup(func() {
		if !t.Failed() {
			os.RemoveAll(c.directory)
		}
	})
	binary := filepath.Join(c.directory, "test")
	check(t, "cannot keep the test binary", keepExecutable(binary))
	c.command = []string{"env", "-C", startDirectory, testDirVariable + "=" + c.directory}
	if strings.Contains(binary, "=") { // env would take it for a variable
		c.command = append(c.command, "sh", "-c", `exec "$0" "$@"`)
	}
	c.command = slices.Concat(c.command, []string{binary, "-test.run", patternOf(t)}, ownArguments())
	return c
}

// A child starts where this process did, since it repeats any change of directory.
var startDirectory, _ = os.Getwd()

// keepExecutable saves this program, which go test deletes.
func keepExecutable(path string) error {
	executable, err := os.Executable()
	if err != nil || os.Link(executable, path) == nil {
		return err
	}
	content, err := os.ReadFile(executable)
	if err != nil {
		return err
	}
	return os.WriteFile(path, content, 0o777)
}

// ownArguments returns the arguments of this process, without the flags of the package testing other than -short.
func ownArguments() (kept []string) {
	for i := 1; i < len(os.Args); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(os.Args[i], "-"), "=")
		known := flag.Lookup(name)
		if known == nil || os.Args[i][0] != '-' || !strings.HasPrefix(name, "test.") || name == "test.short" {
			kept = append(kept, os.Args[i])
		} else if _, isBool := known.Value.(interface{ IsBoolFlag() bool }); !isBool && !hasValue {
			i++
		}
	}
	return kept
}

// run runs serve or hunt, and returns only if the test has passed in it.
func (c *child) run(verb string, flags ...string) {
	t := c.t
	t.Helper()
	words := slices.Concat([]string{c.simulator, verb}, c.flags, flags, []string{"--"}, c.command)
	output, err := runGuarded(t, words)
	outcome, outcomeErr := os.ReadFile(filepath.Join(c.directory, outcomeFile))
	switch {
	case len(outcome) > 0:
		t.Skip("the test was skipped in the child process")
	case err != nil && verb == "serve":
		t.Fatalf("lockstep-sim serve failed (%v):\n%sto repeat:\n%s", err, output, shellLine(words))
	case err != nil:
		failures, _ := os.ReadFile(filepath.Join(c.directory, "failures.txt")) // missing if the hunt could not begin
		t.Fatalf("lockstep-sim hunt failed (%v):\n%s", err, cmp.Or(string(failures), output))
	case outcomeErr != nil:
		t.Fatalf("the test did not finish in the child process; its name must be the same in each run:\n%s", output)
	}
	t.Logf("\n%s", output)
}

// runGuarded returns the output of lockstep-sim, which ends with the test even if this process is killed.
func runGuarded(t *testing.T, words []string) (string, error) {
	t.Helper()
	command := exec.Command(words[0], slices.Concat(words[1:2], []string{"--stop-with-stdin"}, words[2:])...)
	stdin, err := command.StdinPipe()
	check(t, "lockstep-sim", err)
	if deadline, ok := t.Deadline(); ok {
		left := time.Until(deadline)
		timer := time.AfterFunc(max(left-reportTime, left/2), func() { stdin.Close() })
		defer func() {
			if t.Helper(); !timer.Stop() {
				t.Error("lockstep-sim was stopped, because the -timeout of go test is near")
			}
		}()
	}
	output, err := command.CombinedOutput()
	return string(output), err
}

func shellLine(words []string) string {
	special := regexp.MustCompile(`^$|[^\w+./:,@=-]`)
	quoted := slices.Clone(words)
	for i, word := range words {
		if special.MatchString(word) {
			quoted[i] = "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
		}
	}
	return strings.Join(quoted, " ")
}
