package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"
)

const (
	// defaultTimeout bounds one test binary.
	defaultTimeout = 15 * time.Minute
	// fuzzInputs is the number of inputs per fuzz target. It is a count because Go can report
	// the end of a -fuzztime duration as a failure.
	fuzzInputs = "20000x"
)

// A runner runs one suite.
type runner struct {
	*suite
	root    string // the repository
	scratch string // directory for test binaries
	out     io.Writer

	mu      sync.Mutex // guards out and results while workers run
	results []result
}

// run runs the suite and returns one result per test, and one more for each failure outside a
// test, such as a build error.
func (r *runner) run(ctx context.Context) []result {
	if r.workers == 0 {
		cmd := r.goTest(ctx, r.packages...)
		fmt.Fprintln(r.out, "$", strings.Join(cmd.Args, " "))
		r.results = r.execute(cmd, r.tests, r.out)
	} else {
		r.runIsolated(ctx)
	}
	return r.results
}

// runIsolated builds the test binary of each package, then runs each test in its own process.
func (r *runner) runIsolated(ctx context.Context) {
	byDir := map[string][]test{}
	for _, t := range r.tests {
		byDir[t.Dir] = append(byDir[t.Dir], t)
	}
	queue := make(chan test, len(r.tests))
	for _, dir := range slices.Sorted(maps.Keys(byDir)) {
		listed, err := r.compile(ctx, dir)
		if err != nil {
			r.results = append(r.results, r.failure(test{Dir: dir}, "the build failed", err.Error()))
		}
		for _, t := range byDir[dir] {
			if slices.Contains(listed, t.Name) {
				queue <- t
			} else {
				r.results = append(r.results, r.failure(t, "did not run: go test -list does not show it", ""))
			}
		}
	}
	close(queue)
	var workers sync.WaitGroup
	for range r.workers {
		workers.Go(func() {
			for t := range queue {
				results := r.runOne(ctx, t)
				r.mu.Lock()
				r.results = append(r.results, results...)
				r.mu.Unlock()
			}
		})
	}
	workers.Wait()
}

// compile builds a package's test binary and returns the tests that it contains.
func (r *runner) compile(ctx context.Context, dir string) ([]string, error) {
	build := r.command(ctx, r.dir, slices.Concat([]string{"go", "test", "-c", "-vet=off", "-o", r.binary(dir)}, r.build, []string{modulePath + "/" + dir})...)
	if out, err := build.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w\n%s", err, out)
	}
	out, err := r.command(ctx, dir, r.binary(dir), "-test.list=.").Output()
	return strings.Fields(string(out)), err
}

func (r *runner) binary(dir string) string {
	return filepath.Join(r.scratch, strings.ReplaceAll(dir, "/", "_")+".test")
}

// runOne runs a single test from its package's binary.
func (r *runner) runOne(ctx context.Context, t test) []result {
	only := "^" + t.Name + "$"
	selection := []string{"-test.run=" + only}
	switch {
	case t.isBenchmark():
		selection = []string{"-test.run=^$", "-test.bench=" + only, "-test.benchtime=1x"}
	case r.fuzz:
		selection = []string{"-test.run=^$", "-test.fuzz=" + only, "-test.fuzztime=" + fuzzInputs, "-test.parallel=1", "-test.fuzzcachedir=" + r.scratch}
	}
	test2json := []string{"go", "tool", "test2json", "-p", modulePath + "/" + t.Dir, r.binary(t.Dir), "-test.v=test2json", "-test.paniconexit0"}
	cmd := r.command(ctx, t.Dir, slices.Concat(test2json, selection, r.testArgs())...)
	began := time.Now()
	results := r.execute(cmd, []test{t}, io.Discard)
	if own := &results[0]; own.Status != failed {
		own.Seconds = time.Since(began).Seconds() // benchmarks report no duration
		r.printf("%-4s  %s  %.0fs (%.1fs CPU)\n", own.Status, t, own.Seconds, (cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()).Seconds())
	}
	return results
}

func (r *runner) goTest(ctx context.Context, args ...string) *exec.Cmd {
	return r.command(ctx, r.dir, slices.Concat([]string{"go", "test", "-json", "-count=1"}, r.build, args, r.testArgs())...)
}

func (r *runner) testArgs() []string {
	return append([]string{"-test.timeout=" + cmp.Or(r.timeout, defaultTimeout).String()}, r.args...)
}

func (r *runner) command(ctx context.Context, dir string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = filepath.Join(r.root, dir)
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) }
	cmd.WaitDelay = 10 * time.Second // a leaked child process can hold the output pipe open
	return cmd
}

// execute runs a command that prints go test's JSON events. The results begin with those of the
// expected tests, in order.
func (r *runner) execute(cmd *exec.Cmd, expected []test, progress io.Writer) (results []result) {
	events, w := io.Pipe()
	cmd.Stdout, cmd.Stderr = w, w
	exited := make(chan error, 1)
	go func() {
		exited <- cmd.Run()
		w.Close()
	}()
	tr, err := decode(events, progress)
	events.Close()
	err = errors.Join(err, <-exited)

	explained := map[string]bool{} // directories in which a test failed
	for _, t := range expected {
		o, pkg := tr.tests[[2]string{t.Dir, t.Name}], entry(tr.packages, t.Dir)
		if o != nil && o.action == "" && t.isBenchmark() { // a benchmark has no "pass" event
			o.action = pkg.action
			r.printf("%s", o.output.String()+pkg.output.String())
		}
		results = append(results, r.evaluate(t, o))
		if o != nil && o.action == "fail" {
			explained[t.Dir] = true
		}
	}
	unexplained := err != nil
	for _, dir := range slices.Sorted(maps.Keys(tr.packages)) {
		if pkg := tr.packages[dir]; pkg.action == "fail" {
			unexplained = false
			if !explained[dir] {
				results = append(results, r.failure(test{Dir: dir}, "failed outside a test", tr.other.String()+pkg.output.String()))
			}
		}
	}
	if unexplained {
		results = append(results, r.failure(test{Dir: r.dir}, err.Error(), tr.other.String()))
	}
	return results
}

// evaluate turns a test's outcome, which is nil if the test never started, into its result.
func (r *runner) evaluate(t test, o *outcome) result {
	switch {
	case o == nil:
		return r.failure(t, "did not run", "")
	case o.action == "":
		return r.failure(t, "did not finish", o.output.String())
	case o.action == "fail":
		res := r.failure(t, "failed", o.output.String())
		res.Seconds = o.seconds
		res.Messages = o.messages[max(0, len(o.messages)-maxMessages):]
		return res
	}
	for _, s := range o.skips {
		if !r.allowsSkip(t, s.Reason) {
			return r.failure(t, fmt.Sprintf("%s was skipped for a reason that this suite does not allow: %q", s.Name, s.Reason), "")
		}
	}
	res := result{Suite: r.name, test: t, Status: passed, Seconds: o.seconds, Skips: o.skips}
	if o.action == "skip" {
		res.Status = skipped
	}
	return res
}

// failure prints a failure with its output and returns its result.
func (r *runner) failure(t test, problem, output string) result {
	r.printf("%sFAIL  %s: %s\n", output, t, problem)
	return result{Suite: r.name, test: t, Status: failed, Problem: problem}
}

func (r *runner) printf(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, format, args...)
}
