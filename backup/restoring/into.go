package restoring

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"geomq/backup"
	"geomq/backup/store"
	"geomq/broker"
	"geomq/broker/metadata"
	"geomq/configs"
	"geomq/geo/files"
	"geomq/geo/ports"
	"geomq/geo/saved"
	"geomq/geo/users"
	"geomq/node/backups"
	"geomq/node/marks"
	"geomq/node/taking"
)

var (
	// ErrNotEmpty goes to who restores into a folder in which a node has run. Name another one, or move it away.
	ErrNotEmpty = errors.New("a node has run there already")
	// ErrSame goes to who restores with the gossip key of the deployment that was backed up, and has not said that
	// the node is to belong to it.
	ErrSame = errors.New("it has the gossip key of the deployment that was backed up")
	// ErrConfig says that the backup doesn't fit the configuration.
	ErrConfig = errors.New("the backup doesn't fit the configuration")
)

// unfinished is the folder, in the node's, of what is not whole yet.
const unfinished = "restoring"

// Config says what is restored.
type Config struct {
	Store store.Store
	Index *backup.Index
	// Rejoin allows that the node belongs to the deployment that was backed up.
	Rejoin bool
	// Tell, if set, hears how far it is.
	Tell func(backup.Progress)
	Log  *slog.Logger
}

// Into fills the data folder of the node that cfg describes. A region of several nodes is restored at once, into the
// folders of all of them: brokers of one cluster agree on what each keeps, and of nodes that elect a master any may
// become it. No node may run there.
func Into(ctx context.Context, r Config, nodes ...*configs.Config) error {
	if err := fits(r, nodes); err != nil {
		return err
	}
	for _, cfg := range nodes {
		lock, err := vacant(cfg.Data)
		if err != nil {
			return err
		}
		defer lock.Close()
		defer os.RemoveAll(work(cfg))
	}
	clusters := slices.Collect(slices.Chunk(nodes, max(nodes[0].Broker.Brokers, 1))) // of nodes that elect each is one
	total, _ := r.Index.Totals()
	p := backup.Progress{Total: total * uint64(len(clusters))}
	for i, cluster := range clusters {
		if err := r.fill(ctx, cluster, i == 0, &p); err != nil {
			return err
		}
	}
	for _, cfg := range nodes {
		if err := r.show(cfg.Data, work(cfg)); err != nil {
			return err
		}
	}
	return nil
}

// work is where a node's files lie until all are whole.
func work(cfg *configs.Config) string { return filepath.Join(cfg.Data, unfinished) }

func fits(r Config, nodes []*configs.Config) error {
	of, names := &r.Index.Region, map[string]bool{}
	for _, cfg := range nodes {
		all := max(cfg.Broker.Brokers, len(cfg.Broker.Nodes), 1)
		secret, err := cfg.Gossip.Key.Derived()
		switch {
		case err != nil:
			return err
		case of.Region != cfg.Region:
			return fmt.Errorf("%w: it is one of region %s, and node %s is one of %s", ErrConfig, of.Region, cfg.Node, cfg.Region)
		case all != len(nodes):
			return fmt.Errorf("%w: %s has %d nodes (broker.brokers, broker.nodes), which are restored at once: give the configurations of all of them, and then bring each data folder to its machine", ErrConfig, cfg.Region, all)
		case names[cfg.Node] || names[cfg.Data]:
			return fmt.Errorf("%w: two of the nodes are called %s, or share the folder %s", ErrConfig, cfg.Node, cfg.Data)
		case cfg.Gossip.Key != nodes[0].Gossip.Key:
			return fmt.Errorf("%w: the nodes have different gossip keys", ErrConfig)
		case backups.Deployment(secret) == of.Deployment && !r.Rejoin:
			return ErrSame
		}
		names[cfg.Node], names[cfg.Data] = true, true
	}
	return nil
}

