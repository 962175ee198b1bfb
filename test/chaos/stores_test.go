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

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/topology"
	"geomq/internal/testkit"
	"geomq/internal/testkit/parallel"
)

// Each file in testdata/stores is a fixture written by a release: the data directories of two regions after a clean
// shutdown, and what clients saw in them (contents). It is named NUMBER-COMMIT.tar.gz after the commit of that release.
// TestSlowWriteStoreFixture writes a new one.

// contents is what clients see of a deployment.
type contents struct {
	// Streams has the digest of each message by region, stream and offset.
	Streams map[string]map[string]map[uint64]string
	// Left is the backlog of storedGroup in each log.
	Left map[string]uint64
	// DeadLetters and Ledger identify the group's dead letters and the entries of the ledgers.
	DeadLetters, Ledger []string

	// The following are absent from fixtures 1 to 3.

	// Delayed has the delayed messages and open transactions.
	Delayed *delayedContents `json:",omitempty"`
	// Bucket has the history of storedBucket, which is the same in both regions.
	Bucket []string `json:",omitempty"`
	// TeamStream has the digests of the messages in storedTeamStream.
	TeamStream map[uint64]string `json:",omitempty"`
	// Backup reports whether backupDir has a backup of each region with these contents.
	Backup bool `json:",omitempty"`
}

// Files and directories of a fixture, besides one data directory per region.
const (
	contentsFile    = "contents.json"
	storedUsersFile = "users.yaml"
	backupDir       = "backups"
)

const (
	storedGroup     = "MAILER"
	storedGossipKey = "MDEyMzQ1Njc4OWFiY2RlZg=="
)

var storedRegions = []string{"us-east", "eu-west"}

// configureStore sets the options with which the fixture in dir was written.
func (c contents) configureStore(cfg *configs.Config, dir string) {
	cfg.Data = filepath.Join(dir, string(cfg.Region))
	cfg.Logs = []configs.Log{
		{Name: Log, Topics: []geo.Topic{Topic}, Queues: 2, Key: configs.Key{Token: 2}},
		{Name: "EVENTS", Topics: []geo.Topic{"events.>"}, View: true},
	}
	if c.Delayed != nil {
		cfg.Logs = append(cfg.Logs, delayedLogConfig())
	}
	if c.TeamStream != nil {
		cfg.UsersFile, cfg.Gossip.Key = filepath.Join(dir, storedUsersFile), storedGossipKey
	}
}

// TestStoresFromEarlierReleasesOpen checks that data directories and backups written by releases have the
// same contents after an upgrade, and accept new writes.
func TestStoresFromEarlierReleasesOpen(t *testing.T) {
	parallel.SkipUnlessSampled(t)
	t.Parallel()
	stores, err := filepath.Glob("testdata/stores/*.tar.gz")
	if err != nil || len(stores) == 0 {
		t.Fatalf("no stores: %v", err)
	}
	for _, store := range stores {
		t.Run(strings.TrimSuffix(filepath.Base(store), ".tar.gz"), func(t *testing.T) {
			t.Parallel()
			checkStore(t, store)
		})
	}
}

func TestStoreOfSingleBrokerIsRefusedInOtherTopologies(t *testing.T) {
	dir := t.TempDir()
	unpack(t, "testdata/stores/6-5b80faa3.tar.gz", dir)
	for _, b := range []configs.Broker{{Brokers: 3}, {Brokers: 1, Nodes: []string{"us-east-1", "us-east-2"}}} {
		err := topology.Check(&configs.Config{Region: "us-east", Node: "us-east-1", Data: filepath.Join(dir, "us-east"), Broker: b})
		if !errors.Is(err, topology.ErrUnsafe) {
			t.Errorf("%+v: got %v, want a refusal", b, err)
		}
	}
}

// checkStore checks the data directories and the backup of a fixture in parallel subtests.
func checkStore(t *testing.T, store string) {
	dir := t.TempDir()
	unpack(t, store, dir)
	var want contents
	text, err := os.ReadFile(filepath.Join(dir, contentsFile))
	if err := errors.Join(err, json.Unmarshal(text, &want)); err != nil {
		t.Fatalf("read %s: %v", contentsFile, err)
	}
	if filepath.Base(store) == "1-3ae2784.tar.gz" {
		// That release kept messages in the view after they were purged from their log. Later ones remove them.
		for offset := range uint64(9) {
			want.Streams["us-east"]["EVENTS@all"][offset+1] = ""
		}
	}
	t.Run("data", func(t *testing.T) {
		t.Parallel()
		want.check(t, StartRegions(t, Options{Regions: storedRegions, Configure: func(c *configs.Config) { want.configureStore(c, dir) }}))
	})
	if want.Backup {
		t.Run("backup", func(t *testing.T) {
			t.Parallel()
			want.check(t, startFromBackup(t, filepath.Join(dir, backupDir)))
		})
	}
}

