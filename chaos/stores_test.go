package chaos

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/admin"
	"geomq/configs"
	"geomq/geo"
	"geomq/geotest"
)

// A release's store is a file of testdata/stores: the data folders of two regions, which
// ended orderly, and what users saw in them (contents). The program of that release wrote
// it, see stores_slow_test.go. Every later one has to show the same.

// contents are what users see of a deployment.
type contents struct {
	// Streams are by region and name: each message's digest, by offset.
	Streams map[string]map[string]map[uint64]string
	// Left is what the group has yet to do in each log.
	Left map[string]uint64
	// DeadLetters and Ledger are the ids of what the group gave up, and of what the ledgers
	// keep.
	DeadLetters, Ledger []string
}

const contentsFile = "contents.json"

// storedRegions are those of a release's store, and storedGroup is its group.
var storedRegions = []string{"us-east", "eu-west"}

const storedGroup = "MAILER"

func storedLogs(c *configs.Config) {
	c.Logs = []configs.Log{
		{Name: Log, Topics: []geo.Topic{Topic}, Queues: 2, Key: configs.Key{Token: 2}},
		{Name: "EVENTS", Topics: []geo.Topic{"events.>"}, View: true},
	}
}

// TestStoresOfReleasesOpen: whoever upgrades finds every message, position and dead letter
// as it was, and goes on behind them.
func TestStoresOfReleasesOpen(t *testing.T) {
	t.Parallel()
	stores, err := filepath.Glob("testdata/stores/*.tar.gz")
	if err != nil || len(stores) == 0 {
		t.Fatalf("no stores: %v", err)
	}
	for _, store := range stores {
		t.Run(strings.TrimSuffix(filepath.Base(store), ".tar.gz"), func(t *testing.T) {
			t.Parallel()
			folder := t.TempDir()
			unpack(t, store, folder)
			var want contents
			if text, err := os.ReadFile(filepath.Join(folder, contentsFile)); err != nil || json.Unmarshal(text, &want) != nil {
				t.Fatalf("%s is not what users saw: %v", contentsFile, err)
			}
			if store == "testdata/stores/1.tar.gz" {
				// That release left in the view what was purged from its log. It goes now.
				for offset := range uint64(9) {
					want.Streams["us-east"]["EVENTS@all"][offset+1] = ""
				}
			}
			r := StartRegions(t, Options{Regions: storedRegions, Configure: func(c *configs.Config) {
				storedLogs(c)
				c.Data = filepath.Join(folder, string(c.Region))
			}})
			geotest.Await(t, healPatience, func(ctx context.Context) error { return want.differs(contentsOf(ctx, t, r)) })
			publish(t, r, "us-east", 3)
			verified(t, r)
		})
	}
}

// differs says what is another one than it was. Logs may have grown since.
func (c contents) differs(now contents, err error) error {
	if err != nil { // who could not read everything knows nothing of the rest
		return err
	}
	var errs []error
	for region, streams := range c.Streams {
		for stream, messages := range streams {
			for offset, digest := range messages {
				if now.Streams[region][stream][offset] != digest {
					errs = append(errs, fmt.Errorf("%s in %s holds another message at %d, or none", stream, region, offset))
				}
			}
		}
	}
	if !reflect.DeepEqual(c.Left, now.Left) {
		errs = append(errs, fmt.Errorf("%s has %v left to do, and had %v", storedGroup, now.Left, c.Left))
	}
	if !slices.Equal(c.DeadLetters, now.DeadLetters) {
		errs = append(errs, fmt.Errorf("the dead letters are %v, and were %v", now.DeadLetters, c.DeadLetters))
	}
	if !slices.Equal(c.Ledger, now.Ledger) {
		errs = append(errs, fmt.Errorf("the ledgers hold %v, and held %v", now.Ledger, c.Ledger))
	}
	return errors.Join(errs...)
}

func contentsOf(ctx context.Context, t *testing.T, r *Regions) (contents, error) {
	t.Helper()
	all := contents{Streams: map[string]map[string]map[uint64]string{}, Left: map[string]uint64{}}
	for _, region := range r.All() {
		streams, err := streamsOf(ctx, t, region)
		if err != nil {
			return all, fmt.Errorf("%s: %w", region.Name, err)
		}
		all.Streams[region.Name] = streams
	}
	var group admin.Group
	var dead struct {
		Letters []admin.DeadLetter `json:"dead_letters"`
	}
	err := errors.Join(r.view(t, "us-east", &group, "group", "show", storedGroup),
		r.view(t, "us-east", &dead, "group", "dead-letters", "ls", storedGroup))
	for _, part := range group.Parts {
		all.Left[part.Log] = part.Left
	}
	for _, letter := range dead.Letters {
		all.DeadLetters = append(all.DeadLetters, fmt.Sprintf("%s %d", letter.Log, letter.Offset))
	}
	for origin, kept := range r.ledgers(t) {
		for offset, id := range kept {
			all.Ledger = append(all.Ledger, fmt.Sprintf("%s %d %s", origin, offset, id))
		}
	}
	slices.Sort(all.DeadLetters)
	slices.Sort(all.Ledger)
	return all, err
}

// streamsOf reads all that a plain client may read in a region.
func streamsOf(ctx context.Context, t *testing.T, region Region) (map[string]map[uint64]string, error) {
	t.Helper()
	js, all := connect(t, region), map[string]map[uint64]string{}
	names := js.StreamNames(ctx)
	for log := range names.Name() {
		if !strings.Contains(log, "@") || strings.HasPrefix(log, "GEOMQ") {
			continue // what nodes keep for themselves
		}
		messages, err := readAll(ctx, js, log)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", log, err)
		}
		all[log] = messages
	}
	return all, names.Err()
}

func readAll(ctx context.Context, js jetstream.JetStream, log string) (map[uint64]string, error) {
	all := map[uint64]string{}
	stream, err := js.Stream(ctx, log)
	if err != nil || stream.CachedInfo().State.Msgs == 0 {
		return all, err
	}
	reader, err := stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return nil, err
	}
	messages, err := reader.Messages() // Next of the reader itself makes a consumer for each message
	if err != nil {
		return nil, err
	}
	defer messages.Stop()
	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return nil, err
		}
		meta, err := m.Metadata()
		if err != nil {
			return nil, err
		}
		all[meta.Sequence.Stream] = digestOf(m, meta.Timestamp)
		if meta.NumPending == 0 {
			return all, nil
		}
	}
}

// digestOf is short, so that a store's contents are.
func digestOf(m jetstream.Msg, stored time.Time) string {
	header, _ := json.Marshal(m.Headers()) // sorted by name
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %s %q", m.Subject(), stored.UTC().Format(time.RFC3339Nano), header, m.Data()))
	return fmt.Sprintf("%x", sum[:8])
}

// unpack writes what a store's file holds into a folder.
func unpack(t *testing.T, store, folder string) {
	t.Helper()
	file, err := os.Open(store)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	compressed, err := gzip.NewReader(file)
	if err != nil {
		t.Fatal(err)
	}
	for all := tar.NewReader(compressed); ; {
		entry, err := all.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if err != nil {
			t.Fatal(err)
		}
		if err := unpackOne(filepath.Join(folder, filepath.FromSlash(entry.Name)), entry.FileInfo(), all); err != nil {
			t.Fatal(err)
		}
	}
}

func unpackOne(path string, info fs.FileInfo, from io.Reader) error {
	if info.IsDir() {
		return os.MkdirAll(path, 0o700)
	}
	body, err := io.ReadAll(from)
	return errors.Join(err, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, body, 0o600))
}
