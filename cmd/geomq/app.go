package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"geomq/cmd/geomq/internal/term"
	"geomq/internal/tool/dev"
)

// app holds the process environment that commands use.
type app struct {
	in  io.Reader
	out term.Output
	// err receives everything except results: progress, notices and errors.
	err    term.Output
	lookup func(name string) (string, bool)
	now    func() time.Time
	// tick is the refresh interval of watched output.
	tick time.Duration
	// devData returns the default data directory of `geomq dev`.
	devData func() (string, error)
	// serve runs one node, and runDev a whole deployment.
	serve   serveFunc
	runDev  func(context.Context, devRequest) error
	version string
	// nodeLogin is set while a command from withNodeLogin runs.
	nodeLogin bool
}

func newApp() *app {
	return &app{
		in:  os.Stdin,
		out: term.Open(os.Stdout, os.LookupEnv), err: term.Open(os.Stderr, os.LookupEnv),
		lookup: os.LookupEnv, now: time.Now, tick: time.Second,
		devData: dev.DefaultData, serve: serveNode, runDev: runDev, version: thisBuild().Version,
	}
}

func (a *app) printLines(lines []string) error {
	if len(lines) == 0 {
		return nil
	}
	_, err := io.WriteString(a.out, strings.Join(lines, "\n")+"\n")
	return err
}

// notice writes one line to standard error.
func (a *app) notice(format string, args ...any) {
	fmt.Fprintf(a.err, format+"\n", args...)
}

// printJSON writes v as indented JSON.
func (a *app) printJSON(v any) error {
	encoder := json.NewEncoder(a.out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	return encoder.Encode(v)
}

// printJSONLine writes v as JSON on one line.
func (a *app) printJSONLine(v any) error {
	encoder := json.NewEncoder(a.out)
	encoder.SetEscapeHTML(false)
	return encoder.Encode(v)
}
