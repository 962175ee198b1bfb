package storage

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/entry"
)

// SealExport presents a log's seals in the shared stream as a dedicated stream, which every release can restore in every
// mode. The seal of block n has the sequence n+1.
type SealExport struct {
	// Config is that of the dedicated stream.
	Config server.StreamConfig
	// Sequences are in ascending order.
	Sequences []geo.Offset

	local  server.StreamStore
	prefix string
}

// Dedicated reports whether a log's seals are in a dedicated stream.
func (s *SealStreams) Dedicated(ctx context.Context, id geo.CommitLog) (bool, error) {
	store, err := s.locate(ctx, id, true)
	return !store.shared(), err
}

// Export returns a log's seals in local, which is this broker's copy of the shared stream.
func (s *SealStreams) Export(id geo.CommitLog, local server.StreamStore) (*SealExport, error) {
	e := &SealExport{Config: s.dedicatedConfig(id, min(jsapi.StateReplicas(s.Brokers), 3)), local: local, prefix: s.shared(id).stored}
	for subject := range local.SubjectsTotals(e.prefix + "*") {
		block, err := blockOf(subject)
		if err != nil {
			return nil, fmt.Errorf("list the seals of %s: %w", id, err)
		}
		e.Sequences = append(e.Sequences, geo.Offset(block)+1)
	}
	slices.Sort(e.Sequences)
	return e, nil
}

// Scan is like the function Scan.
func (e *SealExport) Scan(ctx context.Context, r geo.Range, each func(*entry.Entry) error) error {
	for _, sequence := range e.Sequences {
		if !r.Contains(sequence) {
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		block := geo.Block(sequence - 1)
		found, err := e.local.LoadLastMsg(withBlock(e.prefix, block), nil)
		if errors.Is(err, server.ErrStoreMsgNotFound) {
			continue // trimmed meanwhile
		}
		if err != nil {
			return fmt.Errorf("read block %d of %s: %w", block, e.Config.Name, err)
		}
		m := jsapi.StoredMsg(found)
		err = each(&entry.Entry{Offset: sequence, Time: m.Time.UnixNano(), Subject: []byte(SealSubject("", block)), Body: m.Data})
		if err != nil {
			return err
		}
	}
	return nil
}
