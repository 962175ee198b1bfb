//go:build slow

package chaos

import (
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// BenchmarkMemoryAfterBurst measures the resident memory of a node 30 s after it has stored a
// million messages of 200 bytes.
func BenchmarkMemoryAfterBurst(b *testing.B) {
	const messages, bound = 1_000_000, 80 << 20
	b.Setenv("GOGC", "") // tests set GOGC, which disables geomq's own GC tuning
	r := StartRegions(b, Options{Regions: []string{"us-east"}})
	region := r.site(b, "us-east")
	js, body := connect(b, region.Region), make([]byte, 200)
	for n := range messages {
		if _, err := js.PublishAsync(fmt.Sprintf("orders.created.%d", n%1000), body); err != nil {
			b.Fatal(err)
		}
		if n%2000 == 1999 {
			<-js.PublishAsyncComplete()
		}
	}
	busy := resident(b, region.process)
	after(b, 30*time.Second)
	held := resident(b, region.process)
	b.ReportMetric(float64(busy>>20), "busy-MiB")
	b.ReportMetric(float64(held>>20), "idle-MiB")
	if held > bound {
		b.Errorf("%d MiB are held, more than %d", held>>20, bound>>20)
	}
}

// resident returns the resident set size of a process in bytes.
func resident(t testing.TB, p *testkit.Process) uint64 {
	t.Helper()
	usage, err := p.Usage()
	if errors.Is(err, os.ErrNotExist) {
		t.Skip("no /proc: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	return usage.Memory
}
