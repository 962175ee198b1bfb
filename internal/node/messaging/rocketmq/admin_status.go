package rocketmq

import (
	"context"
	"encoding/binary"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// Admin is the part of a node that only operators' tools need. It does not check any user's rights. Its methods must be
// safe for concurrent use.
type Admin interface {
	Version() string
	Disk() api.Disk
	// Parts returns the CommitLogs of a log that this region holds, including those of removed regions and queues.
	Parts(log geo.LogName) []geo.CommitLog
	// Newest yields the entries of a period, roughly the newest first. An entry is valid until the next one is yielded.
	Newest(ctx context.Context, q api.TraceQuery) iter.Seq2[*entry.Entry, error]
	// OffsetAt returns the first offset that a log's origin stored at or after a time, or the offset after the last.
	OffsetAt(ctx context.Context, log geo.CommitLog, at time.Time) (geo.Offset, error)
	// ResetGroup moves a group, and records the user in the audit trail.
	ResetGroup(ctx context.Context, user string, op api.ResetGroupRequest) error
}

// brokerStatus returns the figures that mqadmin's brokerStatus and clusterList show.
func brokerStatus(ctx context.Context, c *conn) *remoting.Command {
	node, traffic := c.server.cfg.Admin, &c.server.traffic
	sent, pulled := traffic.rates(time.Now())
	table := object{
		"brokerVersionDesc": "geomq-" + node.Version(),
		"brokerActive":      fmt.Sprint(c.node.Ready() == nil),
		"regionState":       string(c.node.States().Of(c.server.region).State),
		"connections":       itoa(c.server.connections.Load()),
		"msgPutTotal":       itoa(traffic.sent.Load()),
		"msgGetTotal":       itoa(traffic.pulled.Load()),
		"putTps":            sent,
		"getTransferredTps": pulled,
		"getTransferedTps":  pulled, // the spelling of 4.x
		// The listener has no queues of requests, but clusterList would print "null" for them.
		"sendThreadPoolQueueSize": "0", "sendThreadPoolQueueHeadWaitTimeMills": "0",
		"pullThreadPoolQueueSize": "0", "pullThreadPoolQueueHeadWaitTimeMills": "0",
		"pageCacheLockTimeMills": "0",
	}
	if disk := node.Disk(); disk.Total > 0 {
		table["commitLogDiskRatio"] = fmt.Sprintf("%.4f", 1-float64(disk.Free)/float64(disk.Total))
	}
	if oldest := oldestMessage(ctx, c); !oldest.IsZero() {
		table["earliestMessageTimeStamp"] = itoa(oldest.UnixMilli())
	}
	return jsonResponse(object{"table": table})
}

// oldestMessage returns the time of this region's oldest message that the user may read, or zero if none is known.
func oldestMessage(ctx context.Context, c *conn) (oldest time.Time) {
	for _, log := range c.node.Config().Logs {
		for _, id := range c.server.cfg.Admin.Parts(log.Name) {
			if id.Origin != c.server.region || !c.session.team().Reads(log.Name) {
				continue
			}
			stream, err := c.session.js.Stream(ctx, id.Stream())
			if err != nil {
				continue // the other figures are still useful
			}
			state := stream.CachedInfo().State
			if state.Msgs > 0 && (oldest.IsZero() || state.FirstTime.Before(oldest)) {
				oldest = state.FirstTime
			}
		}
	}
	return oldest
}

// ratePeriods are the periods over which RocketMQ reports a rate.
var ratePeriods = [...]time.Duration{10 * time.Second, time.Minute, 10 * time.Minute}

// traffic counts the messages that the listener's clients send and pull.
type traffic struct {
	sent, pulled atomic.Int64

	mu      sync.Mutex
	samples []trafficSample // one per second, oldest first
}

type trafficSample struct {
	time         time.Time
	sent, pulled int64
}

// count counts the messages of a finished request. response may be nil.
func (t *traffic) count(code int, response *remoting.Command) {
	if response == nil || response.Code != remoting.Success {
		return
	}
	switch code {
	case remoting.SendMessage, remoting.SendMessageV2, remoting.SendBatch:
		t.sent.Add(int64(strings.Count(response.Fields["msgId"], ",") + 1))
	case remoting.PullMessage, remoting.LitePull:
		var messages int64
		for rest := response.Body; len(rest) > 0; messages++ {
			rest = rest[binary.BigEndian.Uint32(rest):] // a message begins with its size
		}
		t.pulled.Add(messages)
	}
}

// sample records the counts, unless it has done so within the last second.
func (t *traffic) sample(now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if n := len(t.samples); n > 0 && now.Sub(t.samples[n-1].time) < time.Second {
		return
	}
	t.samples = append(t.samples, trafficSample{now, t.sent.Load(), t.pulled.Load()})
	for now.Sub(t.samples[0].time) > ratePeriods[len(ratePeriods)-1] {
		t.samples = t.samples[1:]
	}
}

// rates returns the messages per second in each of ratePeriods, separated by spaces.
func (t *traffic) rates(now time.Time) (sent, pulled string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, period := range ratePeriods {
		from := trafficSample{now, t.sent.Load(), t.pulled.Load()}
		if i := slices.IndexFunc(t.samples, func(s trafficSample) bool { return now.Sub(s.time) <= period }); i >= 0 {
			from = t.samples[i]
		}
		seconds := max(now.Sub(from.time).Seconds(), 1)
		sent += fmt.Sprintf(" %.2f", float64(t.sent.Load()-from.sent)/seconds)
		pulled += fmt.Sprintf(" %.2f", float64(t.pulled.Load()-from.pulled)/seconds)
	}
	return sent[1:], pulled[1:]
}
