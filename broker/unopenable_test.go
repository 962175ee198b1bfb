package broker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"geomq/broker/server/datadir"
	"geomq/geo"
)

// This happens after the node was once started as another user. The log is reported and left unchanged, and is intact
// once the file is accessible again.
func TestUnopenableFileIsReported(t *testing.T) {
	skipOnEngine(t, "block files")
	t.Parallel()
	for _, file := range []string{"msgs/1.blk", "meta.inf"} {
		t.Run(file, func(t *testing.T) {
			var path string
			cfg := lostPower(t, func(dir string) error {
				path = filepath.Join(dir, file)
				return errors.Join(os.Rename(path, path+".mine"), os.Symlink(path, path)) // root can't open that either
			})
			barred := new(datadir.UnopenableError)
			if err := datadir.Check(cfg.Data); !errors.As(err, &barred) || barred.File != path || barred.Reason == "" {
				t.Errorf("the whole store: %v", err)
			}
			repaired, unloaded, err := datadir.Repair(cfg.Data)
			if err != nil || len(repaired) > 0 || len(unloaded) != 1 || unloaded[0].File != path || unloaded[0].Barred == nil {
				t.Fatalf("repaired %v, unloaded %+v, %v", repaired, unloaded, err)
			}
			openBroker(t, cfg).Close() // the log must survive a start without the file

			if err := errors.Join(os.Remove(path), os.Rename(path+".mine", path), datadir.Check(cfg.Data)); err != nil {
				t.Fatal(err)
			}
			if _, unloaded, err := datadir.Repair(cfg.Data); err != nil || len(unloaded) > 0 {
				t.Fatalf("%+v, %v", unloaded, err)
			}
			l, err := openBroker(t, cfg).Lookup(deadline(t), orders)
			if err != nil {
				t.Fatal(err)
			}
			sameEntries(t, readTo(t, l, 1, geo.Offset(100)), makeEntries(1, 100))
		})
	}
}
