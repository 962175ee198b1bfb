package broker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"geomq/broker/log/storage"
	"geomq/broker/server/datadir"
	"geomq/geo"
)

// lostPower creates a data directory with a log of 100 entries and two epochs, and lets done damage the log's files.
func lostPower(t *testing.T, done func(dir string) error) Config {
	t.Helper()
	cfg := testConfig(t, "eu-west")
	b := openBroker(t, cfg)
	l := openReplica(t, b, 1)
	appendAll(t, l, storage.AppenderConfig{}, makeEntries(1, 100))
	if err := l.SetEpochs(deadline(t), twoEpochs); err != nil {
		t.Fatal(err)
	}
	b.Close()
	if err := done(filepath.Join(datadir.Streams(cfg.Data), l.ID().Stream())); err != nil {
		t.Fatal(err)
	}
	return cfg
}

var twoEpochs = append(geo.FirstEpochs(), geo.Epoch{Number: 2, PrevEnd: 100, First: 201})

func truncateHalf(file string) func(string) error {
	return func(dir string) error {
		path := filepath.Join(dir, file)
		info, err := os.Stat(path)
		if err != nil {
			return err
		}
		return os.Truncate(path, info.Size()/2)
	}
}

// Otherwise the server would skip the stream, and recreating it would lose its epochs.
func TestCorruptChecksumIsRepaired(t *testing.T) {
	skipOnEngine(t, "configuration files")
	t.Parallel()
	for name, done := range map[string]func(string) error{
		"half of it": truncateHalf("meta.sum"),
		"none of it": func(dir string) error { return os.Remove(filepath.Join(dir, "meta.sum")) },
		"another one": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "meta.sum"), []byte("0123"), 0o600)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := lostPower(t, done)
			stream := orders.Stream()
			repaired, unloaded, err := datadir.Repair(cfg.Data)
			if err != nil || !slices.Equal(repaired, []string{stream}) || len(unloaded) > 0 {
				t.Fatalf("repaired %v, unloaded %v, %v", repaired, unloaded, err)
			}
			b := openBroker(t, cfg)
			l, err := b.Lookup(deadline(t), orders)
			if err != nil {
				t.Fatal(err)
			}
			if e := extentOf(t, l); e.Last != 100 || e.Epochs.String() != twoEpochs.String() {
				t.Errorf("%+v", e)
			}
			sameEntries(t, readTo(t, l, 1, 100), makeEntries(1, 100))
			if _, _, err := datadir.Repair(cfg.Data); !errors.Is(err, datadir.ErrDataInUse) {
				t.Errorf("in a directory that a broker uses: %v", err)
			}
		})
	}
}

// The power failed while the server was overwriting it.
func TestCorruptConfigurationIsRestoredFromCopy(t *testing.T) {
	skipOnEngine(t, "configuration files")
	t.Parallel()
	for name, done := range map[string]func(string) error{
		"half of it": truncateHalf("meta.inf"),
		"none of it": func(dir string) error {
			return errors.Join(os.Truncate(filepath.Join(dir, "meta.inf"), 0), os.Truncate(filepath.Join(dir, "meta.sum"), 0))
		},
		"no file": func(dir string) error { return os.Remove(filepath.Join(dir, "meta.inf")) },
	} {
		t.Run(name, func(t *testing.T) {
			cfg := lostPower(t, done)
			repaired, unloaded, err := datadir.Repair(cfg.Data)
			if err != nil || !slices.Equal(repaired, []string{orders.Stream()}) || len(unloaded) > 0 {
				t.Fatalf("repaired %v, unloaded %v, %v", repaired, unloaded, err)
			}
			l, err := openBroker(t, cfg).Lookup(deadline(t), orders)
			if err != nil {
				t.Fatal(err)
			}
			if e := extentOf(t, l); e.Last != 100 || e.Epochs.String() != twoEpochs.String() {
				t.Errorf("%+v", e)
			}
			sameEntries(t, readTo(t, l, 1, 100), makeEntries(1, 100))
		})
	}
}

// The metadata is lost, so the stream is reported and left unchanged.
func TestCorruptConfigurationWithoutCopyIsReported(t *testing.T) {
	skipOnEngine(t, "configuration files")
	cfg := lostPower(t, truncateHalf("meta.inf"))
	if err := os.RemoveAll(filepath.Join(cfg.Data, "stream-configurations")); err != nil {
		t.Fatal(err)
	}
	before, err := os.ReadFile(filepath.Join(datadir.Streams(cfg.Data), orders.Stream(), "meta.inf"))
	if err != nil {
		t.Fatal(err)
	}
	repaired, unloaded, err := datadir.Repair(cfg.Data)
	if err != nil || len(repaired) > 0 || len(unloaded) != 1 || unloaded[0].Stream != orders.Stream() || unloaded[0].Reason == "" || !unloaded[0].Present() {
		t.Fatalf("repaired %v, unloaded %+v, %v", repaired, unloaded, err)
	}
	if after, err := os.ReadFile(unloaded[0].File); err != nil || string(after) != string(before) {
		t.Errorf("the file has changed, %v", err)
	}
	if err := os.RemoveAll(unloaded[0].Folder); err != nil {
		t.Fatal(err)
	}
	if unloaded[0].Present() {
		t.Error("Present is true although the directory is gone")
	}
}
