package rocketmq

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/sys"
)

const (
	// commitInterval is how often changed offsets are written to the control log.
	commitInterval = time.Second
	// pruneThreshold is the number of records after which a node deletes the replaced ones from its replicas.
	pruneThreshold = 5000
	// maxCommitters limits the pairs of a consumer group and a topic that have committed offsets.
	maxCommitters = 1000
)

// ControlLogs are the control logs of a node.
type ControlLogs interface {
	// Read calls each for the stored records of all current and former regions.
	Read(ctx context.Context, each func(control.Record)) error
	// PutReliable writes a record to this region's log; see controllog.Writer.
	PutReliable(r control.Record, permit func(control.Record, geo.Offset) bool) (written <-chan struct{})
	// Prune deletes the records that later ones have replaced; see controllog.Copies.
	Prune(ctx context.Context, kinds []control.Kind, expired func(control.Record) bool) error
}

// Commits holds the offsets that pull consumers have committed in any region. They are records of the control logs.
// It is safe for concurrent use.
type Commits struct {
	region geo.Region
	logs   ControlLogs
	log    *slog.Logger
	loaded chan struct{} // closed once the stored records have been read
	// failures are stored, read and pruned with the offsets.
	failures failureCounts

	mu        sync.Mutex
	byName    map[string]*committer // by groupName
	unwritten map[recordKey]bool
	unpruned  int // records read since the last pruning
}

// committer has the offsets of one consumer group on one topic. It is also the payload of a control.OffsetsCommitted
// record, which has the streams of one origin.
type committer struct {
	Name  string `json:"name"`
	Topic string `json:"topic"`
	// Consumers is the name of the consumer group, which Name may abbreviate.
	Consumers string            `json:"consumers"`
	Streams   map[string]commit `json:"streams"`
}

// commit is the position in one stream. The one with the highest version applies, because a consumer may move back.
type commit struct {
	// Offset is that of the next message to consume.
	Offset  int64 `json:"offset"`
	Deleted bool  `json:"deleted,omitempty"`
	Version int64 `json:"version"`
	// Since is the time of the first commit.
	Since time.Time `json:"since"`
}

type recordKey struct {
	name   string
	origin geo.Region
}

// NewCommits returns the empty Commits of a node in a region.
func NewCommits(region geo.Region, node string, logs ControlLogs, log *slog.Logger) *Commits {
	return &Commits{
		region: region, logs: logs, log: log, loaded: make(chan struct{}), failures: failureCounts{region: region, node: node},
		byName: map[string]*committer{}, unwritten: map[recordKey]bool{},
	}
}

// load reads the stored records. Until then a missing offset would make a consumer start at the end of its queue.
func (c *Commits) load(ctx context.Context) {
	task := sys.Task{Name: "load the offsets of RocketMQ consumers"}
	read := func() error { return c.logs.Read(ctx, c.Read) } // the broker may have no leader yet
	if task.Retry(ctx, 250*time.Millisecond, read) {
		close(c.loaded)
	}
}

// Run writes new commits and prunes old ones until ctx is cancelled. A node without a listener needs it for its replicas.
func (c *Commits) Run(ctx context.Context) {
	var err error
	for sys.Tick(ctx, commitInterval) {
		c.Flush(ctx)
		if err == nil && !c.needsPruning() {
			continue
		}
		err = c.logs.Prune(ctx, []control.Kind{control.OffsetsCommitted}, func(control.Record) bool { return false })
		sys.Task{Name: "delete the replaced offsets of RocketMQ consumers"}.Report(ctx, err)
	}
}

func (c *Commits) needsPruning() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.unpruned < pruneThreshold {
		return false
	}
	c.unpruned = 0
	return true
}

// Flush writes the changed offsets, and waits until they are on disk or ctx ends.
func (c *Commits) Flush(ctx context.Context) {
	var writes []<-chan struct{}
	for _, r := range slices.Concat(c.takeUnwritten(), c.failures.takeUnwritten(time.Now())) {
		writes = append(writes, c.logs.PutReliable(r, nil))
	}
	for _, written := range writes {
		select {
		case <-written:
		case <-ctx.Done():
			return
		}
	}
}

func (c *Commits) takeUnwritten() (records []control.Record) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range c.unwritten {
		part := *c.byName[key.name]
		part.Streams = maps.Clone(part.Streams)
		maps.DeleteFunc(part.Streams, func(stream string, _ commit) bool { return originOf(stream) != key.origin })
		payload, _ := json.Marshal(part) // plain data
		records = append(records, control.Record{
			Kind: control.OffsetsCommitted, Key: fmt.Sprintf("%s/%s/%s", control.OffsetsCommitted, key.name, key.origin),
			Region: c.region, At: time.Now(), Text: "a RocketMQ consumer committed offsets of " + key.name, Payload: control.Payload(payload),
		})
	}
	clear(c.unwritten)
	return records
}

