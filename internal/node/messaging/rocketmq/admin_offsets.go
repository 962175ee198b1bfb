package rocketmq

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/states"
	"geomq/internal/admin/api"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// messageQueue identifies a queue to clients.
type messageQueue struct {
	Broker geo.Region `json:"brokerName"`
	ID     int        `json:"queueId"`
	Topic  string     `json:"topic"`
}

// offsetTable returns a response with a row for each queue. Its keys are objects, which RocketMQ's JSON library writes and expects.
func offsetTable[Row any](rows map[messageQueue]Row) *remoting.Command {
	var pairs []string
	for queue, row := range rows {
		key, _ := json.Marshal(queue) // strings and numbers
		value, _ := json.Marshal(row) // likewise
		pairs = append(pairs, fmt.Sprintf("%s:%s", key, value))
	}
	slices.Sort(pairs)
	return &remoting.Command{Body: fmt.Appendf(nil, `{"offsetTable":{%s}}`, strings.Join(pairs, ","))}
}

// available reports whether tools can ask a region's own listener.
func (a *adminAPI) available(region geo.Region) bool {
	return a.server.routes.listeners()[region].announced && a.node.States().Of(region).State != states.Down
}

// answersFor reports whether this listener reports on the queues of an origin. Tools ask every broker of a route and
// combine the responses, so the first available region stands in for those that are down or removed.
func (a *adminAPI) answersFor(t topic, origin geo.Region) bool {
	if origin == a.server.region {
		return true
	}
	holders := t.log.Regions
	if t.isDeadLetters() {
		holders = a.node.Config().Regions
	}
	if slices.Contains(holders, origin) && a.available(origin) {
		return false
	}
	return !slices.ContainsFunc(holders, func(r geo.Region) bool { return r < a.server.region && a.available(r) })
}

// topicPart is a CommitLog with messages of a topic, and the queue as which clients see it.
type topicPart struct {
	id    geo.CommitLog
	queue messageQueue
}

// parts returns the parts of a topic that this region holds, of all origins.
func (a *adminAPI) parts(t topic) (parts []topicPart) {
	logs := []geo.LogName{t.log.Name}
	for _, log := range t.deadLetterLogs {
		logs = append(logs, log.DeadLetterLog())
	}
	for _, log := range logs {
		for _, id := range a.server.cfg.Admin.Parts(log) {
			// Until the node knows the layout of an origin, its queues have their own numbers.
			queue := max(int(id.Queue), 0)
			if i := slices.Index(t.readQueues(a.node, id.Origin), id); i >= 0 {
				queue = i
			}
			parts = append(parts, topicPart{id, messageQueue{Broker: id.Origin, ID: queue, Topic: t.name}})
		}
	}
	return parts
}

// ownParts returns the parts of a topic for which this listener answers.
func (a *adminAPI) ownParts(t topic) []topicPart {
	return slices.DeleteFunc(a.parts(t), func(p topicPart) bool { return !a.answersFor(t, p.id.Origin) })
}

// readableTopic returns a topic, or a refusal if the user may not read all its logs.
func (a *adminAPI) readableTopic(name string) (topic, *remoting.Command) {
	t, err := lookupTopic(a.node, name)
	if err != nil {
		return t, failure(remoting.NoTopic, "%v", err)
	}
	for queue := range t.queues() {
		if log, _ := t.source(queue); !a.session.team().Reads(log) {
			return t, failure(remoting.NoPermission, "user %s may not read the log of topic %s; add it to the team's read in the users file", a.session.user, name)
		}
	}
	return t, nil
}

// topicConfig repeats what the route says. Tools ask for it to find out that a topic is not a static topic.
func (a *adminAPI) topicConfig(name string) *remoting.Command {
	const readWrite = 6
	queues := 1
	if !strings.HasPrefix(name, retryPrefix) {
		t, err := lookupTopic(a.node, name)
		if err != nil {
			return failure(remoting.NoTopic, "%v", err)
		}
		queues = t.queues()
	}
	return jsonResponse(object{"topicName": name, "readQueueNums": queues, "writeQueueNums": queues, "perm": readWrite})
}

type topicOffsets struct {
	Min     uint64 `json:"minOffset"`
	Max     uint64 `json:"maxOffset"`
	Updated int64  `json:"lastUpdateTimestamp"`
}

// topicStats reports the first offset of each queue, and the one after its last. The topics of a log share its queues.
func (a *adminAPI) topicStats(ctx context.Context, name string) *remoting.Command {
	if strings.HasPrefix(name, retryPrefix) {
		return offsetTable(map[messageQueue]topicOffsets{{Broker: a.server.region, Topic: name}: {}})
	}
	t, refusal := a.readableTopic(name)
	if refusal != nil {
		return refusal
	}
	rows := map[messageQueue]topicOffsets{}
	for _, part := range a.ownParts(t) {
		stream, err := a.session.js.Stream(ctx, part.id.Stream())
		if err != nil {
			return failure(remoting.SystemError, "%s in %s: %v", part.id, a.server.region, err)
		}
		state := stream.CachedInfo().State
		row := topicOffsets{Min: max(state.FirstSeq, 1), Max: state.LastSeq + 1}
		if state.Msgs > 0 {
			row.Updated = state.LastTime.UnixMilli()
		}
		rows[part.queue] = row
	}
	return offsetTable(rows)
}

