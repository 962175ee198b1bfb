package status

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/broker/access/tenants"
	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/admin/api"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/internal/sys"
)

const (
	// checkInterval is the interval of disk state checks, and listInterval that of stream listings.
	checkInterval = time.Second
	listInterval  = 10 * time.Second
	// maxListed limits the streams named in a record or a status.
	maxListed = 100
)

// ClientStreamRefusal returns why clients may not create streams on a node, or "".
func ClientStreamRefusal(cfg *configs.Config) string {
	switch {
	case !cfg.Own.Allow:
		return "clients cannot create streams, buckets or object stores here: the node's configuration has own.allow: false"
	case cfg.Broker.Elects():
		return fmt.Sprintf("clients cannot create streams, buckets or object stores in %s: its master and slaves replicate only logs, so a new master would not have them", cfg.Region)
	}
	return ""
}

// ClientStreams tracks clients' streams and enforces their limits.
type ClientStreams struct {
	*service.Shared

	// Owned by Run.
	listed time.Time
	full   string                 // the disk's state at that time
	shut   string                 // why writes are blocked
	closed []tenants.ClientStream // may include deleted streams

	mu       sync.Mutex // guards the fields below
	streams  []tenants.ClientStream
	reported map[geo.Region]api.ClientStreams // last record of each region
}

// NewClientStreams returns a ClientStreams.
func NewClientStreams(shared *service.Shared) *ClientStreams {
	return &ClientStreams{Shared: shared, reported: map[geo.Region]api.ClientStreams{}}
}

// Show returns this region's streams, and the last reported streams of other regions.
func (c *ClientStreams) Show() (all []api.ClientStreams) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if own := c.now(); len(own.Streams) > 0 {
		all = append(all, own)
	}
	for region, reported := range c.reported {
		if region != c.Config.Region && len(reported.Streams) > 0 {
			all = append(all, reported)
		}
	}
	return all
}

// now requires mu to be held.
func (c *ClientStreams) now() api.ClientStreams {
	shown := api.ClientStreams{Region: c.Config.Region}
	for i, s := range c.streams {
		shown.Bytes += s.Bytes
		if i < maxListed {
			shown.Streams = append(shown.Streams, s.String())
		}
	}
	shown.More = len(c.streams) - len(shown.Streams)
	return shown
}

// Apply processes a record from any region's control log.
func (c *ClientStreams) Apply(r control.Record) {
	var report api.ClientStreams
	if err := json.Unmarshal([]byte(r.Payload), &report); err != nil {
		c.Log.Warn("skipping an invalid record of client streams", "region", r.Region, "error", err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reported[report.Region] = report
}

// publish records the list of streams if it has changed.
func (c *ClientStreams) publish(ctx context.Context) {
	c.mu.Lock()
	own := c.now()
	last := c.reported[own.Region]
	c.mu.Unlock()
	unchanged := slices.Equal(own.Streams, last.Streams) && own.More == last.More
	if unchanged || !c.isReporter(ctx) {
		return
	}
	text := "no client streams remain in " + string(own.Region)
	if len(own.Streams) > 0 {
		text = fmt.Sprintf("clients have %d streams of their own in %s: %s", len(own.Streams)+own.More, own.Region, strings.Join(own.Streams, ", "))
	}
	payload, _ := json.Marshal(own) // cannot fail
	c.Events.Record(control.Record{Kind: control.ClientStreams, Key: string(control.ClientStreams), Text: text, Payload: control.Payload(payload)})
}

// Run monitors the streams until ctx is cancelled.
func (c *ClientStreams) Run(ctx context.Context) {
	for ClientStreamRefusal(c.Config) == "" && ctx.Err() == nil {
		sys.Task{Name: "check client streams"}.Report(ctx, c.check(ctx))
		sys.Tick(ctx, checkInterval)
	}
}

func (c *ClientStreams) check(ctx context.Context) error {
	full := c.Gate.For(logs.GateDisk)
	if time.Since(c.listed) < listInterval && full == c.full {
		return nil
	}
	streams, err := c.Broker.OwnStreams(ctx)
	if err != nil {
		return err
	}
	c.mu.Lock()
	c.streams = streams
	c.mu.Unlock()
	if !c.listed.IsZero() { // earlier records have been read by the second check
		c.publish(ctx)
	}
	c.listed, c.full = time.Now(), full
	why := c.why(full, streams)
	if why == c.shut {
		return nil
	}
	c.Log.Warn("the write block on client streams has changed", "streams", len(streams), "closed", why)
	if why == "" {
		err = c.Broker.AdmitOwn(c.closed)
	} else {
		c.closed = append(c.closed, streams...)
		err = c.Broker.BlockOwn(why, c.closed)
	}
	if err != nil {
		c.listed = time.Time{} // retry immediately
		return err
	}
	c.shut = why
	if why == "" {
		c.closed = nil
	}
	return nil
}

// why returns why clients cannot write to their streams, or "".
func (c *ClientStreams) why(full string, streams []tenants.ClientStream) string {
	if full != "" {
		return fmt.Sprintf("clients' own streams in %s are not accepting messages: %s", c.Config.Region, full)
	}
	return c.overLimit(streams)
}

// overLimit returns a description if the streams have reached own.max_bytes, and otherwise "".
func (c *ClientStreams) overLimit(streams []tenants.ClientStream) string {
	sum := uint64(0)
	for _, s := range streams {
		sum += s.Bytes
	}
	if sum == 0 {
		return ""
	}
	limit := c.Settings.Current().Own.MaxBytes
	described := limit.String()
	if limit == 0 {
		limit = configs.Bytes(c.Disk.Capacity() / 4)
		described = "by default a quarter of the disk or of broker.max_store" // without a number, which varies on ZFS
	}
	if limit <= 0 || sum < uint64(limit) {
		return ""
	}
	return fmt.Sprintf("clients' own streams in %s have reached own.max_bytes (%s) together, and accept no messages: purge or delete some, or raise the limit", c.Config.Region, described)
}

// Problems reports that the streams have reached their limit, because their producers only see that no stream responds.
func (c *ClientStreams) Problems() []string {
	c.mu.Lock()
	streams := c.streams
	c.mu.Unlock()
	if text := c.overLimit(streams); text != "" {
		return []string{text}
	}
	return nil
}

// isReporter reports whether this node writes the region's control log.
func (c *ClientStreams) isReporter(ctx context.Context) bool {
	log := c.Workers.Find(geo.ControlLog(c.Config.Region))
	return log != nil && log.IsOrigin() && c.Role.Writes(ctx, log)
}
