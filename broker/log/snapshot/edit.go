package snapshot

import (
	"encoding/json"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/logdef"
	"geomq/broker/log/logstore"
	"geomq/geo"
	"geomq/geo/saved"
)

// EmptyJournal returns a saved journal without records.
func EmptyJournal(stream string) saved.Stream {
	config, _ := json.Marshal(logstore.AuxiliaryConfig(stream)) // it is plain data
	return saved.Stream{Name: stream, Role: saved.Journal, Config: config, First: 1}
}

// EditView changes the configuration of a saved view from which entries are removed. It adds gaps to the holes that are accepted,
// and replaces the stored merge position with the result of position.
func EditView(s *saved.Stream, gaps geo.Ranges, position func(stored string) (string, error)) error {
	var cfg server.StreamConfig
	if err := json.Unmarshal(s.Config, &cfg); err != nil {
		return fmt.Errorf("the configuration of %s: %w", s.Name, err)
	}
	accepted, err := logdef.ParseRanges(cfg.Metadata[logdef.GapsKey])
	if err != nil {
		return err
	}
	merged, err := position(cfg.Metadata[logdef.MergedKey])
	if err != nil {
		return err
	}
	cfg = logdef.WithMetadata(cfg, logdef.GapsKey, logdef.FormatRanges(geo.Union(accepted, gaps)))
	cfg = logdef.WithMetadata(cfg, logdef.MergedKey, merged)
	s.Config, err = json.Marshal(cfg)
	return err
}
