//go:build slow

package chaos

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/storetest"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

const (
	// sizesVariable lists the log sizes of BenchmarkLargeLog, separated by commas.
	sizesVariable = "GEOMQ_LOG_SIZES"
	// scatteredDeletions is the number of entries that are deleted before the log is opened.
	scatteredDeletions = 100_000
	// distinctEvents are published repeatedly.
	distinctEvents = 39_000

	largeOrigin, largeReplica = "us-east", "eu-west"
)

// BenchmarkLargeLog prints what recovery and commands cost on logs of real events:
//
//	TMPDIR=/var/tmp GEOMQ_LOG_SIZES=1000000,10000000 go test -tags slow ./test/chaos -run '^$' -bench LargeLog -benchtime 1x -timeout 3h
//
// Without TMPDIR the data is kept in memory. CPU is that of both nodes and the command.
func BenchmarkLargeLog(b *testing.B) {
	b.Setenv("GOGC", "") // tests set GOGC, which disables geomq's own GC tuning
	rows := []struct {
		name    string
		measure func(*largeLog) string
		cells   string
	}{ // in the order of measurement: a failed repair would spoil every later row
		{name: "CPU of verify --quick", measure: (*largeLog).verifyQuick},
		{name: "CPU to purge one subject with 10 adjacent messages", measure: func(l *largeLog) string { return l.purge("orders.adjacent") }},
		{name: "The same, spread over the whole log", measure: func(l *largeLog) string { return l.purge("orders.spread") }},
		{name: "Time until a deleted message has left the view", measure: (*largeLog).leaveView},
		{name: "Bytes read at a start after kill -9", measure: (*largeLog).restartAfterKill},
		{name: "Time until the console lists the newest messages", measure: func(l *largeLog) string { return l.browse("") }},
		{name: "The same, from a time in the middle of the log", measure: func(l *largeLog) string { return l.browse("&since=" + l.middle.Format(time.RFC3339Nano)) }},
		{name: "Peak memory of the origin to purge 100,000 scattered messages", measure: (*largeLog).purgeScattered},
		{name: "Time to open a log with 100,000 scattered deletions", measure: (*largeLog).openWithDeletions},
		{name: "Bytes fetched to repair one block", measure: (*largeLog).repairBlock},
	}
	var header string
	for text := range strings.SplitSeq(cmp.Or(os.Getenv(sizesVariable), "200000"), ",") {
		size, err := strconv.Atoi(text)
		if err != nil || size < 2*scatteredDeletions {
			b.Fatalf("%s: %q is not a size of at least %d", sizesVariable, text, 2*scatteredDeletions)
		}
		b.Run(text, func(b *testing.B) {
			l, cells := fillLargeLog(b, size), make([]string, len(rows))
			for i, row := range rows {
				cells[i] = row.measure(l)
				b.Logf("%s: %s", row.name, cells[i])
			}
			header += "\t" + text
			for i := range rows {
				rows[i].cells += "\t" + cells[i]
			}
		})
	}
	table := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "Messages"+header)
	for _, row := range rows {
		fmt.Fprintln(table, row.name+row.cells)
	}
	table.Flush()
}

// largeLog is a deployment whose origin has a large log. Only the replica's region has a view.
type largeLog struct {
	*testing.B
	events  []lab.Event
	regions *Regions
	size    int
	middle  time.Time     // when half of the log had been published, in UTC
	timeout time.Duration // limits each wait
}

func fillLargeLog(b *testing.B, size int) *largeLog {
	l := &largeLog{B: b, size: size, events: testkit.Events(b, distinctEvents), timeout: time.Minute + time.Duration(size)*100*time.Microsecond}
	l.regions = StartRegions(b, Options{Regions: []string{largeOrigin, largeReplica}, Configure: func(c *configs.Config) {
		c.Scrub.Rate, c.Logs[0].DedupeWindow, c.Logs[0].View = 0, time.Second, c.Region == largeReplica
	}})
	l.publish(size, func(n int) string {
		if n == size/2 {
			l.middle = time.Now().UTC()
		}
		switch {
		case n%(size/scatteredDeletions) == 1 && n/(size/scatteredDeletions) < scatteredDeletions:
			return fmt.Sprintf("orders.scattered.%d", n%10)
		case n%(size/10) == 0 && n/(size/10) < 10:
			return "orders.spread"
		}
		return fmt.Sprintf("orders.created.%d", n%997)
	})
	l.publish(10, func(int) string { return "orders.adjacent" })
	l.publish(5000, func(n int) string { return fmt.Sprintf("orders.created.%d", n%997) })
	l.awaitCopies()
	return l
}

func (l *largeLog) site(region string) *site { return l.regions.site(l, region) }

