//go:build slow

package chaos

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"geomq/geotest"
)

// TestSlowMemoryGoesBack publishes a million messages of 200 bytes and then does nothing:
// half a minute later the process has given back what it took for them.
func TestSlowMemoryGoesBack(t *testing.T) {
	const messages, bound = 1_000_000, 80 << 20
	t.Setenv("GOGC", "") // which tests set: then a node leaves its heap to that
	r := StartRegions(t, Options{Regions: []string{"us-east"}})
	region := r.site(t, "us-east")
	js, body := connect(t, region.Region), make([]byte, 200)
	for n := range messages {
		if _, err := js.PublishAsync(fmt.Sprintf("orders.created.%d", n%1000), body); err != nil {
			t.Fatal(err)
		}
		if n%2000 == 1999 {
			<-js.PublishAsyncComplete()
		}
	}
	busy := resident(t, region.process)
	after(t, 30*time.Second)
	held := resident(t, region.process)
	t.Logf("%d MiB when the last message was acknowledged, %d MiB 30 s later", busy>>20, held>>20)
	if held > bound {
		t.Errorf("%d MiB are held, more than %d", held>>20, bound>>20)
	}
}

// resident is what the process has in memory, in bytes.
func resident(t *testing.T, p *geotest.Process) int {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Cmd.Process.Pid))
	if err != nil {
		t.Skip("no /proc: ", err)
	}
	_, line, _ := strings.Cut(string(text), "VmRSS:")
	var kilobytes int
	if _, err := fmt.Sscan(line, &kilobytes); err != nil {
		t.Fatal(err)
	}
	return kilobytes << 10
}
