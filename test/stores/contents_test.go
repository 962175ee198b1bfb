//go:build slow && stores

package stores

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

// Files of a fixture, and of its archive.
const (
	contentsFile = "contents.json"
	usersFile    = "users.yaml"
	backupsDir   = "backups"
)

// Names that are the same in all fixtures.
const (
	deadLetterGroup = "MAILER"
	sharedBucket    = "conf"
	delayedLog      = "REMINDERS"
	delayedSubject  = "later.reminders.unpaid"
	teamUser        = "anna"
	teamStream      = "CARTS"
	password        = "fixture password" // of all users
)

// year is the longest delay.
const year = 366 * 24 * time.Hour

// contents is what a fixture must contain. Stored files have this format, so it may only gain fields.
type contents struct {
	// Topics has the first token of the topic of each log that producers publish to.
	Topics  []string `json:"topics"`
	Streams []stream `json:"streams"`
	// Epochs has the epochs of each part.
	Epochs    map[string][]epoch `json:"epochs,omitempty"`
	Consumers []consumer         `json:"consumers,omitempty"`
	// Backlogs has the number of unacknowledged messages by group and part.
	Backlogs map[string]map[string]uint64 `json:"backlogs"`
	// DeadLetters has the part and offset of each dead letter of deadLetterGroup.
	DeadLetters []string `json:"dead_letters"`
	// Ledger has the part, offset and ID of each orphaned message.
	Ledger  []string `json:"ledger"`
	Delayed *delayed `json:"delayed,omitempty"`
	Buckets []bucket `json:"buckets,omitempty"`
	// Team is the region of teamStream. It is empty if the fixture has no users.
	Team   string `json:"team,omitempty"`
	Backup bool   `json:"backup,omitempty"`
	// BackupLacksGroupAcks is set if the backup of us-east has groups as JetStream consumers of a cluster, which keep only
	// their ack floors. A restore repeats the messages that were acknowledged after the first unacknowledged one.
	BackupLacksGroupAcks bool `json:"backup_lacks_group_acks,omitempty"`
}

// A stream is a part of a log, a merged view, or a client's own stream.
type stream struct {
	Name    string   `json:"name"`
	Regions []string `json:"regions"`
	User    string   `json:"user,omitempty"`
	// Topic is the first token of the subjects of a client's own stream.
	Topic string `json:"topic,omitempty"`
	// Last is the offset of the last message. Entries describes the offsets up to it, as the function describe does.
	Last    uint64   `json:"last"`
	Entries []string `json:"entries,omitempty"`
	// Digests replaces Entries in the numbered fixtures. It has the storedDigest of each offset, or "" for a hole.
	Digests map[uint64]string `json:"digests,omitempty"`
}

type epoch struct {
	Number     uint64 `json:"number"`
	PrevEnd    uint64 `json:"prev_end"`
	First      uint64 `json:"first"`
	Generation uint64 `json:"generation,omitempty"`
}

// A consumer is a group, whose Stream is a log, or a durable consumer on any other stream. A group with the scope
// everywhere is one consumer for each region.
type consumer struct {
	Name   string `json:"name"`
	Stream string `json:"stream"`
	// Regions are the regions whose members share the messages.
	Regions []string `json:"regions"`
	User    string   `json:"user,omitempty"`
	// Each message that matches the filter is in one of these sets. Pending messages were delivered, but not acknowledged.
	Acknowledged offsets `json:"acknowledged"`
	DeadLettered offsets `json:"dead_lettered,omitempty"`
	Pending      offsets `json:"pending,omitempty"`
	Undelivered  offsets `json:"undelivered"`
}

// offsets has a set of offsets for each stream.
type offsets map[string][]uint64

func (o offsets) has(stream string, offset uint64) bool { return slices.Contains(o[stream], offset) }

func (o offsets) add(stream string, offset uint64) {
	if !o.has(stream, offset) {
		o[stream] = append(o[stream], offset)
	}
}

// delayed describes the delayed messages. The body of each is its ID.
type delayed struct {
	// Pending has the messages that were not due, and the open transactions.
	Pending   []delayedMessage `json:"pending"`
	Delivered []string         `json:"delivered"`
}

