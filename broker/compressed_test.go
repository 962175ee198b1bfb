package broker

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"geomq/broker/server/datadir"
	"geomq/broker/server/private"
	"geomq/geo"
	"geomq/internal/testkit"
)

// A kill just after a block became full leaves a compressed file and an empty one, which the server drops at its start.
func TestStartDecompressesTheNewestBlock(t *testing.T) {
	skipOnEngine(t, "block files")
	t.Parallel()
	cfg := testConfig(t, "eu-west")
	cfg.Compressed = func(geo.CommitLog) bool { return true }
	b := openBroker(t, cfg)
	id := openReplica(t, b, 1).id
	b.blocks.Adopt(id)
	for range 90 {
		if _, _, err := b.api.Store(id.Stream()).StoreMsg("orders.created", nil, make([]byte, 100<<10), 0); err != nil {
			t.Fatal(err)
		}
	}
	dir := datadir.Stream(cfg.Data, id.Stream())
	files := private.Files(dir)
	testkit.Await(t, time.Minute, func(context.Context) error {
		if !files.Compressed(1) {
			return errors.New("the full block is not compressed")
		}
		return nil
	})
	b.Close()
	if err := os.Truncate(filepath.Join(dir, "msgs", "2.blk"), 0); err != nil {
		t.Fatal(err)
	}
	openBroker(t, cfg)
	if _, err := files.Stat(1); err != nil || files.Compressed(1) {
		t.Errorf("the newest file with messages is compressed or missing: %v", err)
	}
}
