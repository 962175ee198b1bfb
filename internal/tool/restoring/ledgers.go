package restoring

import (
	"context"
	"fmt"
	"iter"

	"geomq/broker"
	"geomq/broker/log/logstore"
	"geomq/configs"
	"geomq/internal/node/service/ledger"
	"geomq/internal/node/service/logs"
	"geomq/internal/tool/backup"
)

// mergeLedgers adds the ledgers of the backup's slaves to the restored one. The new region may have other nodes, or no slaves.
func (c Config) mergeLedgers(ctx context.Context, b *broker.Broker, cfg *configs.Config, p *backup.Progress) (found []Difference, err error) {
	for i := range c.Index.Streams {
		s := &c.Index.Streams[i]
		if s.Slave == "" {
			continue
		}
		p.Stream = s.String()
		into, err := logs.OpenLedger(ctx, b, logs.Configured{Config: cfg}.RecordCopies())
		if err != nil {
			return nil, err
		}
		corrupt, err := into.Merge(ctx, c.ledgerValues(ctx, s))
		if err != nil {
			return nil, fmt.Errorf("restore %s: %w", s, err)
		}
		if corrupt > 0 {
			found = append(found, Difference{s.String(), fmt.Sprintf("%d of its records were corrupt when it was backed up", corrupt), true})
		}
		p.Messages += s.Messages
	}
	return found, nil
}

// ledgerValues returns the contents of a ledger in the backup.
func (c Config) ledgerValues(ctx context.Context, s *backup.Stream) iter.Seq2[ledger.Stored, error] {
	return func(yield func(ledger.Stored, error) bool) {
		for m, err := range backup.Messages(ctx, c.Store, s) {
			var r logstore.Record
			if err == nil {
				r, err = logstore.RecordFrom(uint64(m.Offset), string(m.Subject), m.Body, m.When())
			}
			if !yield(ledger.Stored{Seq: r.Seq, Key: r.Key, Data: r.Data}, err) {
				return
			}
		}
	}
}
