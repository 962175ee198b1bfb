package restoring

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"geomq/broker"
	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/users"
	"geomq/internal/node/operations/export"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/node/service/topology"
	"geomq/internal/sys"
	"geomq/internal/tool/backup"
	"geomq/internal/tool/backup/store"
)

var (
	// ErrNotEmpty means that a node has already run in the target directory.
	ErrNotEmpty = errors.New("a node has already run in this directory")
	// ErrSameDeployment means that the node has the gossip key of the original deployment, but Config.Rejoin is not set.
	ErrSameDeployment = errors.New("it has the gossip key of the deployment that was backed up")
	// ErrConfig means that the backup does not match the configuration.
	ErrConfig = errors.New("the backup does not match the configuration")
	// ErrDiffers means that a restored log is not equal to the backup.
	ErrDiffers = errors.New("the result differs from the backup")
)

// stagingDir is the subdirectory of the data directory that holds an incomplete restore.
const stagingDir = "restoring"

// jetStreamDir is the subdirectory of the data directory that belongs to JetStream.
const jetStreamDir = "jetstream"

// Config configures a restore.
type Config struct {
	Store store.Store
	Index *backup.Index
	// Rejoin allows the node to join the deployment that was backed up.
	Rejoin bool
	// OnProgress, if set, receives progress reports.
	OnProgress func(backup.Progress)
	Log        *slog.Logger
	// Skip is the minimum number of offsets that each log skips after its end in the backup.
	Skip uint64

	// separate means that the result is a new deployment, whose offsets need not differ from those of the original.
	separate bool
}

// Into restores a backup into the data directories of the given nodes, which must not be running. All nodes of a region
// must be restored in one call: the brokers of a cluster must agree on stream placement, and in a master/slave region
// any node may be elected.
//
// It returns how the result differs from the backup. The directories are usable whenever the error is nil.
func Into(ctx context.Context, r Config, nodes ...*configs.Config) (found []Difference, err error) {
	if err := validate(r, nodes); err != nil {
		return nil, err
	}
	for _, cfg := range nodes {
		lock, err := lockEmpty(cfg.Data)
		if err != nil {
			return nil, err
		}
		defer lock.Close()
		defer os.RemoveAll(stagingPath(cfg))
	}
	clusters := slices.Collect(slices.Chunk(nodes, max(nodes[0].Broker.Brokers, 1))) // in a master/slave region, each node is its own cluster
	total, _ := r.Index.Totals()
	p := backup.Progress{Total: total * uint64(len(clusters))}
	for i, cluster := range clusters {
		differences, err := r.fill(ctx, cluster, i == 0, &p)
		if err != nil {
			return nil, err
		}
		found = append(found, slices.DeleteFunc(differences, func(d Difference) bool { return slices.Contains(found, d) })...)
	}
	for _, cfg := range nodes {
		if err := checkpoint.RecordBackup(cfg.Data, r.Index.Began, r.ceilings(cfg)); err != nil {
			return nil, err
		}
		if err := topology.Save(cfg); err != nil {
			return nil, err
		}
		if err := r.commit(cfg.Data, stagingPath(cfg)); err != nil {
			return nil, err
		}
	}
	return found, nil
}

// ceilings returns, for each log in which the region assigns offsets, the offset beyond which it must continue. A log
// adds geo.GrowthBound when it opens, since other regions may know more recent ends by then.
func (c Config) ceilings(cfg *configs.Config) map[geo.CommitLog]geo.Offset {
	if c.separate {
		return nil
	}
	all, skip := map[geo.CommitLog]geo.Offset{}, geo.Offset(c.Skip)
	for _, l := range slices.Concat(cfg.Logs, cfg.DelayedLogs()) { // they may be newer than the backup
		for _, id := range l.CommitLogs(cfg.Region) {
			if slices.Contains(l.Regions, cfg.Region) {
				all[id] = skip
			}
		}
	}
	for _, s := range c.Index.Streams {
		if id, is := s.Log(); is && id.Origin == cfg.Region {
			all[id] = s.Last + skip
		} else if view, is := s.View(); is {
			all[view] = s.Last + max(skip, geo.GrowthBound(time.Since(c.Index.Began)))
		}
	}
	return all
}

// stagingPath returns the directory that holds a node's files until the restore is complete.
func stagingPath(cfg *configs.Config) string { return filepath.Join(cfg.Data, stagingDir) }

func validate(r Config, nodes []*configs.Config) error {
	of, names := &r.Index.Region, map[string]bool{}
	for _, cfg := range nodes {
		all := max(cfg.Broker.Brokers, len(cfg.Broker.Nodes), 1)
		secret, err := cfg.Gossip.Key.Derived()
		switch {
		case err != nil:
			return err
		case of.Region != cfg.Region:
			return fmt.Errorf("%w: the backup is of region %s, but node %s belongs to %s", ErrConfig, of.Region, cfg.Node, cfg.Region)
		case all != len(nodes):
			return fmt.Errorf("%w: %s has %d nodes (broker.brokers, broker.nodes), which must be restored together: pass the configurations of all of them, and then copy each data directory to its machine", ErrConfig, cfg.Region, all)
		case names[cfg.Node] || names[cfg.Data]:
			return fmt.Errorf("%w: two nodes have the name %s, or share the directory %s", ErrConfig, cfg.Node, cfg.Data)
		case cfg.Gossip.Key != nodes[0].Gossip.Key:
			return fmt.Errorf("%w: the nodes have different gossip keys", ErrConfig)
		case export.Deployment(secret) == of.Deployment && !r.Rejoin:
			return ErrSameDeployment
		}
		names[cfg.Node], names[cfg.Data] = true, true
	}
	return nil
}