type delayedMessage struct {
	Log      string    `json:"log"`
	Offset   uint64    `json:"offset"`
	Subject  string    `json:"subject"`
	ID       string    `json:"id"`
	Due      time.Time `json:"due"`
	Producer string    `json:"producer,omitempty"` // only of a transaction
}

// A bucket is replicated, or belongs to a client in one region.
type bucket struct {
	Name    string   `json:"name"`
	Regions []string `json:"regions"`
	// History has all revisions of all keys, oldest first.
	History []string `json:"history"`
}

// A message is what a client reads at an offset.
type message struct {
	offset  uint64
	time    time.Time
	subject string
	header  nats.Header
	body    []byte
}

// readStream returns all messages of a stream in their stored form.
func readStream(ctx context.Context, js jetstream.JetStream, name string) ([]message, error) {
	s, err := js.Stream(ctx, name)
	if err != nil || s.CachedInfo().State.Msgs == 0 {
		return nil, err
	}
	reader, err := s.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return nil, fmt.Errorf("create a consumer: %w", err)
	}
	deliveries, err := reader.Messages()
	if err != nil {
		return nil, err
	}
	defer deliveries.Stop()
	var all []message
	for {
		m, err := deliveries.Next(jetstream.NextContext(ctx))
		if err != nil {
			return nil, fmt.Errorf("after %d of %d messages: %w", len(all), s.CachedInfo().State.Msgs, err)
		}
		meta, err := m.Metadata()
		if err != nil {
			return nil, err
		}
		all = append(all, message{meta.Sequence.Stream, meta.Timestamp, m.Subject(), m.Headers(), m.Data()})
		if meta.NumPending == 0 {
			return all, nil
		}
	}
}

// storedDigest identifies the stored form of a message.
func (m message) storedDigest() string {
	header, _ := json.Marshal(m.header) // sorted by name, and cannot fail
	return digest(fmt.Appendf(nil, "%s %s %s %q", m.subject, m.time.UTC().Format(time.RFC3339Nano), header, m.body))
}

// expecting returns a replica's message with the other header that can name its offset. The storage engine does not record which
// one an old release used.
func (m message) expecting() message {
	if m.header.Get("Geomq-Offset") != strconv.FormatUint(m.offset, 10) {
		return m
	}
	m.header = maps.Clone(m.header)
	m.header.Del("Geomq-Offset")
	m.header.Set("Nats-Expected-Last-Sequence", strconv.FormatUint(m.offset-1, 10))
	return m
}

func digest(data []byte) string {
	sum := sha256.Sum256(data)
	return fmt.Sprintf("%x", sum[:8])
}

// readEntries returns the messages of a stream as they were published, so that an origin and its replicas are equal.
// It undoes what docs/guarantees.md lists under "Messages in replicas", and omits the markers of holes.
func readEntries(ctx context.Context, js jetstream.JetStream, name string) ([]message, error) {
	all, err := readStream(ctx, js, name)
	all = slices.DeleteFunc(all, func(m message) bool { return strings.HasPrefix(m.subject, "geomq.hole.") })
	for i, m := range all {
		nanoseconds, parseErr := strconv.ParseInt(m.header.Get("Geomq-Time"), 10, 64)
		if parseErr != nil {
			continue // not in the form of a replica
		}
		all[i].time = time.Unix(0, nanoseconds)
		all[i].header = nats.Header{}
		for key, values := range m.header {
			if !slices.Contains([]string{"Geomq-Time", "Geomq-Offset", "Nats-Expected-Last-Sequence"}, key) {
				all[i].header[strings.TrimPrefix(key, "Gq-")] = values
			}
		}
	}
	return all, err
}

// content returns the subject, the headers, and the body or its digest.
func (m message) content() string {
	fields := []string{m.subject}
	for _, key := range slices.Sorted(maps.Keys(m.header)) {
		fields = append(fields, key+"="+strings.Join(m.header[key], ","))
	}
	if len(m.body) > 40 {
		return fmt.Sprintf("%s | %d bytes, digest %s", strings.Join(fields, " "), len(m.body), digest(m.body))
	}
	return strings.Join(fields, " ") + " | " + strings.Trim(strconv.Quote(string(m.body)), `"`)
}

