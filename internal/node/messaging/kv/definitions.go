package kv

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/sys"
)

// file stores the definitions in the data directory.
const file = "buckets.json"

// Definitions holds the bucket definitions that a node knows.
type Definitions struct {
	config func() *configs.Config
	log    *slog.Logger

	mu    sync.Mutex // guards known
	known map[geo.Bucket]Definition
}

// NewDefinitions returns an empty set. config returns the current configuration.
func NewDefinitions(config func() *configs.Config, log *slog.Logger) *Definitions {
	return &Definitions{config: config, log: log, known: map[geo.Bucket]Definition{}}
}

// Load reads the definitions of the previous run. An unreadable file, as after a power failure, is ignored because the
// control logs have the same information.
func (defs *Definitions) Load() {
	var all []Definition
	err := sys.LoadJSON(filepath.Join(defs.config().Data, file), &all)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		defs.log.Warn("could not load bucket definitions; using control logs only", "error", err)
	}
	defs.mu.Lock()
	defer defs.mu.Unlock()
	for _, d := range all {
		defs.known[d.Bucket] = d
	}
}

// Update stores d unless it is outdated, and reports whether it did.
func (defs *Definitions) Update(d Definition) bool {
	defs.mu.Lock()
	defer defs.mu.Unlock()
	if known, ok := defs.known[d.Bucket]; ok && !d.replaces(known) {
		return false
	}
	defs.known[d.Bucket] = d
	if err := defs.save(); err != nil {
		defs.log.Warn("could not save a bucket definition; after a restart it is read from control logs", "bucket", d.Bucket, "error", err)
	}
	return true
}

// save requires mu to be held.
func (defs *Definitions) save() error {
	text, err := json.Marshal(slices.Collect(maps.Values(defs.known)))
	if err != nil {
		return err
	}
	if err = sys.ReplaceFile(filepath.Join(defs.config().Data, file), text); err != nil {
		return fmt.Errorf("save bucket definitions: %w", err)
	}
	return nil
}

// Of returns the definition of a bucket, even a deleted one.
func (defs *Definitions) Of(bucket geo.Bucket) (Definition, bool) {
	defs.mu.Lock()
	defer defs.mu.Unlock()
	d, known := defs.known[bucket]
	return d, known
}

// Obsolete reports whether log belonged to a bucket that has since been deleted or moved.
func (defs *Definitions) Obsolete(log geo.CommitLog) bool {
	bucket, _, isBucket := log.Log.Bucket()
	d, known := defs.Of(bucket)
	return isBucket && known && d.outlives(log)
}

// All returns the definitions sorted by name, including deleted buckets.
func (defs *Definitions) All() []Definition {
	defs.mu.Lock()
	defer defs.mu.Unlock()
	return slices.SortedFunc(maps.Values(defs.known), func(d, e Definition) int { return cmp.Compare(d.Bucket, e.Bucket) })
}

// Logs returns the log configuration of each bucket.
func (defs *Definitions) Logs() (all []configs.Log) {
	for _, d := range defs.All() {
		if !d.Deleted {
			all = append(all, defs.logOf(d))
		}
	}
	return all
}

// logOf returns a bucket's log configuration. It uses flush: async only if all logs of the region do.
func (defs *Definitions) logOf(d Definition) configs.Log {
	log := configs.Log{Name: d.Log().Log, Topics: []geo.Topic{d.Bucket.Topic()}, Home: d.Home, History: d.History}
	next := *defs.config()
	if len(next.Logs) > 0 && !slices.ContainsFunc(next.Logs, func(l configs.Log) bool { return l.Flush == configs.FlushSync }) {
		log.Flush = configs.FlushAsync
	}
	next.Logs = []configs.Log{log}
	next.FillDefaults()
	return next.Logs[0]
}
