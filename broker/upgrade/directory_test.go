package upgrade

import (
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/internal/testkit/must"
)

// setAsideIn returns the streams or Raft groups that a conversion has set aside.
func setAsideIn(t *testing.T, data, kind string) (names []string) {
	for _, path := range must.Get(filepath.Glob(filepath.Join(data, "unconverted", "*", kind, "*")))(t) {
		names = append(names, filepath.Base(path))
	}
	return names
}

// The region commits while the broker's volume is not mounted. The volume then comes back.
func TestStreamsThatWereNotImportedAreSetAside(t *testing.T) {
	for name, restoreMarker := range map[string]func(data string) error{
		"the directory has not taken part": func(data string) error { return os.Truncate(marker(data, convertingFile), 0) },
		"its inventory has lacked them":    func(string) error { return nil },
	} {
		t.Run(name, func(t *testing.T) {
			b := newOldBroker(t)
			b.publish("orders.a", "the only copy")
			b.stop()
			volume := filepath.Join(t.TempDir(), "streams")
			must.NoError(t, errors.Join(os.Rename(datadir.Streams(b.data), volume), Attend(b.data)))
			must.NoError(t, b.convert(Config{}))
			must.NoError(t, os.Rename(volume, datadir.Streams(b.data)))
			must.NoError(t, os.Rename(marker(b.data, convertedFile), marker(b.data, convertingFile)))
			must.NoError(t, restoreMarker(b.data))

			var logged strings.Builder
			var lost []geo.CommitLog
			b.converted(Config{
				Conversion: Conversion{Log: slog.New(slog.NewTextHandler(&logged, nil))},
				TailLost: func(id geo.CommitLog) error {
					lost = append(lost, id)
					return nil
				},
			})
			if kept := setAsideIn(t, b.data, "streams"); !slices.Equal(kept, []string{orders.Stream()}) {
				t.Errorf("%q were set aside", kept)
			}
			if !strings.Contains(logged.String(), filepath.Join(b.data, "unconverted")) || !slices.Equal(lost, []geo.CommitLog{orders}) {
				t.Errorf("%v were reported as incomplete, and the log has:\n%s", lost, &logged)
			}
		})
	}
}

func TestImportedStreamsAreRemovedAfterAKillDuringTheCommit(t *testing.T) {
	b := newOldBroker(t)
	b.publish("orders.a", "1")
	b.stop()
	must.NoError(t, b.convert(Config{}))
	must.NoError(t, os.Rename(marker(b.data, convertedFile), marker(b.data, convertingFile)))
	if got := describe(t, b.converted(Config{})); got != "1=1" || exists(filepath.Join(b.data, "unconverted")) {
		t.Errorf("the log has %s, and %q were set aside", got, setAsideIn(t, b.data, "streams"))
	}
}

// The tests may run as root, so a file in the place of a directory stands for EIO and EACCES.
func TestUnreadableDirectoryIsNotTakenForEmpty(t *testing.T) {
	for _, dir := range []string{datadir.Streams(""), "removing"} {
		t.Run(filepath.Base(dir), func(t *testing.T) {
			b := newOldBroker(t)
			b.stop()
			path := filepath.Join(b.data, dir)
			must.NoError(t, errors.Join(os.RemoveAll(path), os.WriteFile(path, nil, 0o600)))
			if _, err := Pending(b.data); err == nil {
				t.Error("the broker would start without a conversion")
			}
			must.NoError(t, Attend(b.data))
			if err := b.convert(Config{}); err == nil || InEngine(b.data) {
				t.Errorf("the conversion has committed: %v", err)
			}
		})
	}
}

func TestClusterWithMoreMembersThanConfiguredIsRefused(t *testing.T) {
	b := newOldBroker(t)
	b.stop()
	const members = 4
	peers := binary.LittleEndian.AppendUint32(make([]byte, 4), members)
	peers = append(peers, make([]byte, 8*members+2)...)
	meta := datadir.Group(b.data, datadir.MetaGroup)
	must.NoError(t, errors.Join(os.MkdirAll(meta, 0o700), os.WriteFile(filepath.Join(meta, "peers.idx"), peers, 0o600)))

	cfg := Config{Data: b.data, Brokers: 3, Conversion: Conversion{Log: discard}}
	if err := Convert(t.Context(), cfg, &failingHost{}); !strings.Contains(fmt.Sprint(err), "set broker.brokers to 4") {
		t.Errorf("with 3 brokers: %v", err)
	}
	cfg.Brokers = members
	if err := Convert(t.Context(), cfg, &failingHost{}); !errors.Is(err, errHost) {
		t.Errorf("with 4 brokers: %v", err)
	}
}