// vacant makes a data folder, and keeps it for this process, if no node has run there.
func vacant(data string) (io.Closer, error) {
	if err := os.MkdirAll(data, 0o700); err != nil {
		return nil, err
	}
	lock, err := broker.LockFolder(data)
	if err != nil {
		return nil, err
	}
	for _, sign := range []string{"jetstream", "running"} {
		if _, err := os.Lstat(filepath.Join(data, sign)); !errors.Is(err, fs.ErrNotExist) {
			lock.Close()
			return nil, fmt.Errorf("%s: %w: restore into an empty folder", data, errors.Join(ErrNotEmpty, err))
		}
	}
	if err := os.RemoveAll(filepath.Join(data, unfinished)); err != nil { // of one that was killed
		lock.Close()
		return nil, err
	}
	return lock, nil
}

// ledger is the stream of what was acknowledged once and is in no log any more.
const ledger = "GEOMQ-LEDGER"

// fill has brokers of its own write all streams. Nodes that elect have a ledger each: only the first gets that of the
// backup, so that nothing is published again from two.
func (r Config) fill(ctx context.Context, nodes []*configs.Config, first bool, p *backup.Progress) (err error) {
	brokers, err := r.open(ctx, nodes)
	defer func() {
		for _, b := range brokers {
			err = errors.Join(err, b.Close())
		}
	}()
	if err != nil {
		return err
	}
	for i := range r.Index.Streams {
		s := r.Index.Streams[i]
		if s.Name == ledger && !first {
			continue
		}
		p.Stream = s.String()
		if s.Stream, err = resting(s.Stream); err != nil {
			return err
		}
		if err := brokers[0].Archives().Restore(ctx, s.Stream, r.counted(backup.Messages(ctx, r.Store, &s), p)); err != nil {
			return err
		}
	}
	return nil
}

// open starts brokers that nobody else reaches, one for each node.
func (r Config) open(ctx context.Context, nodes []*configs.Config) ([]*broker.Broker, error) {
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
		port, err := ports.Any()
		if err != nil {
			return nil, err
		}
		defer ports.Release(port)
		routes[i] = fmt.Sprintf("127.0.0.1:%d", port)
	}
	brokers, failed := make([]*broker.Broker, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for i, cfg := range nodes {
		all.Go(func() {
			brokers[i], failed[i] = broker.Open(ctx, broker.Config{
				Name: cfg.Node, Cluster: string(cfg.Region), Data: work(cfg), Listen: "127.0.0.1:0",
				Brokers: len(nodes), ClusterListen: routes[i], Routes: routes,
				MaxPayload: int64(cfg.Broker.MaxPayload), MaxStore: int64(cfg.Broker.MaxStore), Secret: secret, Users: listed, Log: r.Log,
			})
		})
	}
	all.Wait()
	return slices.DeleteFunc(brokers, func(b *broker.Broker) bool { return b == nil }), errors.Join(failed...)
}

// resting is a stream of which a copy leaves other servers alone.
func resting(s saved.Stream) (saved.Stream, error) {
	log, is := s.Log()
	if !is {
		return s, nil
	}
	cfg := map[string]json.RawMessage{}
	about := map[string]string{}
	if err := json.Unmarshal(s.Config, &cfg); err != nil {
		return s, fmt.Errorf("the configuration of %s: %w", s.Name, err)
	}
	if err := json.Unmarshal(cfg["metadata"], &about); err != nil || about[metadata.TakingKey] == "" {
		return s, err
	}
	taken, why, err := taking.Resting(log.Log, about[metadata.TakenKey])
	if err != nil {
		return s, err
	}
	about[metadata.TakenKey], about[metadata.TakingKey] = taken, why
	cfg["metadata"], _ = json.Marshal(about) // texts: can't fail
	s.Config, err = json.Marshal(cfg)
	return s, err
}

// show makes what lies below work the node's, in one step.
func (r Config) show(data, work string) error {
	if err := marks.FsyncTree(work); err != nil {
		return err
	}
	for _, name := range backups.Remembered {
		text, is := r.Index.Region.Files[name]
		if !is {
			continue
		}
		if err := files.ReplaceSafely(filepath.Join(data, name), text); err != nil {
			return err
		}
	}
	if err := os.Rename(filepath.Join(work, "jetstream"), filepath.Join(data, "jetstream")); err != nil {
		return err
	}
	return files.Sync(data)
}
