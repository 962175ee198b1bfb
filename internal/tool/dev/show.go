package dev

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"text/tabwriter"
	"time"

	"geomq/internal/admin/api"
)

// printUsage prints the addresses and some commands to try.
func (o *Options) printUsage(a Addresses, took time.Duration) {
	w := tabwriter.NewWriter(o.Out, 0, 0, 3, ' ', 0)
	fmt.Fprintf(w, "\nREGION\tNATS\tADMIN\n")
	for _, r := range a.Regions {
		fmt.Fprintf(w, "%s\t%s\t%s\n", r.Name, r.NATS, r.Admin)
	}
	w.Flush()
	if o.RocketMQ {
		var servers []string
		for _, r := range a.Regions {
			servers = append(servers, r.RocketMQ)
		}
		fmt.Fprintf(o.Out, "\nRocketMQ name servers: %s\n", strings.Join(servers, ";"))
	}
	first, last := a.Regions[0], a.Regions[len(a.Regions)-1]
	at := " --admin " + first.Admin
	fmt.Fprintf(o.Out, `
up after %.1[5]f s. Try, in another terminal:
  %[1]s sub ORDERS --region %[2]s%[4]s
  %[1]s pub orders.created.42 '{"total": 12}' --region %[3]s%[4]s
  %[1]s verify%[4]s
or look at %[6]s in a browser.
Press Ctrl-C to stop; the data is kept.

`, program(), last.Name, first.Name, at, took.Seconds(), first.Admin)
}

// program returns the command that started this process. "go run" is recognised by its build directory.
func program() string {
	if strings.Contains(os.Args[0], string(filepath.Separator)+"go-build") {
		return "go run ./cmd/geomq"
	}
	return os.Args[0]
}

// watch shows one line per link until ctx is cancelled. It redraws on a terminal, and otherwise prints only changes.
func (o *Options) watch(ctx context.Context, nodes []*Runner) {
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	b := linkTable{options: o, entries: map[string]uint64{}, shown: map[string]string{}}
	for {
		var links []api.Link
		for _, n := range readyNodes(nodes) {
			links = append(links, n.Links()...)
		}
		b.show(links)
		select {
		case <-ticker.C:
		case <-ctx.Done():
			return
		}
	}
}

// linkTable holds the last output of watch.
type linkTable struct {
	options *Options
	entries map[string]uint64 // keyed by link, a second ago
	shown   map[string]string
	height  int
}

func (t *linkTable) show(links []api.Link) {
	var lines []string
	for _, l := range links {
		name := fmt.Sprintf("%s → %s", l.Stream, l.To)
		rate := l.Entries - min(t.entries[name], l.Entries)
		t.entries[name] = l.Entries
		line := fmt.Sprintf("%-28s %-10s at %-10d lag %-8s %6d/s", name, l.State, l.Applied, lag(l), rate)
		if t.options.Terminal {
			lines = append(lines, "\x1b[2K"+line)
			continue
		}
		if summary := fmt.Sprint(l.State, l.Reason); t.shown[name] != summary {
			t.shown[name] = summary
			lines = append(lines, strings.TrimSpace(line+" "+l.Reason))
		}
	}
	if len(lines) == 0 {
		return
	}
	if t.height > 0 && t.options.Terminal {
		fmt.Fprintf(t.options.Out, "\x1b[%dA", t.height)
	}
	t.height = len(lines)
	fmt.Fprintln(t.options.Out, strings.Join(lines, "\n"))
}

func lag(l api.Link) string {
	if l.LagEntries == nil {
		return "unknown"
	}
	return fmt.Sprint(*l.LagEntries)
}