// publish sends count events to the origin, and waits until they are acknowledged.
func (l *largeLog) publish(count int, subject func(n int) string) {
	js := connect(l, l.site(largeOrigin).Region)
	defer js.Conn().Close()
	var pending []jetstream.PubAckFuture
	for n := range count {
		ack, err := js.PublishAsync(subject(n), l.events[n%len(l.events)].Body)
		must.NoError(l, err)
		if pending = append(pending, ack); len(pending) < 2000 && n < count-1 {
			continue
		}
		timeout := time.After(time.Minute)
		for _, ack := range pending {
			select {
			case <-ack.Ok():
			case err := <-ack.Err():
				l.Fatal(err)
			case <-timeout:
				l.Fatal("a message was not acknowledged")
			}
		}
		pending = pending[:0]
	}
}

// entries returns the number of entries of a stream, once it is readable.
func (l *largeLog) entries(region, name string) (count uint64) {
	must.NoError(l, l.await(region, name, func(n uint64) bool { count = n; return true }))
	return count
}

// await waits until the number of entries of a stream satisfies ok.
func (l *largeLog) await(region, name string, ok func(entries uint64) bool) error {
	js := connect(l, l.site(region).Region)
	defer js.Conn().Close()
	return lab.Until(l.Context(), l.timeout, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		s, err := js.Stream(ctx, name)
		if err == nil && !ok(s.CachedInfo().State.Msgs) {
			err = fmt.Errorf("%s has %d entries in %s", name, s.CachedInfo().State.Msgs, region)
		}
		return err
	})
}

// awaitCopies waits until the replica and the view have as many entries as the origin, and returns that number.
func (l *largeLog) awaitCopies() uint64 {
	want := l.entries(largeOrigin, stream(largeOrigin))
	for _, name := range []string{stream(largeOrigin), stream("all")} {
		must.NoError(l, l.await(largeReplica, name, func(n uint64) bool { return n == want }))
	}
	return want
}

// run runs a command, and returns its output and the CPU time that it and the nodes used meanwhile.
func (l *largeLog) run(args ...string) (output string, cpu time.Duration) {
	nodes := func() (sum time.Duration) {
		for _, s := range l.regions.sites {
			usage, err := s.process.Usage()
			if errors.Is(err, os.ErrNotExist) {
				l.Skip("no /proc: ", err)
			}
			must.NoError(l, err)
			sum += usage.CPU
		}
		return sum
	}
	before := nodes()
	p := testkit.Start(l, append(args, "--admin", l.site(largeOrigin).Admin)...)
	if p.Wait(l, l.timeout); p.ExitCode() != 0 {
		l.Fatalf("geomq %s exited with code %d:\n%s", strings.Join(args, " "), p.ExitCode(), p.Output())
	}
	return p.Output(), nodes() - before + p.Cmd.ProcessState.UserTime() + p.Cmd.ProcessState.SystemTime()
}

func (l *largeLog) verifyQuick() string {
	_, cpu := l.run("verify", stream(largeOrigin), "--quick")
	return inSeconds(cpu)
}

// purge restarts the origin first, so that it has cached no chunk.
func (l *largeLog) purge(subject string) string {
	l.stop()
	must.NoError(l, l.launch())
	before := l.awaitCopies()
	output, cpu := l.run("log", "purge", stream(largeOrigin), "--subject", subject, "--yes")
	if left := l.awaitCopies(); left != before-10 {
		l.Fatalf("%d of %d entries are left:\n%s", left, before, output)
	}
	return inSeconds(cpu)
}

func (l *largeLog) leaveView() string {
	before, began := l.awaitCopies(), time.Now()
	offset := l.size/scatteredDeletions*66_666 + 1 // two thirds into the log, and of none of the purged subjects
	l.run("log", "delete", stream(largeOrigin), strconv.Itoa(offset), "--yes")
	must.NoError(l, l.await(largeReplica, stream("all"), func(n uint64) bool { return n == before-1 }))
	return inSeconds(time.Since(began))
}

// launch starts the origin, and waits until its log is open.
func (l *largeLog) launch() error {
	l.regions.Launch(l, largeOrigin)
	return lab.Until(l.Context(), l.timeout, func(ctx context.Context) error {
		_, err := lab.Get(ctx, insecureClient, l.site(largeOrigin).Admin+"/readyz")
		return err
	})
}

// stop shuts the origin down in an orderly way.
func (l *largeLog) stop() { shutDown(l, l.regions, largeOrigin) }

func (l *largeLog) restartAfterKill() string {
	l.publish(5000, func(n int) string { return fmt.Sprintf("orders.created.%d", n%997) })
	l.regions.Kill(l, largeOrigin)
	must.NoError(l, l.launch())
	return inMegabytes(bytesRead(l, l.site(largeOrigin)))
}