// lockEmpty creates and locks a data directory. It fails if a node has run there.
func lockEmpty(data string) (io.Closer, error) {
	if err := os.MkdirAll(data, 0o700); err != nil {
		return nil, err
	}
	lock, err := datadir.Lock(data)
	if err != nil {
		return nil, err
	}
	if err := checkEmpty(data); err != nil {
		lock.Close()
		return nil, err
	}
	return lock, nil
}

// checkEmpty fails if a node has run in a data directory. Otherwise it removes the files of an interrupted restore.
func checkEmpty(data string) error {
	staging := filepath.Join(data, stagingDir)
	signs := []string{filepath.Join(data, jetStreamDir), filepath.Join(data, "running")}
	if _, err := os.Lstat(filepath.Join(staging, jetStreamDir)); err != nil { // otherwise commit may have moved it there
		signs = append(signs, logstore.Dir(data))
	}
	for _, sign := range signs {
		if _, err := os.Lstat(sign); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s: %w: restore into an empty directory", data, errors.Join(ErrNotEmpty, err))
		}
	}
	if err := os.RemoveAll(logstore.Dir(data)); err != nil {
		return err
	}
	return os.RemoveAll(staging)
}

// fill restores all streams into private brokers for the nodes of one cluster.
func (c Config) fill(ctx context.Context, nodes []*configs.Config, withLedger bool, p *backup.Progress) (found []Difference, err error) {
	streams, err := c.streams(nodes[0], withLedger)
	if err != nil {
		return nil, err
	}
	brokers, err := c.open(ctx, nodes)
	defer func() {
		for _, b := range brokers {
			err = errors.Join(err, b.Close())
		}
	}()
	if err != nil {
		return nil, err
	}
	found, err = c.restoreAll(ctx, brokers, streams, p)
	if err == nil {
		err = c.applyPatches(ctx, brokers[0], p)
	}
	if err != nil || !withLedger {
		return found, err
	}
	unmerged, err := c.mergeLedgers(ctx, brokers[0], nodes[0], p)
	return append(found, unmerged...), err
}

// open starts a private broker for each node.
func (c Config) open(ctx context.Context, nodes []*configs.Config) ([]*broker.Broker, error) {
	secret, err := nodes[0].Gossip.Key.Derived()
	if err != nil {
		return nil, err
	}
	var listed *users.Directory
	if file := nodes[0].UsersFile; file != "" {
		if listed, err = configs.LoadUsers(file); err != nil {
			return nil, err
		}
	}
	routes := make([]string, len(nodes))
	for i := range routes {
		port, err := sys.ReserveAnyPort()
		if err != nil {
			return nil, err
		}
		defer sys.ReleasePort(port)
		routes[i] = fmt.Sprintf("127.0.0.1:%d", port)
	}
	brokers, failed := make([]*broker.Broker, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for i, cfg := range nodes {
		all.Go(func() {
			brokers[i], failed[i] = broker.Open(ctx, broker.Config{
				Name: cfg.Node, Cluster: string(cfg.Region), Data: stagingPath(cfg), Listen: "127.0.0.1:0",
				Brokers: len(nodes), ClusterListen: routes[i], Routes: routes,
				MaxPayload: int64(configs.LargestPayload), // the limit may have been lowered since a message was stored
				MaxStore:   int64(cfg.Broker.MaxStore), Secret: secret, Users: listed, Log: c.Log,
				Compressed: func(id geo.CommitLog) bool {
					return !slices.ContainsFunc(cfg.Logs, func(l configs.Log) bool { return l.Name == id.Log && l.Uncompressed })
				},
			})
		})
	}
	all.Wait()
	return slices.DeleteFunc(brokers, func(b *broker.Broker) bool { return b == nil }), errors.Join(failed...)
}

// commit moves the staged files into the data directory. The logs go first, so that the last step completes the restore.
func (c Config) commit(data, stagingPath string) error {
	if err := checkpoint.FsyncTree(stagingPath); err != nil {
		return err
	}
	for _, name := range export.StateFiles {
		text, is := c.Index.Region.Files[name]
		if !is {
			continue
		}
		if err := sys.ReplaceFileDurably(filepath.Join(data, name), text); err != nil {
			return err
		}
	}
	if err := os.Rename(logstore.Dir(stagingPath), logstore.Dir(data)); err != nil {
		return err
	}
	if err := sys.Fsync(data); err != nil {
		return err
	}
	if err := os.Rename(filepath.Join(stagingPath, jetStreamDir), filepath.Join(data, jetStreamDir)); err != nil {
		return err
	}
	return sys.Fsync(data)
}
