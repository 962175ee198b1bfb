package broker

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"geomq/broker/log/blocks"
	"geomq/broker/log/storage"
	"geomq/broker/server/datadir"
	"geomq/geo"
)

// The newest block matches the index, so the server would trust the index for the others.
func TestDropIndexesRevealsTruncatedBlock(t *testing.T) {
	skipOnEngine(t, "block files")
	t.Parallel()
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	l := openReplica(t, b, 1)
	all := makeEntries(1, 300)
	for i := range all {
		all[i].Body = make([]byte, 100_000)
	}
	appendAll(t, l, storage.AppenderConfig{}, all)
	if _, err := blocks.RecoverIndexes(cfg.Data, "", slog.New(slog.DiscardHandler)); !errors.Is(err, datadir.ErrDataInUse) {
		t.Errorf("in a directory that a broker uses: %v", err)
	}
	b.Close()
	files, err := filepath.Glob(filepath.Join(datadir.Streams(cfg.Data), l.ID().Stream(), "msgs", "*.blk"))
	if err != nil || len(files) < 3 {
		t.Fatalf("%d files, %v", len(files), err)
	}
	block := filepath.Join(filepath.Dir(files[0]), "2.blk")
	info, err := os.Stat(block)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(block, info.Size()/2); err != nil {
		t.Fatal(err)
	}
	if found, err := blocks.RecoverIndexes(cfg.Data, "", slog.New(slog.DiscardHandler)); !found || err != nil {
		t.Fatal(found, err)
	}
	if indexes, err := filepath.Glob(filepath.Join(datadir.Streams(cfg.Data), "*", "msgs", "index.db")); err != nil || len(indexes) > 0 {
		t.Fatalf("indexes remain: %v, %v", indexes, err)
	}
	l, err = openBroker(t, cfg).Lookup(deadline(t), orders)
	if err != nil {
		t.Fatal(err)
	}
	missing, err := l.Missing(deadline(t), geo.Range{First: 1, Last: 300})
	if err != nil || len(missing) != 1 || missing[0].First < 80 || missing[0].Last > 200 {
		t.Fatalf("missing %v, %v", missing, err)
	}
	before := int(missing[0].First - 1)
	sameEntries(t, readTo(t, l, 1, geo.Offset(before))[:before], all[:before]) // a batch may hold more
	sameEntries(t, readTo(t, l, missing[0].Last+1, 300), all[missing[0].Last:])
}

func TestDropIndexesWithoutStreams(t *testing.T) {
	if found, err := blocks.RecoverIndexes(t.TempDir(), "", slog.New(slog.DiscardHandler)); found || err != nil {
		t.Error(found, err)
	}
}