// groupOffsets is a group's progress in a queue. End minus Committed is the number of the topic's unprocessed messages.
type groupOffsets struct {
	End       uint64 `json:"brokerOffset"`
	Committed uint64 `json:"consumerOffset"`
	Pulled    uint64 `json:"pullOffset"`
	// Time is when the message before Committed was stored, or 0 if that is unknown.
	Time int64 `json:"lastTimestamp"`
}

// progress reports a consumer group's offsets, in all its topics or in those that the request names.
func (a *adminAPI) progress(ctx context.Context, f remoting.Fields) *remoting.Command {
	named := strings.FieldsFunc(f["topic"]+";"+f["topicList"], func(r rune) bool { return r == ';' })
	all, err := a.node.Groups(ctx)
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	groups, err := a.groupsOf(ctx, f["consumerGroup"])
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	rows := map[messageQueue]groupOffsets{}
	for _, g := range groups {
		if g.topic.name == "" || (len(named) > 0 && !slices.Contains(named, g.topic.name)) {
			continue
		}
		if err := a.addProgress(ctx, rows, g, a.shares(all, g)); err != nil {
			return failure(remoting.SystemError, "the progress of group %s in %s: %v", g.name, a.server.region, err)
		}
	}
	return offsetTable(rows)
}

// addProgress adds a row for each queue of a topic. If push and pull consumers have used the same name, the position of
// the geomq group applies, unless pull consumers are connected.
func (a *adminAPI) addProgress(ctx context.Context, rows map[messageQueue]groupOffsets, g topicGroup, shares map[string]api.GroupPart) error {
	useCommits := len(g.commits) > 0 && (g.definition == nil || hasPullConsumers(a.server, g))
	for _, part := range a.ownParts(g.topic) {
		share, known := shares[part.id.Stream()]
		counted := share.LeftUnknown == "" // otherwise Left is an outdated report
		if last, committed := g.commits[part.id.Stream()]; committed && useCommits {
			share = api.GroupPart{Floor: geo.Offset(max(last.Offset, 1) - 1)}
			counted = false
		} else if !known {
			continue
		}
		if !counted {
			after, err := a.countAfter(ctx, g.topic, part, share.Floor)
			if err != nil {
				return err
			}
			share.Left = max(share.Left, after-min(after, share.Above))
		}
		next := uint64(share.Floor) + 1
		rows[part.queue] = groupOffsets{End: next + share.Left, Committed: next, Pulled: next, Time: a.storeTime(ctx, part.id, share.Floor)}
	}
	return nil
}

// countAfter returns the number of a topic's messages after an offset, in this region's copy of a part.
func (a *adminAPI) countAfter(ctx context.Context, t topic, part topicPart, floor geo.Offset) (uint64, error) {
	cfg := readerConfig(jetstream.DeliverByStartSequencePolicy)
	_, cfg.FilterSubject = t.source(part.queue.ID)
	cfg.OptStartSeq = uint64(floor) + 1
	consumer, err := a.session.js.CreateConsumer(ctx, part.id.Stream(), cfg)
	if err != nil {
		return 0, fmt.Errorf("count the messages of %s: %w", part.id, err)
	}
	info := consumer.CachedInfo()
	(&reader{stream: part.id.Stream(), consumer: info.Name}).close(a.session)
	return info.NumPending, nil
}

// shares returns a group's progress by stream. If every region processes every message, it is that of this region.
func (a *adminAPI) shares(all []api.Group, g topicGroup) map[string]api.GroupPart {
	shares := map[string]api.GroupPart{}
	i := slices.IndexFunc(all, func(shown api.Group) bool { return shown.Name == g.name })
	if i < 0 {
		return shares
	}
	for _, part := range all[i].Parts {
		if _, taken := shares[part.Log]; !taken || part.Region == a.server.region {
			shares[part.Log] = part
		}
	}
	return shares
}

// storeTime returns when an entry was stored, in milliseconds, or 0 if it cannot be read at once.
func (a *adminAPI) storeTime(ctx context.Context, id geo.CommitLog, offset geo.Offset) int64 {
	if offset == 0 {
		return 0
	}
	ctx, cancel := context.WithTimeout(ctx, 250*time.Millisecond)
	defer cancel()
	e, err := a.node.Entry(ctx, id, offset)
	if err != nil {
		return 0
	}
	return e.When().UnixMilli()
}
