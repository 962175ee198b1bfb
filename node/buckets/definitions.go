package buckets

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/files"
)

// file is what a data folder remembers of buckets.
const file = "buckets.json"

// Definitions are all that a node knows of.
type Definitions struct {
	cfg *configs.Config
	log *slog.Logger

	mu    sync.Mutex // guards known
	known map[geo.Bucket]Definition
}

// NewDefinitions knows of no bucket yet.
func NewDefinitions(cfg *configs.Config, log *slog.Logger) *Definitions {
	return &Definitions{cfg: cfg, log: log, known: map[geo.Bucket]Definition{}}
}

// Load takes in what the last run knew. A file that can't be read, as after a power cut, is passed over: the
// control logs tell the same.
func (b *Definitions) Load() {
	text, err := os.ReadFile(filepath.Join(b.cfg.Data, file))
	var all []Definition
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		b.log.Warn("buckets of all regions are known from control logs only", "error", err)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, d := range all {
		b.known[d.Bucket] = d
	}
}

// Take tells whether a definition is news.
func (b *Definitions) Take(d Definition) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if known, ok := b.known[d.Bucket]; ok && !d.replaces(known) {
		return false
	}
	b.known[d.Bucket] = d
	if err := b.save(); err != nil {
		b.log.Warn("a bucket is known until this node ends, and then from control logs only", "bucket", d.Bucket, "error", err)
	}
	return true
}

// save needs mu.
func (b *Definitions) save() error {
	text, err := json.Marshal(slices.Collect(maps.Values(b.known)))
	if err != nil {
		return err
	}
	if err = files.Replace(filepath.Join(b.cfg.Data, file), text); err != nil {
		return fmt.Errorf("keep what is known of buckets: %w", err)
	}
	return nil
}

// Of is what is known of a bucket, deleted ones too.
func (b *Definitions) Of(bucket geo.Bucket) (Definition, bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	d, known := b.known[bucket]
	return d, known
}

// All are the definitions, in the order of their names, deleted ones too.
func (b *Definitions) All() []Definition {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.SortedFunc(maps.Values(b.known), func(d, e Definition) int { return cmp.Compare(d.Bucket, e.Bucket) })
}

// Logs are those of buckets, as a configuration would have them.
func (b *Definitions) Logs() (all []configs.Log) {
	for _, d := range b.All() {
		if !d.Deleted {
			all = append(all, b.logOf(d))
		}
	}
	return all
}

// logOf flushes where any log of the region does.
func (b *Definitions) logOf(d Definition) configs.Log {
	log := configs.Log{Name: d.Log().Log, Topics: []geo.Topic{d.Bucket.Topic()}, Home: d.Home, History: d.History}
	if slices.ContainsFunc(b.cfg.Logs, func(l configs.Log) bool { return l.Flush == configs.FlushSync }) {
		log.Flush = configs.FlushSync
	}
	next := *b.cfg
	next.Logs = []configs.Log{log}
	next.FillDefaults()
	return next.Logs[0]
}
