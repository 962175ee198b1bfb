package deadletters

import (
	"context"
	"fmt"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/logs"
)

// Needs returns the first open dead letter among some offsets of a log. A retry is needed by its group instead.
func (st *Store) Needs(ctx context.Context, log *logs.Log, due geo.Range) ([]logs.Need, error) {
	if !IsLog(&log.Config) {
		return nil, nil
	}
	held, err := log.Lookup(ctx)
	if err != nil {
		return nil, err
	}
	for e, err := range logs.Entries(ctx, held.Checked(), due) {
		if err != nil {
			return nil, err
		}
		name := string(entry.Value(e.Header, headerGroup))
		if name == "" {
			continue
		}
		release := fmt.Sprintf("see geomq group dead-letters ls %s, and retry them, or: geomq log purge %s --subject '%s%s.%[1]s.>'",
			name, log.ID.Log, geo.DeadLetterPrefix, Source(log.ID.Log))
		return []logs.Need{{By: api.WaitsForDeadLetters, Name: name, Done: logs.DoneThrough(e.Offset - 1), Release: release}}, nil
	}
	return nil, nil
}