// startFromBackup checks and restores the backup of each region, and starts the copies with the
// logs, users and gossip key of their restored configurations.
func startFromBackup(t *testing.T, backups string) *Regions {
	parallel.SkipInShort(t)
	dir := t.TempDir()
	for _, region := range storedRegions {
		mustRun(t, "backup", "check", filepath.Join(backups, region))
		mustRun(t, "restore", filepath.Join(backups, region), dir)
	}
	return StartRegions(t, Options{Regions: storedRegions, Configure: func(c *configs.Config) {
		restored, err := configs.Load(filepath.Join(dir, string(c.Region), "geomq.yaml"))
		if err != nil {
			t.Fatal(err)
		}
		c.Data, c.Logs, c.UsersFile, c.Gossip.Key = restored.Data, restored.Logs, restored.UsersFile, restored.Gossip.Key
	}})
}

// mustRun runs geomq and fails the test unless it exits with 0.
func mustRun(t *testing.T, args ...string) {
	t.Helper()
	if out, code := testkit.Run(t, args...); code != 0 {
		t.Fatalf("geomq %s exited with code %d:\n%s", strings.Join(args, " "), code, out)
	}
}

// check verifies that a deployment has these contents and accepts new writes.
func (c contents) check(t *testing.T, r *Regions) {
	testkit.Await(t, convergeTimeout, func(ctx context.Context) error { return c.differs(contentsOf(ctx, t, r)) })
	if c.Delayed != nil {
		c.Delayed.check(t, r)
	}
	if c.Bucket != nil {
		checkStoredBucket(t, r, c.Bucket)
	}
	if c.TeamStream != nil {
		checkStoredTeam(t, r, c.TeamStream)
		checkStoredRoles(t, r)
	}
	publish(t, r, "us-east", 3)
	verified(t, r)
}

// differs returns the differences in messages, backlog, dead letters and ledgers. Logs may have grown.
func (c contents) differs(now contents, err error) error {
	if err != nil { // incomplete contents cannot be compared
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
		errs = append(errs, fmt.Errorf("%s has the backlog %v, previously %v", storedGroup, now.Left, c.Left))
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
	var group api.Group
	var dead struct {
		Letters []api.DeadLetter `json:"dead_letters"`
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

// streamsOf reads every log that a plain client may read in a region.
func streamsOf(ctx context.Context, t *testing.T, region Region) (map[string]map[uint64]string, error) {
	t.Helper()
	js, all := connect(t, region), map[string]map[uint64]string{}
	names := js.StreamNames(ctx)
	for log := range names.Name() {
		if !strings.Contains(log, "@") || strings.HasPrefix(log, "GEOMQ") {
			continue // internal streams
		}
		messages, err := readAll(ctx, js, log)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", log, err)
		}
		all[log] = messages
	}
	return all, names.Err()
}

// readAll returns the digests of a stream's messages by offset.
func readAll(ctx context.Context, js jetstream.JetStream, log string) (map[uint64]string, error) {
	all := map[uint64]string{}
	err := forEachMessage(ctx, js, log, func(m jetstream.Msg, meta *jetstream.MsgMetadata) {
		all[meta.Sequence.Stream] = digestOf(m, meta.Timestamp)
	})
	return all, err
}

func forEachMessage(ctx context.Context, js jetstream.JetStream, log string, visit func(jetstream.Msg, *jetstream.MsgMetadata)) error {
	stream, err := js.Stream(ctx, log)
	if err != nil || stream.CachedInfo().State.Msgs == 0 {
		return err
	}
	reader, err := stream.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return err
	}
	messages, err := reader.Messages() // reader.Next would create a consumer for each message
	if err != nil {
		return err
	}
	defer messages.Stop()
	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		meta, err := m.Metadata()
		if err != nil {
			return err
		}
		visit(m, meta)
		if meta.NumPending == 0 {
			return nil
		}
	}
}

// digestOf returns a truncated digest, which keeps fixtures small.
func digestOf(m jetstream.Msg, stored time.Time) string {
	header, _ := json.Marshal(m.Headers()) // sorted by name
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %s %s %q", m.Subject(), stored.UTC().Format(time.RFC3339Nano), header, m.Data()))
	return fmt.Sprintf("%x", sum[:8])
}

// unpack extracts a fixture into a directory.
func unpack(t *testing.T, store, dir string) {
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
		if err := unpackOne(filepath.Join(dir, filepath.FromSlash(entry.Name)), entry.FileInfo(), all); err != nil {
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
