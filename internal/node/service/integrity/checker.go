package integrity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"geomq/broker/log/logstore"
	"geomq/broker/server/datadir"
	"geomq/internal/node/service/checkpoint"
	"geomq/internal/sys"
)

// Config configures a Checker.
type Config struct {
	// Data is the data directory.
	Data string
	// Clustered indicates that the broker belongs to a cluster.
	Clustered bool
	// Writable reports whether the broker's storage accepts writes. Only Run calls it.
	Writable func() bool
	Marker   *checkpoint.Marker
	Log      *slog.Logger
}

// Checker checks the files of one data directory. Call Repair, Run and Close in this order, and not concurrently.
type Checker struct {
	cfg    Config
	spares *spares

	// Repair sets these fields.
	findings []string
	repaired map[datadir.Store]datadir.Damage
}

// New returns a Checker.
func New(cfg Config) *Checker {
	return &Checker{cfg: cfg, spares: newSpares(cfg.Data), repaired: map[datadir.Store]datadir.Damage{}}
}

// Repair repairs all damage that it finds, and logs and returns a description of each. No broker may be running. After
// an error, none may be started.
func (c *Checker) Repair() (findings []string, err error) {
	err = c.repairFiles()
	if err == nil {
		err = c.dropIndexes()
	}
	if err == nil {
		err = c.checkAccess()
	}
	if err != nil {
		return nil, err
	}
	return c.findings, nil
}

func (c *Checker) repairFiles() error {
	lock, err := datadir.Lock(c.cfg.Data)
	if err != nil {
		return err
	}
	defer lock.Close()
	restored, err := c.spares.restore(c.fileSets())
	for _, path := range restored {
		c.report(path + " was corrupt or missing, and has been restored from its spare copy")
	}
	if err == nil {
		err = c.repairStores()
	}
	if err != nil {
		return fmt.Errorf("repair the data directory %s: %w", c.cfg.Data, err)
	}
	return nil
}

// dropIndexes makes JetStream read its streams' files unless it was shut down cleanly. After a kill, too, an index may predate a purge.
func (c *Checker) dropIndexes() error {
	if previous := c.cfg.Marker.Previous(); previous.Clean && !previous.Restored {
		return nil
	}
	_, err := datadir.DropIndexes(c.cfg.Data, func(stream string) (bool, error) { return logstore.IsOwn(stream), nil })
	return err
}

// checkAccess reports a file of JetStream that cannot be opened. A clustered broker must not start without it, because it would answer
// for a stream that it does not have.
func (c *Checker) checkAccess() error {
	err := datadir.Check(c.cfg.Data)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("%w; make the node's user the owner of everything in %s (chown -R), and start it again", err, c.cfg.Data)
	if c.cfg.Clustered {
		return err
	}
	c.cfg.Log.Error("JetStream can't load a stream", "error", err)
	return nil
}

func (c *Checker) report(finding string) {
	c.cfg.Log.Error("repairing a damaged file; check the disk", "what", finding)
	c.findings = append(c.findings, finding)
}

// Run updates the spare copies and verifies the streams until ctx is cancelled. It calls restart if a stream is damaged.
func (c *Checker) Run(ctx context.Context, restart func()) {
	var verifying sync.WaitGroup
	defer verifying.Wait()
	verifying.Go(func() {
		if text := c.awaitDamage(ctx); text != "" {
			c.cfg.Log.Error("restarting the node to repair a damaged file", "what", text)
			restart()
		}
	})

	for {
		sets := c.fileSets()
		sys.Task{Name: "update the spare copies of state files"}.Report(ctx, c.spares.update(sets))
		if !sys.Sleep(ctx, max(copyInterval, time.Duration(len(sets))*copyIntervalPerSet)) {
			return
		}
	}
}

// Close updates the spare copies for the last time. Call it after the broker has stopped.
func (c *Checker) Close() {
	lock, err := datadir.Hold(c.cfg.Data)
	if errors.Is(err, datadir.ErrDataInUse) {
		return // the next process has started
	}
	if err == nil {
		defer lock.Close()
		c.spares.final = true
		err = c.spares.update(c.fileSets())
	}
	if err != nil {
		c.cfg.Log.Warn("could not update the spare copies of state files", "error", err)
	}
}
