package chaos

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"geomq/geo"
)

// Digest is a digest of the subject, key and body that a reader observed at one offset.
type Digest [16]byte

// History records the acknowledgements and reads of one CommitLog in all regions. It is safe for concurrent use.
type History struct {
	// Key maps a Nats-Msg-Id to a key. If nil, the ID is the key. It must be set before first use.
	Key func(id string) string
	// Origin is the region that writes the log. Only RecordDiskLoss needs it.
	Origin string

	mu      sync.Mutex
	acked   map[string]uint64      // key → offset
	sent    map[string]bool        // keys that were published, acknowledged or not
	seen    map[uint64]observation // first observation of each offset in any region
	shown   map[string]*observer
	reading map[string]int // number of readers by region
	broken  []string
}

// observation is an entry that was read in a region at some time.
type observation struct {
	what   Digest
	region string
	at     time.Time
}

func (s observation) String() string {
	return s.region + " (read at " + s.at.UTC().Format(timeLayout) + ")"
}

// timeLayout matches the timestamps in node logs.
const timeLayout = "15:04:05.000"

// NewHistory returns an empty History.
func NewHistory() *History {
	return &History{acked: make(map[string]uint64), sent: make(map[string]bool), seen: make(map[uint64]observation), shown: make(map[string]*observer), reading: make(map[string]int)}
}

// Sent records that the message with key is about to be published. After the first call, a key that was never sent is a
// violation.
func (h *History) Sent(key string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.sent[key] = true
}

// Acked records that the message with key was acknowledged at offset.
func (h *History) Acked(key string, offset uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if before, ok := h.acked[key]; ok && before != offset {
		h.broken = append(h.broken, fmt.Sprintf("I2: key %s was acknowledged at offset %d and at %d", key, before, offset))
	}
	h.acked[key] = offset
	h.observer(h.Origin).saw(geo.Offset(offset), time.Now())
}

// RecordRead records that a region returned an entry at offset.
func (h *History) RecordRead(region string, offset uint64, what Digest) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := observation{what, region, time.Now()}
	h.observer(region).saw(geo.Offset(offset), now.at)
	before, ok := h.seen[offset]
	if !ok {
		h.seen[offset] = now
		return
	}
	if before.what != what {
		h.broken = append(h.broken, fmt.Sprintf("I4/I5: the entry at offset %d differs between %s and %s", offset, now, before))
	}
}

// ReadAcks reads "key offset" lines, as `geomq import --ack-log` writes them; a
// last line that is cut off is ignored.
func (h *History) ReadAcks(r io.Reader) error {
	lines := bufio.NewReader(r)
	for {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		var key string
		var offset uint64
		if _, err := fmt.Sscan(line, &key, &offset); err != nil {
			return fmt.Errorf("ack %q: %w", line, err)
		}
		h.Acked(key, offset)
	}
}

// AckCount is the number of keys that were acknowledged.
func (h *History) AckCount() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.acked)
}

// SeenCount returns the number of offsets that were observed.
func (h *History) SeenCount() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.seen)
}
