package isolation

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/datafolder"
	"geomq/broker/jsapi"
	"geomq/broker/metadata"
	"geomq/broker/streams"
	"geomq/geo"
	"geomq/geo/sleep"
)

// A majority of brokers has what was acknowledged of a log of several copies. Where two
// of three lose power at once, that may have been these two: the third doesn't know what
// it lacks, and would go on with the first one that is back, at offsets that were given.
//
// So a broker whose machine lost power first starts without a voice in the logs' Raft
// groups. Logs that have a leader then have a majority that remembers. Others it puts
// behind their fence, with a word to whoever leads them next, see Doubt; both are in the
// streams' configurations, about which the brokers agree in a group of their own. Then
// its server starts again and takes part.
//
// The same is done to a log of one queue that this broker alone keeps. It has no second
// entrance, and clients of the others could write to it before it is opened.

// doubtPause parts the two looks for leaders: one may fall into an election.
const doubtPause = 2 * time.Second

// GroupSubjects are those of the Raft groups in which the server of a data folder had a copy of a
// stream.
func GroupSubjects(data string) ([]string, error) {
	groups, err := os.ReadDir(filepath.Join(data, "jetstream", datafolder.SystemAccount, "_js_"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("look for copies of logs: %w", err)
	}
	var subjects []string
	for _, group := range groups {
		if strings.HasPrefix(group.Name(), "S-R") {
			for _, kind := range []string{"V", "AE", "P", "RP"} {
				subjects = append(subjects, "$NRG."+kind+"."+group.Name())
			}
		}
	}
	return subjects, nil
}

// doubtOwn closes the logs whose newest entries this server may have lost, unless others
// have them.
func (i *Isolation) doubtOwn(ctx context.Context) error {
	streams, err := i.leaderlessTwice(ctx)
	if err != nil {
		return err
	}
	own, err := i.ownLogs()
	for _, c := range own {
		if i.cfg.Strange && c.Replicas <= 1 && c.Metadata[metadata.SpreadKey] == "" {
			streams = append(streams, c.Name)
		}
	}
	for _, stream := range streams {
		if err == nil {
			err = i.doubt(ctx, stream)
		}
	}
	return err
}

// leaderlessTwice are the logs of several copies that nobody leads without this server,
// elections apart.
func (i *Isolation) leaderlessTwice(ctx context.Context) ([]string, error) {
	if i.cfg.Noted == nil {
		return nil, nil
	}
	began := time.Now()
	before, err := i.leaderless(ctx)
	if err != nil || len(before) == 0 {
		return nil, err
	}
	if !sleep.For(ctx, doubtPause-time.Since(began)) {
		return nil, context.Cause(ctx)
	}
	still, err := i.leaderless(ctx)
	return slices.DeleteFunc(still, func(stream string) bool { return !slices.Contains(before, stream) }), err
}

// leaderless names the origins with a copy here that nobody leads.
func (i *Isolation) leaderless(ctx context.Context) (streams []string, err error) {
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
			streams = append(streams, c.Name)
		}
	}
	return streams, err
}

// ownLogs are the configurations of those of ownStreams that producers write.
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

// doubt closes a log and leaves word why, one after the other: a server that starts again
// may read the last change of all a moment later than the rest. Where the stream has no leader,
// nobody answers, and the cluster agrees all the same.
func (i *Isolation) doubt(ctx context.Context, stream string) error {
	id, err := geo.ParseCommitLog(stream)
	if err != nil {
		return err
	}
	err = jsapi.Retry(ctx, func() error {
		own, err := i.ownLogs()
		if err != nil {
			return err
		}
		at := slices.IndexFunc(own, func(c *server.StreamConfig) bool { return c.Name == stream })
		if at < 0 || own[at].Metadata[metadata.DoubtKey] != "" {
			return nil
		}
		next := streams.Fence(*own[at], id, i.cfg.Secret)
		if streams.IsFenced(own[at]) {
			if next, err = i.withDoubt(next, id); err != nil {
				return err
			}
		}
		asking, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := i.api.UpdateStream(asking, next); err != nil && !jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
			return err
		} // who keeps the cluster's list may have lost power, too, and not have read all of it yet
		return jsapi.ErrNotYet
	})
	if err != nil {
		return fmt.Errorf("close %s, whose newest entries may be lost: %w", id, err)
	}
	return nil
}

func (i *Isolation) withDoubt(c server.StreamConfig, id geo.CommitLog) (server.StreamConfig, error) {
	c = metadata.With(c, metadata.DoubtKey, i.cfg.Name)
	if i.cfg.Noted == nil {
		return c, nil
	}
	seen, ceiling := i.cfg.Noted(id)
	return metadata.WithPromise(c, seen, ceiling)
}
