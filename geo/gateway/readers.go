package gateway

import (
	"cmp"
	"encoding/json"
	"regexp"
	"strings"
	"time"
)

// defaultInactiveThreshold is how long a server keeps an unused consumer that is not durable.
const defaultInactiveThreshold = 5 * time.Second

// reader is a consumer without acknowledgements that a client has created. Client libraries recreate it after a reconnect,
// but would take many seconds to notice that it is gone after a move. Many never delete it, and leave that to the server.
type reader struct {
	used      time.Time
	threshold time.Duration // zero if it never expires
}

// pushKey identifies a push consumer by its deliver subject. No name contains a space.
func pushKey(subject string) string { return "push " + subject }

var noAckPolicy = regexp.MustCompile(`"ack_policy"\s*:\s*"none"`)

// The methods below require t.mu.

// noteConfig examines the configuration of the consumer that the client has created.
func (t *tracker) noteConfig() {
	if noAckPolicy.Match(t.config) {
		t.addReader(t.creating, t.config)
	}
	t.creating = ""
	t.config = nil
}

func (t *tracker) addReader(key string, text []byte) {
	var request struct {
		Config struct {
			Name      string        `json:"name"`
			Durable   string        `json:"durable_name"`
			Deliver   string        `json:"deliver_subject"`
			Threshold time.Duration `json:"inactive_threshold"`
		}
	}
	err := json.Unmarshal(text, &request) // fails beyond maxInspected; such a reader counts until it is deleted
	cfg := request.Config
	if err == nil && cfg.Durable == "" {
		cfg.Threshold = cmp.Or(cfg.Threshold, defaultInactiveThreshold)
	}
	switch {
	case cfg.Deliver != "":
		key = pushKey(cfg.Deliver)
	case cfg.Name != "" && !strings.Contains(key, "."):
		key += "." + cfg.Name
	}
	if time.Since(t.readersExpired) > time.Second {
		t.expireReaders()
	}
	if t.size > maxTrackedBytes {
		return
	}
	if t.readers == nil {
		t.readers = map[string]*reader{}
	}
	t.removeReader(key)
	t.readers[key] = &reader{used: time.Now(), threshold: cfg.Threshold}
	t.size += entryOverhead + len(key)
}

func (t *tracker) removeReader(key string) {
	if t.readers[key] != nil {
		delete(t.readers, key)
		t.release(entryOverhead + len(key))
	}
}

// touchReaders marks the readers that may deliver to a subscription as used.
func (t *tracker) touchReaders(s *subscription) {
	if len(t.readers) == 0 {
		return
	}
	_, consumer, _ := strings.Cut(s.pullSubject, ".API.CONSUMER.MSG.NEXT.")
	stream, _, _ := strings.Cut(consumer, ".")
	for _, key := range []string{pushKey(s.subject), consumer, stream} {
		if r := t.readers[key]; r != nil {
			r.used = time.Now()
		}
	}
}

// expireReaders removes the readers that the server has deleted as inactive.
func (t *tracker) expireReaders() {
	now := time.Now()
	t.readersExpired = now
	for _, s := range t.subscriptions {
		t.touchReaders(s)
	}
	for key, r := range t.readers {
		if r.threshold > 0 && now.Sub(r.used) > r.threshold {
			t.removeReader(key)
		}
	}
}
