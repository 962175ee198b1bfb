package upgrade

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"geomq/broker/server/datadir"
	"geomq/internal/testkit/must"
)

// The broker is killed while JetStream applies the Raft logs, after retention has removed the oldest file.
func TestRetentionDuringInterruptedSettlingIsNoDamage(t *testing.T) {
	b := newOldBroker(t)
	ctx := t.Context()
	b.publish("orders.a", "1", "2", "3")
	b.stop()
	line := fmt.Appendf(nil, "%20d %10d %20d %10d %20d", 1, 1, 3, 1, 0)
	dir := datadir.Stream(b.data, orders.Stream())
	must.NoError(t, os.WriteFile(filepath.Join(dir, "bounds"), fmt.Appendf(line, " %08x\n", crc32.ChecksumIEEE(line)), 0o600))
	cfg := &Config{Data: b.data, Conversion: Conversion{Log: discard}}
	c := &conversion{cfg: cfg, host: &failingHost{}, own: must.Get(takeInventory(ctx, cfg))(t)}
	if err := c.settle(ctx, new(round), time.Minute); !errors.Is(err, errHost) {
		t.Fatal(err)
	}

	b.start()
	must.NoError(t, must.Get(b.js.Stream(ctx, orders.Stream()))(t).Purge(ctx))
	b.publish("orders.a", "4")
	b.stop()
	must.NoError(t, os.Remove(filepath.Join(dir, "msgs", "index.db")))
	must.NoError(t, stripTombstone(filepath.Join(dir, "msgs", "2.blk")))
	if got := describe(t, b.converted(Config{})); strings.Contains(got, "damage") {
		t.Errorf("the log has %s", got)
	}
}

// stripTombstone removes the record with which a purge begins a file. Retention writes none.
func stripTombstone(path string) error {
	data, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, data[data[0]:], 0o600)
}