// browse makes the requests with which the console opens a log, and fails if they take more than a second.
func (l *largeLog) browse(query string) string {
	adminClient, began := l.site(largeOrigin).Admin+"/api/v1/", time.Now()
	_, err := lab.Get(l.Context(), insecureClient, adminClient+"catalog")
	must.NoError(l, err)
	text, err := lab.Get(l.Context(), insecureClient, adminClient+"messages?stream="+stream(largeOrigin)+query)
	took := time.Since(began)
	must.NoError(l, err)
	var page api.MessagePage
	must.NoError(l, json.Unmarshal(text, &page))
	if len(page.Messages) != 50 || took > time.Second {
		l.Errorf("got %d messages after %s", len(page.Messages), took)
	}
	return inSeconds(took)
}

// bytesRead returns how much a node has read from files and sockets.
func bytesRead(t testing.TB, s *site) (read uint64) {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", s.process.Cmd.Process.Pid))
	if err == nil {
		_, err = fmt.Sscanf(string(text), "rchar: %d", &read)
	}
	if err != nil {
		t.Fatal(err)
	}
	return read
}

func (l *largeLog) repairBlock() string {
	want := l.awaitCopies()
	l.stop()
	chunks := storetest.Chunks(l.site(largeOrigin).data, must.Get(geo.ParseCommitLog(stream(largeOrigin)))(l))
	lost := chunks[len(chunks)/2].Path
	info, err := os.Stat(lost)
	must.NoError(l, errors.Join(err, os.Remove(lost)))
	path := l.regions.path(l, largeOrigin, largeReplica).Open(0)
	if err = l.launch(); err == nil {
		l.timeout /= 5
		err = l.await(largeOrigin, stream(largeOrigin), func(n uint64) bool { return n == want })
	}
	if err != nil {
		l.Errorf("the block was not repaired: %v", err)
		return "not repaired after " + inMegabytes(path.Bytes())
	}
	return fmt.Sprintf("%s (the file had %s)", inMegabytes(path.Bytes()), inMegabytes(uint64(info.Size())))
}

func (l *largeLog) purgeScattered() string {
	before := l.awaitCopies()
	l.run("log", "purge", stream(largeOrigin), "--subject", "orders.scattered.*", "--yes")
	if deleted := before - l.awaitCopies(); deleted != scatteredDeletions {
		l.Fatalf("%d entries were deleted", deleted)
	}
	usage, err := l.site(largeOrigin).process.Usage()
	must.NoError(l, err)
	return inMegabytes(usage.PeakMemory)
}

// openWithDeletions measures from the start of the process until the log is open.
func (l *largeLog) openWithDeletions() string {
	l.stop()
	began := time.Now()
	must.NoError(l, l.launch())
	return inSeconds(time.Since(began))
}

// BenchmarkCompression alternates between logs with and without compression, and reports the medians of their ratios. Each has
// 400,000 real events and one replica.
func BenchmarkCompression(b *testing.B) {
	b.Setenv("GOGC", "")
	events := testkit.Events(b, distinctEvents)
	id := must.Get(geo.ParseCommitLog(stream(largeOrigin)))(b)
	measure := func(compressed bool) (rate, disk float64) {
		l := &largeLog{B: b, size: 400_000, events: events, timeout: time.Minute}
		l.regions = StartRegions(b, Options{Regions: []string{largeOrigin, largeReplica}, Configure: func(c *configs.Config) { c.Logs[0].Uncompressed = !compressed }})
		began := time.Now()
		l.publish(l.size, func(n int) string { return fmt.Sprintf("orders.created.%d", n%997) })
		rate = float64(l.size) / time.Since(began).Seconds()
		must.NoError(l, l.await(largeReplica, stream(largeOrigin), func(n uint64) bool { return n == uint64(l.size) }))
		for _, region := range []string{largeOrigin, largeReplica} {
			shutDown(b, l.regions, region)
			files, err := filepath.Glob(filepath.Join(storetest.Parts(l.site(region).data)[id], "*.*"))
			if err != nil || len(files) == 0 {
				b.Fatalf("%s has no files of %s: %v", region, id, err)
			}
			for _, file := range files {
				info, err := os.Stat(file)
				must.NoError(l, err)
				disk += float64(info.Size())
			}
		}
		return rate, disk
	}
	var rates, disks []float64
	for b.Loop() {
		plainRate, plainDisk := measure(false)
		rate, disk := measure(true)
		b.Logf("%.0f messages per second with compression, %.0f without", rate, plainRate)
		rates, disks = append(rates, rate/plainRate), append(disks, disk/plainDisk)
	}
	b.ReportMetric(slices.Sorted(slices.Values(rates))[len(rates)/2], "rate-ratio")
	b.ReportMetric(slices.Sorted(slices.Values(disks))[len(disks)/2], "disk-ratio")
}

func inSeconds(d time.Duration) string { return fmt.Sprintf("%.2f s", d.Seconds()) }

func inMegabytes(n uint64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