func originOf(stream string) geo.Region {
	id, _ := geo.ParseCommitLog(stream) // only the streams of logs are committed
	return id.Origin
}

// Read applies a record of any region's control log. Records may arrive repeatedly and in any order.
func (c *Commits) Read(r control.Record) {
	if r.Kind != control.OffsetsCommitted {
		return
	}
	c.mu.Lock()
	c.unpruned += 1 + len(r.Payload)>>10 // large records are pruned sooner
	c.mu.Unlock()
	if strings.HasPrefix(r.Key, failuresPrefix) {
		if err := c.failures.read(r); err != nil {
			c.log.Error("skipping invalid retry counts of RocketMQ consumers", "from", r.Region, "error", err)
		}
		return
	}
	var received committer
	if err := json.Unmarshal([]byte(r.Payload), &received); err != nil {
		c.log.Error("skipping invalid offsets of a RocketMQ consumer", "from", r.Region, "error", err)
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.committer(received.Name, received.Consumers, received.Topic)
	for stream, next := range received.Streams {
		last := known.Streams[stream]
		if next.Version > last.Version || (next.Version == last.Version && next.Offset < last.Offset) {
			known.Streams[stream] = next
		}
	}
}

// committer returns the entry of a name, and creates it if necessary. The caller must hold c.mu.
func (c *Commits) committer(name, consumers, topic string) *committer {
	if c.byName[name] == nil {
		c.byName[name] = &committer{Name: name, Consumers: consumers, Topic: topic, Streams: map[string]commit{}}
	}
	return c.byName[name]
}

func (c *Commits) awaitLoaded(ctx context.Context) error {
	select {
	case <-c.loaded:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%s has not read the committed offsets yet; retry", c.region)
	}
}

// of returns the commits of a consumer group on a topic, by stream.
func (c *Commits) of(ctx context.Context, consumers, topic string) (map[string]commit, error) {
	if err := c.awaitLoaded(ctx); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byName[groupName(consumers, topic)].current(), nil
}

// all returns copies of the committers that have commits.
func (c *Commits) all(ctx context.Context) (all []committer, err error) {
	if err := c.awaitLoaded(ctx); err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, known := range c.byName {
		if known.exists() {
			one := *known
			one.Streams = known.current()
			all = append(all, one)
		}
	}
	return all, nil
}

// current returns the commits that have not been deleted. c may be nil.
func (c *committer) current() map[string]commit {
	if c == nil {
		return nil
	}
	streams := maps.Clone(c.Streams)
	maps.DeleteFunc(streams, func(_ string, one commit) bool { return one.Deleted })
	return streams
}

// exists reports whether there is a commit that has not been deleted. c may be nil.
func (c *committer) exists() bool {
	if c == nil {
		return false
	}
	for _, one := range c.Streams {
		if !one.Deleted {
			return true
		}
	}
	return false
}

// checkRoom returns an error if the commits of a consumer group on a topic would exceed the limit.
func (c *Commits) checkRoom(consumers, topic string) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName[groupName(consumers, topic)].exists() {
		return nil
	}
	count := 0
	for _, known := range c.byName {
		if known.exists() {
			count++
		}
	}
	if count >= maxCommitters {
		return fmt.Errorf("the offsets of %s on %s cannot be stored, because %d other groups have some; delete unused ones with mqadmin deleteSubGroup", consumers, topic, count)
	}
	return nil
}

// set commits the offset of the next message to consume from a stream. The caller must have called checkRoom.
func (c *Commits) set(consumers, topic, stream string, offset int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.committer(groupName(consumers, topic), consumers, topic)
	last, found := known.Streams[stream]
	switch {
	case !found || last.Deleted:
		c.replace(known, stream, commit{Offset: offset, Since: time.Now()})
	case last.Offset != offset:
		c.replace(known, stream, commit{Offset: offset, Since: last.Since})
	}
}

// remove deletes the commits of a consumer group on a topic.
func (c *Commits) remove(consumers, topic string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := c.byName[groupName(consumers, topic)]
	for stream := range known.current() {
		c.replace(known, stream, commit{Deleted: true})
	}
}

// replace stores a later version of a commit. The caller must hold c.mu.
//
// A failed region may have versions that it has not replicated. The clock puts the commits after the failover above them.
func (c *Commits) replace(known *committer, stream string, next commit) {
	next.Version = max(known.Streams[stream].Version+1, time.Now().UnixMilli())
	known.Streams[stream] = next
	c.unwritten[recordKey{known.Name, originOf(stream)}] = true
}
