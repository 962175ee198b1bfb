package groups

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	"geomq/configs"
	"geomq/dedupe"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/sys"
)

// CopyWindows holds the time within which each region takes equal messages of a log for copies. A region whose dedupe_window
// shortens that time records it in its control log, so that it also applies where other regions process the messages, and while
// the region is down. The zero value is empty and safe for concurrent use.
type CopyWindows struct {
	mu       sync.Mutex // guards the following fields
	recorded map[regionLog]time.Duration
	changed  sys.Notifier
}

type regionLog struct {
	region geo.Region
	log    geo.LogName
}

// copyWindow is the payload of a control.CopyWindow record.
type copyWindow struct {
	Log    geo.LogName   `json:"log"`
	Window time.Duration `json:"window"`
}

// configuredWindow returns a log's window by this node's configuration. The default of dedupe_window does not shorten it, because a
// producer may take longer than that to fail over.
func configuredWindow(log *configs.Log) time.Duration {
	return min(cmp.Or(log.DedupeWindow, dedupe.CopyWindow), dedupe.CopyWindow)
}

// Read applies a record of a region's control log.
func (w *CopyWindows) Read(region geo.Region, r control.Record) error {
	var read copyWindow
	if err := json.Unmarshal([]byte(r.Payload), &read); err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.recorded == nil {
		w.recorded = map[regionLog]time.Duration{}
	}
	w.recorded[regionLog{region, read.Log}] = read.Window
	w.changed.Notify()
	return nil
}

func (w *CopyWindows) recordedBy(region geo.Region, log geo.LogName) time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	return cmp.Or(w.recorded[regionLog{region, log}], dedupe.CopyWindow)
}

// Shortest returns the shortest window among this node and the log's regions.
func (w *CopyWindows) Shortest(log *configs.Log) time.Duration {
	window := configuredWindow(log)
	for _, region := range log.Regions {
		window = min(window, w.recordedBy(region, log.Name))
	}
	return window
}

// outdated returns the records that would make the region's recorded windows match its configuration. The channel is closed when
// another record has been read.
func (w *CopyWindows) outdated(cfg *configs.Config) (records []control.Record, changed <-chan struct{}) {
	w.mu.Lock()
	changed = w.changed.Receive()
	w.mu.Unlock()
	for _, log := range cfg.Logs {
		window := configuredWindow(&log)
		if !slices.Contains(log.Regions, cfg.Region) || window == w.recordedBy(cfg.Region, log.Name) {
			continue
		}
		payload, _ := json.Marshal(copyWindow{Log: log.Name, Window: window}) // cannot fail: plain data
		records = append(records, control.Record{
			Kind: control.CopyWindow, Key: fmt.Sprintf("%s/%s", control.CopyWindow, log.Name), Region: cfg.Region,
			Text: fmt.Sprintf("groups on %s compare copies within %s", log.Name, window), Payload: control.Payload(payload),
		})
	}
	return records, changed
}

// RecordCopyWindows tells the other regions of this region's CopyWindows until ctx is cancelled. Only the writer of the region's
// control log does so, because nodes with different files would keep replacing each other's records.
func (c *Coordinator) RecordCopyWindows(ctx context.Context) {
	for ctx.Err() == nil {
		cfg, reloaded := c.Settings.Now()
		records, read := c.CopyWindows.outdated(cfg)
		if len(records) > 0 && !c.writesControlLog(ctx) {
			sys.Tick(ctx, time.Second)
			continue
		}
		for _, r := range records {
			select {
			case <-c.Events.Record(r):
				_ = c.CopyWindows.Read(cfg.Region, r) // outdated has encoded it
			case <-ctx.Done():
				return
			}
		}
		select {
		case <-reloaded:
		case <-read:
		case <-ctx.Done():
		}
	}
}

func (c *Coordinator) writesControlLog(ctx context.Context) bool {
	log := c.Workers.Find(geo.ControlLog(c.Config.Region))
	return log != nil && log.IsOrigin() && c.Role.Writes(ctx, log)
}