// describe returns a line for each message and each hole. A long stream gets a digest of every hundred lines instead.
func describe(messages []message) []string {
	var lines []string
	next := uint64(1)
	for _, m := range messages {
		if m.offset > next {
			lines = append(lines, fmt.Sprintf("%d to %d: hole", next, m.offset-1))
		}
		lines = append(lines, fmt.Sprintf("%d %s %s", m.offset, m.time.UTC().Format(time.RFC3339Nano), m.content()))
		next = m.offset + 1
	}
	if len(lines) < 1000 {
		return lines
	}
	var digests []string
	for chunk := range slices.Chunk(lines, 100) {
		first, _, _ := strings.Cut(chunk[0], " ")
		digests = append(digests, fmt.Sprintf("from %s: digest %s", first, digest([]byte(strings.Join(chunk, "\n")))))
	}
	return digests
}

// readEpochs returns the epochs of each part at its origin. It fails if any copy is known to be incomplete.
func (d *deployment) readEpochs(ctx context.Context) (map[string][]epoch, error) {
	var list struct {
		Logs []struct {
			Stream, Origin, Region string
			Epochs                 []epoch
			Lacking, Damaged, Gaps json.RawMessage
		}
	}
	if err := d.query(ctx, east, "log ls", &list); err != nil {
		return nil, err
	}
	epochs := map[string][]epoch{}
	for _, l := range list.Logs {
		if len(l.Lacking)+len(l.Damaged)+len(l.Gaps) > 0 {
			return nil, fmt.Errorf("%s in %s is incomplete: lacking %s, damaged %s, gaps %s", l.Stream, l.Region, l.Lacking, l.Damaged, l.Gaps)
		}
		if l.Origin == l.Region && !strings.HasPrefix(l.Stream, "GEOMQ") {
			epochs[l.Stream] = l.Epochs
		}
	}
	return epochs, nil
}

// readBacklog returns the number of a group's unacknowledged messages in each part.
func (d *deployment) readBacklog(ctx context.Context, group string) (map[string]uint64, error) {
	var shown struct {
		Parts []struct {
			Log  string
			Left uint64
		}
	}
	err := d.query(ctx, east, "group show "+group, &shown)
	backlog := map[string]uint64{}
	for _, part := range shown.Parts {
		backlog[part.Log] = part.Left
	}
	return backlog, err
}

func (d *deployment) readDeadLetters(ctx context.Context) ([]string, error) {
	var list struct {
		Letters []struct {
			Log    string
			Offset uint64
		} `json:"dead_letters"`
	}
	err := d.query(ctx, east, "group dead-letters ls "+deadLetterGroup, &list)
	var letters []string
	for _, l := range list.Letters {
		letters = append(letters, fmt.Sprintf("%s %d", l.Log, l.Offset))
	}
	slices.Sort(letters)
	return letters, err
}

func (d *deployment) readLedger(ctx context.Context) ([]string, error) {
	var list struct {
		Records []struct {
			Log, Key string
			Offset   uint64
		}
	}
	err := d.query(ctx, east, "ledger ls", &list)
	var records []string
	for _, r := range list.Records {
		if !strings.HasPrefix(r.Log, "GEOMQ") { // each recovery may orphan records of a control log
			records = append(records, fmt.Sprintf("%s %d %s", r.Log, r.Offset, r.Key))
		}
	}
	slices.Sort(records)
	return slices.Compact(records), err // several nodes may have a record
}

func readBucket(ctx context.Context, js jetstream.JetStream, name string) (history []string, err error) {
	kv, err := js.KeyValue(ctx, name)
	if err != nil {
		return nil, err
	}
	watcher, err := kv.WatchAll(ctx, jetstream.IncludeHistory())
	if err != nil {
		return nil, err
	}
	defer watcher.Stop()
	for entry := range watcher.Updates() {
		if entry == nil { // marks the end of the stored revisions
			break
		}
		history = append(history, revision(entry.Revision(), entry.Operation(), entry.Key(), string(entry.Value())))
	}
	return history, ctx.Err()
}

func revision(number uint64, op jetstream.KeyValueOp, key, value string) string {
	return fmt.Sprintf("%d %s %s=%s", number, op, key, value)
}
