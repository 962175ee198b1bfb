package recovery

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"geomq/broker/log/blocks"
	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/internal/sys"
	"geomq/mirror"
)

// unloadedPollInterval is how often to check whether an operator has removed a stream that JetStream cannot load.
const unloadedPollInterval = 2 * time.Second

// Unloaded holds the streams on disk that JetStream cannot load, by name. It is not modified after the start; a stream
// that is removed from the disk is ignored.
type Unloaded map[string]datadir.Unloaded

// RepairStreams repairs unloadable streams before the broker starts. If unclean is set, the indexes may differ from the
// files, and are replaced. killedIn then identifies the page cache if the previous process was only killed. In a cluster, stream
// configurations come from the other brokers.
func RepairStreams(data, unclean, killedIn string, clustered bool, log *slog.Logger) (Unloaded, error) {
	if unclean != "" {
		dropped, err := blocks.RecoverIndexes(data, killedIn, log)
		if err != nil && !errors.Is(err, datadir.ErrDataInUse) {
			return nil, err
		}
		if dropped {
			log.Info("scanning the files of the logs before using them, as far as no checkpoint covers them", "reason", unclean)
		}
	}
	if clustered {
		return nil, advise(datadir.Check(data), data)
	}
	repaired, torn, err := datadir.Repair(data)
	for _, stream := range repaired {
		log.Warn("the checksum of a stream's configuration was corrupt, probably after a power cut, and has been rewritten", "stream", stream)
	}
	if errors.Is(err, datadir.ErrDataInUse) {
		err = nil // opening the broker reports this more clearly
	}
	left := Unloaded{}
	for _, u := range torn {
		left[u.Stream] = u
		log.Error("JetStream can't load a stream", "stream", u.Stream, "file", u.File, "reason", u.Reason)
	}
	return left, err
}

// advise adds advice to an error about an inaccessible file. A clustered broker that started without the file would
// answer for a stream that it does not have.
func advise(err error, data string) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w; make the node's user the owner of everything in %s (chown -R), and start it again", err, data)
}

// problem returns an error with advice if the log's stream cannot be loaded, and otherwise nil.
func (u Unloaded) problem(id geo.CommitLog, region geo.Region) error {
	torn, ok := u[id.Stream()]
	if !ok || !torn.Present() {
		return nil
	}
	if torn.Barred != nil {
		return fmt.Errorf("%s is on the disk of %s, but the node can't use it: %w", id, region, advise(torn.Barred, torn.Folder))
	}
	return fmt.Errorf("%s is on the disk of %s, but JetStream can't load it: %s can't be read (%s); stop the node, restore that file from a backup together with meta.sum, or move %s away to have the log fetched from the other regions, and start the node",
		id, region, torn.File, torn.Reason, torn.Folder)
}

// awaitLoadable blocks while the log's stream is on disk but cannot be loaded, because it must not be replaced. It
// returns false if ctx is cancelled.
func (origin *Origin) awaitLoadable(ctx context.Context) bool {
	sys.Poll(ctx, unloadedPollInterval, func() bool {
		problem := origin.manager.Unloaded.problem(origin.ID, origin.Region)
		if problem != nil {
			origin.fail(problem)
		}
		return problem == nil
	})
	return ctx.Err() == nil
}

// Creatable refuses to create a replica in place of one that cannot be loaded. A repair operation removes the old one
// first.
func (m *Manager) Creatable(id geo.CommitLog) error {
	if problem := m.Unloaded.problem(id, m.Config.Region); problem != nil {
		return fmt.Errorf("%w: %w", mirror.ErrStream, problem)
	}
	return nil
}
