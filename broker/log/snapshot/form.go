package snapshot

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/saved"
)

// Form decodes the messages of a saved log without a broker.
type Form struct {
	Extent geo.Extent
	// Gaps are the offsets that this copy is recorded to have skipped.
	Gaps   geo.Ranges
	stored logstore.Form
}

// FormOf returns the Form of a saved log or view.
func FormOf(s saved.Stream) (*Form, error) {
	var cfg server.StreamConfig
	if s.Role != saved.Origin && s.Role != saved.Replica {
		return nil, fmt.Errorf("%s is not a log", s.String())
	}
	if err := json.Unmarshal(s.Config, &cfg); err != nil {
		return nil, fmt.Errorf("the configuration of %s: %w", s.String(), err)
	}
	epochs, err := geo.ParseEpochs(cfg.Metadata[logdef.EpochsKey])
	if err != nil {
		return nil, err
	}
	gaps, err := logdef.ParseRanges(cfg.Metadata[logdef.GapsKey])
	if err != nil {
		return nil, err
	}
	stored, err := logstore.FormOf(&cfg)
	if err != nil {
		return nil, err
	}
	extent := geo.Extent{First: s.First, Last: s.Last, Entries: s.Messages, Bytes: s.Bytes, Epochs: epochs}
	return &Form{Extent: extent, Gaps: gaps, stored: stored}, nil
}

// Entry returns the canonical entry of m. The bool is false for a filler.
func (f *Form) Entry(m *entry.Entry) (e entry.Entry, is bool, err error) { return f.stored.Decode(m) }

// SealsOf returns the name of the stream that stores a log's seals.
func SealsOf(log geo.CommitLog) string { return logstore.SealStream(log) }

// Seal decodes a message of a seal stream.
func Seal(m *entry.Entry) (geo.Seal, error) { return logstore.DecodeSeal(m.Body) }

// Record decodes a message of a journal.
func Record(m *entry.Entry) (logstore.Record, error) {
	return logstore.RecordFrom(uint64(m.Offset), string(m.Subject), m.Body, time.Unix(0, m.Time))
}
