package chaos

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/tool/lab"
)

// LogCopy is one region's final copy of a CommitLog.
type LogCopy struct {
	Region  string
	Entries []StoredEntry
	// Epochs is the region's epoch table for the log. Offsets that it skips are holes.
	Epochs geo.Epochs
}

// StoredEntry is one entry of a LogCopy.
type StoredEntry struct {
	Offset uint64
	Key    string
	What   Digest
	// Republished is the former position of an orphaned message that geomq has published again, or zero.
	Republished Position
}

// Position is an offset of a log. Stream is empty for the log that is being checked.
type Position struct {
	Stream string
	Offset uint64
}

// keyHeaders are the headers that hold an entry's key at the origin and in a replica.
var keyHeaders = []string{"Nats-Msg-Id", "Gq-Nats-Msg-Id"}

// DigestMessage returns the digest of a message's subject, Nats-Msg-Id and body.
func DigestMessage(subject, id string, body []byte) Digest {
	sum := sha256.New()
	fmt.Fprintf(sum, "%d %d %s%s", len(subject), len(id), subject, id)
	sum.Write(body)
	return Digest(sum.Sum(nil)[:16])
}

func (h *History) parseEntry(m jetstream.Msg) (StoredEntry, error) {
	meta, err := m.Metadata()
	if err != nil {
		return StoredEntry{}, err
	}
	e := StoredEntry{Offset: meta.Sequence.Stream}
	for _, name := range keyHeaders {
		if id := m.Headers().Get(name); id != "" {
			e.Key = id
		}
	}
	e.What = DigestMessage(m.Subject(), e.Key, m.Data())
	e.Key = h.name(e.Key)
	if id := cmp.Or(m.Headers().Get(republishedHeader), m.Headers().Get("Gq-"+republishedHeader)); id != "" {
		e.Republished, err = parsePosition(id, meta.Stream)
	}
	return e, err
}

const republishedHeader = "Geomq-Republished"

// parsePosition parses the ID of a ledger's record, such as "ORDERS@us-east/1/42", for a reader of the stream own.
func parsePosition(id, own string) (p Position, err error) {
	var epoch uint64
	if _, err := fmt.Sscan(strings.ReplaceAll(id, "/", " "), &p.Stream, &epoch, &p.Offset); err != nil {
		return p, fmt.Errorf("the header %s is %q: %w", republishedHeader, id, err)
	}
	if p.Stream == own {
		p.Stream = ""
	}
	return p, nil
}

// name returns the key for a Nats-Msg-Id.
func (h *History) name(id string) string {
	if h.Key != nil {
		return h.Key(id)
	}
	return id
}

// readTimeout limits the wait for the next entry of a copy. A busy broker may drop the consumer, which would block forever.
const readTimeout = 20 * time.Second

// ReadCopy reads a region's whole copy of stream as a plain NATS client.
func (h *History) ReadCopy(ctx context.Context, region Region, stream string) (LogCopy, error) {
	return h.readCopyUpTo(ctx, region, stream, 0)
}

// readCopyUpTo is like ReadCopy, but fails without reading if the stream has fewer than n entries. This makes polling cheap.
func (h *History) readCopyUpTo(ctx context.Context, region Region, stream string, n int) (LogCopy, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stalled := time.AfterFunc(readTimeout, cancel)
	defer stalled.Stop()

	logCopy := LogCopy{Region: region.Name}
	nc, err := nats.Connect(region.NATS, region.optionalTLS)
	if err != nil {
		return logCopy, err
	}
	defer nc.Close()
	js, err := jetstream.New(nc)
	if err != nil {
		return logCopy, err
	}
	s, err := js.Stream(ctx, stream)
	if err != nil {
		return logCopy, fmt.Errorf("%s in %s: %w", stream, region.Name, err)
	}
	if logCopy.Epochs, err = epochsOf(s.CachedInfo().Config); err != nil {
		return logCopy, fmt.Errorf("%s in %s: %w", stream, region.Name, err)
	}
	last := s.CachedInfo().State.LastSeq
	if have := s.CachedInfo().State.Msgs; have < uint64(n) {
		return logCopy, fmt.Errorf("%s holds %d entries of %s, not %d", region.Name, have, stream, n)
	} else if have == 0 {
		return logCopy, nil
	}
	last = logCopy.lastEntry(last, s.CachedInfo().State.FirstSeq)
	err = h.follow(ctx, s, nil, func(e StoredEntry) bool {
		stalled.Reset(readTimeout)
		logCopy.Entries = append(logCopy.Entries, e)
		return e.Offset < last
	})
	return logCopy, err
}

// readCopyWithRetry retries ReadCopy until the region responds. A missing stream counts as empty.
func (h *History) readCopyWithRetry(ctx context.Context, region Region, stream string) (LogCopy, error) {
	logCopy := LogCopy{Region: region.Name}
	err := lab.Until(ctx, time.Minute, func(ctx context.Context) (err error) {
		logCopy, err = h.ReadCopy(ctx, region, stream)
		if errors.Is(err, jetstream.ErrStreamNotFound) {
			return nil
		}
		return err
	})
	return logCopy, err
}

// lastEntry returns the offset of the last entry in a log that ends at last, ignoring trailing holes from the latest
// epochs.
func (c *LogCopy) lastEntry(last, first uint64) uint64 {
	for _, e := range slices.Backward(c.Epochs) {
		if last >= uint64(e.First) || uint64(e.PrevEnd) < first {
			break
		}
		last = min(last, uint64(e.PrevEnd))
	}
	return last
}

// metaEpochs is the stream metadata key of the epoch table.
const metaEpochs = "geomq.epochs"

func epochsOf(c jetstream.StreamConfig) (geo.Epochs, error) {
	text, ok := c.Metadata[metaEpochs]
	if !ok {
		return nil, nil
	}
	return geo.ParseEpochs(text)
}

// follow reads a stream from the start, optionally filtered by subjects, until each returns false.
func (h *History) follow(ctx context.Context, s jetstream.Stream, subjects []string, each func(StoredEntry) bool) error {
	consumer, err := s.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{DeliverPolicy: jetstream.DeliverAllPolicy, FilterSubjects: subjects})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages()
	if err != nil {
		return err
	}
	defer messages.Stop()
	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		e, err := h.parseEntry(m)
		if err != nil {
			return err
		}
		if !each(e) {
			return nil
		}
	}
}

// Observe records all messages on Topic in a region's stream, across restarts, until ctx is cancelled. The filter hides
// the placeholder entries with which 0.5.0 creates holes.
func (h *History) Observe(ctx context.Context, region Region, stream string) {
	for ctx.Err() == nil {
		h.observe(ctx, region, stream)
		select {
		case <-ctx.Done():
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// observe returns on the first error, since the region is killed repeatedly.
func (h *History) observe(ctx context.Context, region Region, stream string) {
	nc, err := nats.Connect(region.NATS, region.optionalTLS, nats.NoReconnect())
	if err != nil {
		return
	}
	defer nc.Close()
	defer h.reads(region.Name)()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	nc.SetClosedHandler(func(*nats.Conn) { cancel() })
	js, err := jetstream.New(nc)
	if err != nil {
		return
	}
	s, err := js.Stream(ctx, stream)
	if err != nil {
		return
	}
	_ = h.follow(ctx, s, []string{Topic}, func(seen StoredEntry) bool {
		h.RecordRead(region.Name, seen.Offset, seen.What)
		return ctx.Err() == nil
	}) // fails only when the region dies or the test ends
}
