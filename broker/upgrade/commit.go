package upgrade

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/internal/sys"
)

// A region knows its brokers only by name. If a broker's volume is not mounted, it takes part with an empty directory, and the region
// commits without its streams. When the volume comes back, the commit must not remove them.

// asideDir has the old files that the conversion keeps, as TIME/streams/STREAM and TIME/raft/GROUP. Only an operator removes it.
const asideDir = "unconverted"

// receipt says which files of a data directory are redundant if a round commits.
type receipt struct {
	// Round is the round's ID.
	Round string
	// Streams has the names of the copies that the round's plan has used.
	Streams []string
	// Settled is set if the Raft logs have no acknowledged entries that the streams lack.
	Settled bool
}

func (c *conversion) writeReceipt(r *round, p *plan) error {
	own := receipt{Round: r.id, Settled: !p.mayBeTruncated}
	isOwn := func(s *streamCopy) bool { return s.Broker == c.cfg.Broker }
	for _, name := range p.names() {
		if slices.ContainsFunc(p.copies[name], isOwn) {
			own.Streams = append(own.Streams, name)
		}
	}
	text, _ := json.Marshal(own) // it is plain data
	return sys.ReplaceFileDurably(marker(c.cfg.Data, convertingFile), text)
}

// readReceipt returns the zero value unless the directory has taken part in a round.
func readReceipt(data string, r *round) (receipt, error) {
	var own receipt
	err := sys.LoadJSON(marker(data, convertingFile), &own)
	if err != nil && !errors.Is(err, sys.ErrCorrupt) { // it is empty at first
		return receipt{}, err
	}
	if err != nil || own.Round != r.id {
		return receipt{}, nil
	}
	return own, nil
}

// commit takes steps 3 and 4 of a data directory, once the region has committed a round.
func (c *Config) commit(r *round) error {
	own, err := readReceipt(c.Data, r)
	if err != nil {
		return err
	}
	if own.Round == "" {
		if err := c.refuseEarlierReleases(); err != nil {
			return err
		}
	}
	aside := filepath.Join(c.Data, asideDir, time.Now().UTC().Format("20060102T150405Z"))
	if err := c.keepStreams(own, filepath.Join(aside, "streams")); err != nil {
		return fmt.Errorf("set aside the streams that were not converted: %w", err)
	}
	if !own.Settled {
		if err := c.keepRaftLogs(filepath.Join(aside, "raft")); err != nil {
			return fmt.Errorf("set aside the Raft logs that were not applied: %w", err)
		}
	}
	if err := os.Rename(marker(c.Data, convertingFile), marker(c.Data, convertedFile)); err != nil {
		return err
	}
	return sys.Fsync(logstore.Dir(c.Data))
}

// keepStreams moves the old streams that are not on a receipt to a directory.
func (c *Config) keepStreams(own receipt, dir string) error {
	streams, err := oldStreams(c.Data)
	streams = slices.DeleteFunc(streams, func(s datadir.Store) bool { return slices.Contains(own.Streams, s.Name()) })
	if err != nil || len(streams) == 0 {
		return err
	}
	var names []string
	for _, s := range streams {
		names = append(names, s.Name())
		id, notLog := geo.ParseLogOrView(s.Name())
		if notLog != nil {
			continue
		}
		if err := c.reportTailLost(id); err != nil { // the node must not trust its own record of the log
			return err
		}
	}
	c.Log.Error("the region has converted its data without these copies of the earlier release's streams, for example because this volume was not mounted; "+
		"they are set aside, and may have the only copy of entries that no other broker or region has; keep the directory until you have checked those logs",
		"directory", dir, "streams", names)
	return c.moveAll(streams, dir)
}

// keepRaftLogs moves the Raft groups of the old streams and their consumers to a directory.
func (c *Config) keepRaftLogs(dir string) error {
	groups := slices.DeleteFunc(datadir.Groups(c.Data), func(group datadir.Store) bool {
		owner := group.Configuration().Metadata
		return owner["account"] != datadir.AppAccount || !isOld(owner["stream"])
	})
	if len(groups) == 0 {
		return nil
	}
	c.Log.Warn("the Raft logs of the earlier release were not applied, and are set aside; they may have its last acknowledged entries, "+
		"so keep the directory until you have checked the ends of the logs", "directory", dir)
	return c.moveAll(groups, dir)
}

// moveAll durably moves some stores, which have the same parent, to a directory below asideDir.
func (c *Config) moveAll(stores []datadir.Store, to string) error {
	for _, dir := range []string{filepath.Join(c.Data, asideDir), filepath.Dir(to), to} {
		if err := sys.MkdirDurably(dir); err != nil {
			return err
		}
	}
	for _, s := range stores {
		if err := os.Rename(string(s), filepath.Join(to, s.Name())); err != nil {
			return err
		}
	}
	return errors.Join(sys.Fsync(to), sys.Fsync(filepath.Dir(string(stores[0]))))
}
