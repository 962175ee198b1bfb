package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/log/streams"
	"geomq/broker/server/datadir"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/internal/sys"
)

// An acknowledged entry of a replicated log is stored on a majority of brokers. If two of three lose power together,
// they may have been that majority. The third cannot know what it is missing, and would form a quorum with the first
// one to return and reuse offsets.
//
// After a power failure, a broker therefore first starts without joining the logs' Raft groups. A log that has a leader
// anyway has an intact majority. The broker fences the other logs and marks them as possibly incomplete for their next
// leader (see Doubt). Both changes are to the stream's configuration, which the meta group replicates. The server then
// restarts and joins the groups.
//
// The same applies to a single-queue log that only this broker stores. It has no second entrance, so clients of other
// brokers could write to it before recovery.

// leaderCheckDelay separates the two checks for leaders, one of which may coincide with an election.
const leaderCheckDelay = 2 * time.Second

// streamGroupPrefix begins the name of a stream's Raft group.
const streamGroupPrefix = "S-R"

// GroupSubjects returns the subjects of the stream Raft groups in a data directory.
func GroupSubjects(data string) ([]string, error) {
	groups, err := os.ReadDir(filepath.Join(data, "jetstream", datadir.SystemAccount, "_js_"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("look for copies of logs: %w", err)
	}
	var subjects []string
	for _, group := range groups {
		if strings.HasPrefix(group.Name(), streamGroupPrefix) {
			for _, kind := range []string{"V", "AE", "P", "RP"} {
				subjects = append(subjects, "$NRG."+kind+"."+group.Name())
			}
		}
	}
	return subjects, nil
}

// Elected must be called when this broker becomes the leader of a stream. After a power failure, its copy may be ahead of
// its Raft log, and followers can only catch up with it through a new snapshot.
func (i *Isolation) Elected(s *server.Server, account, stream string) {
	if i.cfg.Checkpoint == nil {
		return
	}
	// A snapshot would make followers delete entries that are damaged here. Recovery needs them, and rebuilds the copies.
	if id, err := geo.ParseCommitLog(stream); err == nil && string(id.Origin) == s.ClusterName() {
		return
	}
	if _, done := i.snapshotted.Load(account + " " + stream); done {
		return
	}
	if s.JetStreamSnapshotStream(account, stream) == nil { // otherwise the server takes one within minutes
		i.snapshotted.Store(account+" "+stream, true)
	}
}

// markUnclean fences and marks the logs whose newest entries may have been lost with this server.
func (i *Isolation) markUnclean(ctx context.Context) error {
	names, err := i.leaderlessTwice(ctx)
	if err != nil {
		return err
	}
	own, err := i.ownLogs()
	for _, c := range own {
		if i.cfg.Incomplete && c.Replicas <= 1 && c.Metadata[streams.SpreadKey] == "" {
			names = append(names, c.Name)
		}
	}
	if err != nil {
		return err
	}
	return jsapi.Retry(ctx, func() error { return i.markLogs(ctx, names) })
}

// leaderlessTwice returns the replicated logs that have no leader in two consecutive checks.
func (i *Isolation) leaderlessTwice(ctx context.Context) ([]string, error) {
	if i.cfg.Checkpoint == nil {
		return nil, nil
	}
	began := time.Now()
	before, err := i.leaderless(ctx)
	if err != nil || len(before) == 0 {
		return nil, err
	}
	if !sys.Sleep(ctx, leaderCheckDelay-time.Since(began)) {
		return nil, context.Cause(ctx)
	}
	still, err := i.leaderless(ctx)
	return slices.DeleteFunc(still, func(stream string) bool { return !slices.Contains(before, stream) }), err
}

// leaderless returns the replicated origins with a local copy and no leader.
func (i *Isolation) leaderless(ctx context.Context) (names []string, err error) {
	led := map[string]bool{}
	if err := jsapi.Retry(ctx, func() error {
		return i.api.Streams(ctx, func(info *server.StreamInfo) {
			led[info.Config.Name] = info.Cluster != nil && info.Cluster.LeaderSince != nil
		})
	}); err != nil {
		return nil, err
	}
	own, err := i.ownLogs()
	for _, c := range own {
		if c.Replicas > 1 && !led[c.Name] {
			names = append(names, c.Name)
		}
	}
	return names, err
}

// ownLogs returns the configurations of the local origins that producers write.
func (i *Isolation) ownLogs() (logs []*server.StreamConfig, err error) {
	own, err := i.held.Streams()
	for _, stream := range own {
		id, err := geo.ParseCommitLog(stream.Name)
		if err == nil && !id.Control() && stream.Config.Metadata[jsapi.MetaRole] == string(streams.Origin) {
			logs = append(logs, stream.Config)
		}
	}
	return logs, err
}

// maxConcurrentMarks limits the updates in flight. A leaderless stream does not respond, so each of them takes markTimeout.
const (
	maxConcurrentMarks = 64
	markTimeout        = time.Second
)

// markLogs takes the next step for some of the named logs. It returns a temporary error until all are marked.
func (i *Isolation) markLogs(ctx context.Context, names []string) error {
	own, err := i.ownLogs()
	if err != nil {
		return err
	}
	pending := slices.DeleteFunc(own, func(c *server.StreamConfig) bool {
		return !slices.Contains(names, c.Name) || c.Metadata[streams.DoubtKey] != ""
	})
	errs := make([]error, min(len(pending), maxConcurrentMarks))
	var marking sync.WaitGroup
	for n := range errs {
		marking.Go(func() {
			err := cmp.Or(i.markLog(ctx, pending[n]), jsapi.ErrNotYet)
			errs[n] = fmt.Errorf("fence %s, whose newest entries may be lost: %w", pending[n].Name, err)
		})
	}
	marking.Wait()
	for _, err := range errs {
		if !jsapi.Temporary(err) {
			return err
		}
	}
	return cmp.Or(errs...)
}

// markLog fences a log, or marks one that is fenced. It takes two updates, because a restarting server may apply the very
// last update later than the others. The cluster commits an update even if the stream has no leader.
func (i *Isolation) markLog(ctx context.Context, have *server.StreamConfig) error {
	id, err := geo.ParseCommitLog(have.Name)
	if err != nil {
		return err
	}
	next := streams.Fence(*have, id, i.cfg.Secret)
	if streams.IsFenced(have) {
		if next, err = i.withUncleanMark(next, id); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, markTimeout)
	defer cancel()
	err = i.api.Call(ctx, "STREAM.UPDATE."+next.Name, next, nil)
	if jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return nil // the meta leader may also have lost power and still be replaying its log
	}
	return err
}

func (i *Isolation) withUncleanMark(c server.StreamConfig, id geo.CommitLog) (server.StreamConfig, error) {
	c = streams.WithMetadata(c, streams.DoubtKey, i.cfg.Name)
	if i.cfg.Checkpoint == nil {
		return c, nil
	}
	seen, ceiling := i.cfg.Checkpoint(id)
	return streams.WithPromise(c, seen, ceiling)
}
