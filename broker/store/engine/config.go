package engine

import (
	"cmp"
	"fmt"
	"log/slog"

	"geomq/broker/server/wire"
	"geomq/broker/store/publish"
	"geomq/broker/store/shard"
	"geomq/broker/store/vfs"
	"geomq/geo"
)

// Config configures an Engine. Broker, FS, System, App and Producers are required.
type Config struct {
	// Broker is the name of this broker.
	Broker string
	// Region lists the brokers of the cluster, and is empty for a standalone broker. See Engine.SetRegion.
	Region []string
	// Removed, if set, reports whether a broker that Region omits was removed. Otherwise it has joined since, and its parts are not lost.
	Removed func(broker string) bool
	// FS is the engine's own directory. The caller must hold a lock on it, because a second Engine would destroy entries.
	FS vfs.FS
	// Copied is set if FS may be an older copy of itself. Set it at each start until Engine.Shards has reported no error.
	Copied bool

	// System returns the settings for connecting to the embedded server's system account, preferably within the process.
	System func() wire.Config
	// HasInterest, if set, reports whether a subject of that account has a subscriber. Calls to a broker that is down then fail at once.
	HasInterest func(subject string) bool
	// Stalled, if set, reports whether writes to FS block. The broker then gives up its replicated shards' leaderships.
	Stalled func() bool
	// App gives access to the logs' account.
	App       publish.Broker
	Producers Producers
	Publish   publish.Config
	// Offline is set for an Engine that receives no publishes. It does not use App, and hands over no leadership.
	Offline bool

	// Failed, if set, is called when a shard has failed, before it is opened again. It must not block.
	Failed func(error)
	// Repaired is that of shard.Options.
	Repaired func(geo.CommitLog, geo.Ranges)

	// CacheBytes limits the cache that all parts share. The default is 64 MiB.
	CacheBytes int64
	// CheckpointBytes is that of shard.Options. The default is 32 MiB. The ballast has four times as much for each shard.
	CheckpointBytes int64
	// MinFree is the free disk space, apart from the ballast, below which producers are refused. The default is 256 MiB.
	MinFree int64
	Log     *slog.Logger
}

// Producers is the broker's policy for publishes.
type Producers interface {
	// Part returns how a part receives publishes. It has no topics if the part receives none. It is called again whenever the
	// part's metadata has changed.
	Part(info shard.Info) publish.Part
	// Changed returns a channel that is closed when a result of Part may have changed.
	Changed() <-chan struct{}
	// Block makes this broker answer its clients' publishes to some topics with "no responders", until unblock is called.
	Block(topics geo.Topics) (unblock func(), err error)
}

func (c Config) validate() error {
	hasApp := c.App.Wire != nil && c.App.Token != nil && c.App.SendQueue != nil
	if c.Broker == "" || c.FS == nil || c.System == nil || !hasApp || c.Producers == nil {
		return fmt.Errorf("%w: a required field of the engine's configuration is missing", ErrInvalid)
	}
	return nil
}

func (c Config) withDefaults() Config {
	c.Publish.Clustered = len(c.Region) > 0
	c.CacheBytes = cmp.Or(c.CacheBytes, 64<<20)
	c.CheckpointBytes = cmp.Or(c.CheckpointBytes, 32<<20)
	c.MinFree = cmp.Or(c.MinFree, 256<<20)
	c.Log = cmp.Or(c.Log, slog.New(slog.DiscardHandler))
	return c
}
