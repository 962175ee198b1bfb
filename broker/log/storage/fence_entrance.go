package storage

import (
	"context"
	"fmt"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/geo"
)

// openEntrance returns the entrance of a queue whose subjects are not hidden from the cluster.
func (f *Fencer) openEntrance(s geo.Spread) streams.Entrance {
	if s.Several() && f.cfg.Hidden(streams.Subjects(f.cfg.ID, []geo.Topic{">"}, s, streams.Entrances[0], f.cfg.Secret)[0]) {
		return streams.Entrances[1]
	}
	return streams.Entrances[0]
}

// Show announces a queue that has moved to this broker to the cluster. Its subjects may still be hidden from an earlier
// placement here.
func (f *Fencer) Show(ctx context.Context) error {
	err := f.cfg.Change(ctx, func(info *server.StreamInfo) (server.StreamConfig, error) {
		next := info.Config
		if len(next.Subjects) > 0 && f.cfg.Hidden(next.Subjects[0]) {
			other := streams.Entrances[0]
			if streams.EntranceOf(next.Subjects[0]) == other {
				other = streams.Entrances[1]
			}
			next.Subjects = streams.ByEntrance(next.Subjects, other)
		}
		return next, nil
	})
	if err != nil {
		return fmt.Errorf("show %s: %w", f.cfg.ID, err)
	}
	return nil
}
