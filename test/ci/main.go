package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"syscall"
)

func main() {
	results := flag.String("results", os.DevNull, "file of results, one JSON object per line")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, *results, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "ci:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, resultsFile string, args []string) error {
	if len(args) == 0 {
		return errors.New("usage: ci [-results FILE] list | report | SUITE...; see go doc ./test/ci")
	}
	tests, err := inventory(os.DirFS("."))
	if err != nil {
		return err
	}
	all, err := suites(tests)
	if err != nil {
		return err
	}
	switch args[0] {
	case "list":
		for _, s := range all {
			tier := "full"
			if s.gate {
				tier = "gate"
			}
			fmt.Printf("%-16s %s %5d\n", s.name, tier, len(s.tests))
		}
		return nil
	case "report":
		results, err := readResults(resultsFile)
		if err == nil {
			report(os.Stdout, len(tests), results)
		}
		return err
	}
	for _, name := range args {
		i := slices.IndexFunc(all, func(s *suite) bool { return s.name == name })
		if i < 0 {
			return fmt.Errorf("unknown suite %q; run go run ./test/ci list", name)
		}
		if err := runSuite(ctx, all[i], resultsFile); err != nil {
			return fmt.Errorf("suite %s: %w", name, err)
		}
	}
	return nil
}

func runSuite(ctx context.Context, s *suite, resultsFile string) error {
	if len(s.tests) == 0 {
		return errors.New("it selects no tests; start ci in the root of the repository")
	}
	scratch, err := os.MkdirTemp("", "geomq-ci-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	results := (&runner{suite: s, root: ".", scratch: scratch, out: os.Stdout}).run(ctx)
	if err := appendResults(resultsFile, results); err != nil {
		return err
	}
	if slices.ContainsFunc(results, func(res result) bool { return res.Status == failed }) {
		return errors.New("failed")
	}
	return nil
}
