package virtual

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/internal/consumers"
	"geomq/broker/internal/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// durables maps durable consumers to consumer groups.
type durables struct{ *Server }

// errNotLeader means that another broker of the cluster has to make the change. If several did, the same revision
// of a group could get different contents.
var errNotLeader = errors.New("not the leader")

func (s durables) isLeader() bool { return s.cfg.Catalog.Leader() == s.cfg.Name }

func (s durables) mayChangeGroups(r *apiRequest) bool {
	return s.cfg.API.Standalone || r.ToLeader || s.isLeader()
}

// toLeader forwards a request to the leader, and waits for an election if necessary.
func (s durables) toLeader(ctx context.Context, r *apiRequest) (any, error) {
	for r.ToLeader = true; ; {
		if leader := s.cfg.Catalog.Leader(); leader != "" {
			if response, err := s.forward(ctx, brokerID(leader), r); !errors.Is(err, nats.ErrNoResponders) {
				return response, err
			}
		}
		if !sys.Sleep(ctx, retryInterval) {
			return nil, errors.New("the region's brokers have no leader, or it runs an older version")
		}
	}
}

// groupNames returns the names that the group of a durable consumer can have. The names of groups are unique in a
// deployment, but those of consumers only in their stream; so the second name is used if the first is taken.
func groupNames(stream *Stream, consumer string) [2]string {
	return [2]string{consumer, consumer + "-" + stream.namespace()}
}

// consumerName returns the name under which a stream shows a group, or "" if it does not.
func consumerName(stream *Stream, g *group.Definition) string {
	switch {
	case g == nil || g.Deleted || !g.Consumes(stream.Topics):
		return ""
	case g.Client != nil && g.Client.Stream == stream.namespace():
		return g.Client.Consumer
	case g.Managed() && !stream.Partial:
		return g.Name
	case g.Managed() && !slices.ContainsFunc(g.Filter(), func(t geo.Topic) bool { return !stream.Topics.Covers(t) }):
		return g.Name
	}
	return ""
}

// groupOf returns the group behind a durable consumer, or nil.
func (s durables) groupOf(stream *Stream, consumer string) *group.Definition {
	for _, name := range groupNames(stream, consumer) {
		if g := s.cfg.Catalog.Group(name); consumerName(stream, g) == consumer {
			return g
		}
	}
	return nil
}

// groupsOf returns the consumer names of a stream's groups.
func (s durables) groupsOf(stream *Stream) (names []string) {
	for _, g := range s.cfg.Catalog.Groups() {
		if name := consumerName(stream, g); name != "" {
			names = append(names, name)
		}
	}
	return names
}

// isKnown reports whether this broker knows a group of that name, even a deleted one.
func (s durables) isKnown(name string) bool {
	return slices.ContainsFunc(s.cfg.Catalog.Groups(), func(g *group.Definition) bool { return g.Name == name })
}

// clientConfig returns the configuration that an application has requested.
func clientConfig(c *group.Client) (cfg server.ConsumerConfig) {
	cfg.AckPolicy = server.AckExplicit
	if c != nil {
		_ = json.Unmarshal(c.Config, &cfg) // marshal wrote it
	}
	return cfg
}

// configOf returns the consumer configuration of a group: the application's, with the operator's settings if there are any.
func configOf(stream *Stream, g *group.Definition) server.ConsumerConfig {
	var cfg server.ConsumerConfig
	if g.Client != nil && g.Client.Stream == stream.namespace() {
		cfg = clientConfig(g.Client)
	} else {
		cfg = clientConfig(nil)
		cfg.Name, cfg.Durable, cfg.MaxWaiting = g.Name, g.Name, server.JSWaitQueueDefaultMax
		if topics := stream.Topics.Intersect(g.Filter()); len(topics) == 1 {
			cfg.FilterSubject = string(topics[0])
		} else {
			cfg.FilterSubjects = topics.Strings()
		}
	}
	if g.Managed() {
		cfg.AckWait, cfg.BackOff, cfg.MaxDeliver, cfg.MaxAckPending, cfg.InactiveThreshold = g.AckWait, g.Backoff, cmp.Or(g.MaxDeliver, -1), g.MaxAckPending, 0
	}
	return cfg
}

// putGroup creates or updates the group behind a durable consumer. existing may be nil.
func (s durables) putGroup(ctx context.Context, r *apiRequest, existing *group.Definition, request *server.CreateConsumerRequest) (*group.Definition, error) {
	cfg := &request.Config
	topics, err := normalize(&r.Stream, cfg)
	if err != nil {
		return nil, err
	}
	var name string
	if existing == nil {
		name, err = s.nameGroup(&r.Stream, r.Consumer)
	} else {
		var unchanged bool
		if unchanged, err = s.compare(&r.Stream, existing, request, topics); unchanged {
			return existing, nil
		}
		if name = existing.Name; existing.Managed() {
			old := configOf(&r.Stream, existing)
			old.DeliverSubject, old.DeliverGroup, old.Heartbeat, old.FlowControl, old.MaxWaiting = cfg.DeliverSubject, cfg.DeliverGroup, cfg.Heartbeat, cfg.FlowControl, 0
			cfg = &old
		}
	}
	g := newGroup(name, &r.Stream, cfg, topics)
	if err := cmp.Or(err, r.Caller.checkChange(g.Name)); err != nil {
		return nil, err
	}
	if r.Caller.stored(r.Consumer) != r.Consumer {
		return nil, r.Caller.checkChange(r.Consumer)
	}
	if !s.mayChangeGroups(r) {
		return nil, errNotLeader
	}
	var start geo.Moment
	if existing == nil {
		if start, err = s.startOfGroup(ctx, &r.Stream, cfg, topics); err != nil {
			return nil, err
		}
	}
	if err := s.cfg.Catalog.PutGroup(ctx, existing, g, start); err != nil {
		return nil, err
	}
	if s.wakeUp(); existing == nil {
		s.awaitStart(ctx, &r.Stream, g)
	}
	return g, nil
}

// awaitStart waits briefly until a new group delivers this region's messages, so that a pull that does not wait finds them.
func (s durables) awaitStart(ctx context.Context, stream *Stream, g *group.Definition) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	parts := s.cfg.Catalog.Parts(stream.Log)
	for _, part := range parts {
		for part.Origin == parts[0].Origin {
			info, err := s.backingInfo(ctx, part.Stream(), g.Name)
			if err != nil || !info.Paused && !s.cfg.Broker.Holds(part.Stream(), g.Name) || !sys.Sleep(ctx, 20*time.Millisecond) {
				break
			}
		}
	}
}

// minBackoff is the shortest redelivery delay of a group.
const minBackoff = 100 * time.Millisecond

// newGroup returns the definition for a consumer.
func newGroup(name string, stream *Stream, cfg *server.ConsumerConfig, topics geo.Topics) *group.Definition {
	g := &group.Definition{
		Name: name, Scope: group.Once, AckWait: cmp.Or(cfg.AckWait, group.DefaultAckWait), MaxDeliver: max(cfg.MaxDeliver, 0), MaxAckPending: cfg.MaxAckPending,
		Client: &group.Client{Stream: stream.namespace(), Consumer: cfg.Name, Config: marshal(cfg), Created: time.Now().UnixNano()},
	}
	g.SetFilter(topics)
	if g.MaxAckPending <= 0 || g.MaxAckPending > group.MaxAckPending {
		g.MaxAckPending = group.MaxAckPending
	}
	if cfg.Metadata[group.OrderedMetadata] != "" {
		g.Ordered, g.Window, g.MaxAckPending = true, g.MaxAckPending, 1
	}
	backoff := cfg.BackOff
	if len(backoff) == 0 && g.AckWait < time.Second {
		backoff = []time.Duration{g.AckWait} // a group's AckWait is at least 1 s, and one backoff step has the same effect
	}
	for _, delay := range backoff {
		g.Backoff = append(g.Backoff, max(delay, minBackoff))
	}
	if g.AckWait = max(g.AckWait, time.Second); cfg.AckPolicy == server.AckNone {
		g.MaxDeliver = 0 // nothing is redelivered, so no dead-letter log is needed
	}
	return g
}

// nameGroup returns the name for a new group.
func (s durables) nameGroup(stream *Stream, consumer string) (string, error) {
	live := 0
	for _, g := range s.cfg.Catalog.Groups() {
		if !g.Deleted {
			live++
		}
	}
	if live >= maxGroups {
		limit := refused("there are %d consumer groups, the most that applications can create; delete unused ones, see geomq group ls", live)
		limit.ErrCode = uint16(server.JSMaximumConsumersLimitErr)
		return "", limit
	}
	names := groupNames(stream, consumer)
	for _, name := range names {
		if s.cfg.Catalog.Group(name) == nil {
			return name, nil
		}
	}
	return "", refused("the consumer groups %s and %s belong to other streams; use another durable name", names[0], names[1])
}

// compare reports whether a group already serves a request. It returns an error if the group cannot be updated to do so.
func (s durables) compare(stream *Stream, g *group.Definition, request *server.CreateConsumerRequest, topics geo.Topics) (unchanged bool, err error) {
	old, cfg := configOf(stream, g), &request.Config
	moved := old.DeliverSubject != "" && old.DeliverSubject != cfg.DeliverSubject
	if sender, err := s.cfg.Broker.Sender(); moved && err == nil && sender.Bound(old.DeliverSubject, old.DeliverGroup) {
		return false, server.NewJSConsumerNameExistError()
	}
	if !g.Managed() {
		if sameConfig(&old, cfg) && slices.Equal(g.Filter(), topics) {
			return true, nil
		}
		if request.Action == server.ActionCreate && !sameConfig(&old, cfg) {
			return false, server.NewJSConsumerAlreadyExistsError()
		}
		return false, checkUpdate(&old, cfg)
	}
	// The operator's settings and position stay. The application may only add push delivery, or change its subject.
	consumed := stream.Topics.Intersect(g.Filter())
	switch {
	case len(jsapi.Filters(cfg)) > 0 && !slices.Equal(consumed, topics):
		return false, refused("an operator has configured the consumer group %s for %s, not %s; request that filter, or use another name", g.Name, consumed, topics)
	case cfg.AckPolicy != old.AckPolicy || cfg.HeadersOnly != old.HeadersOnly || cfg.DeliverSubject == "" && old.DeliverSubject != "":
		return false, refused("an operator has configured the consumer group %s with ack_policy %s, headers_only %t and deliver_subject %q; request that, or use another name",
			g.Name, old.AckPolicy, old.HeadersOnly, old.DeliverSubject)
	case cfg.DeliverSubject == old.DeliverSubject && cfg.DeliverGroup == old.DeliverGroup && cfg.Heartbeat == old.Heartbeat:
		return true, nil
	case g.Client != nil && g.Client.Stream != stream.namespace():
		return false, refused("the consumer group %s is in use on %s; on %s it can only be a pull consumer", g.Name, g.Client.Stream, stream.Name)
	}
	return false, nil
}

func (s durables) deleteGroup(ctx context.Context, r *apiRequest, g *group.Definition) error {
	if g.Managed() {
		return forbidden("an operator manages the consumer group %s: use geomq group delete %[1]s", g.Name)
	}
	if err := r.Caller.checkChange(g.Name); err != nil {
		return err
	}
	if !s.mayChangeGroups(r) {
		return errNotLeader
	}
	if err := s.cfg.Catalog.DeleteGroup(ctx, g.Name); err != nil {
		return err
	}
	if one := s.session(&r.Stream, r.Caller.stored(r.Consumer)); one != nil {
		one.close(statusConsumerDeleted)
	}
	return nil
}

// groupInfo returns the info of a durable consumer. Its counts are sums over the parts, whichever region works on them.
func (s durables) groupInfo(ctx context.Context, stream *Stream, g *group.Definition, name string) *server.ConsumerInfo {
	cfg := configOf(stream, g)
	metadata := map[string]string{"geomq.group": g.Name}
	maps.Copy(metadata, cfg.Metadata)
	if delete(metadata, group.OrderedMetadata); g.Ordered {
		metadata[group.OrderedMetadata] = "true"
	}
	cfg.Metadata = metadata
	total := &server.ConsumerInfo{Config: &cfg}
	if g.Client != nil {
		total.Created = time.Unix(0, g.Client.Created).UTC()
	}
	ctx, cancel := context.WithTimeout(ctx, groupLookupTimeout)
	defer cancel()
	progress := s.cfg.Catalog.Progress(g, stream.Log)
	infos := make([]*server.ConsumerInfo, len(progress))
	parallel(len(progress), func(i int) (err error) {
		if infos[i], err = s.backingInfo(ctx, progress[i].Log.Stream(), g.Name); err != nil || infos[i].Paused {
			infos[i] = s.remoteInfo(stream, g, progress[i])
		}
		return nil
	})
	for _, info := range infos {
		addCounts(total, info)
	}
	if one := s.session(stream, name); one != nil {
		total.NumWaiting = one.numWaiting()
	}
	if sender, err := s.cfg.Broker.Sender(); err == nil && cfg.DeliverSubject != "" {
		total.PushBound = sender.Bound(cfg.DeliverSubject, cfg.DeliverGroup)
	}
	return total
}

// remoteInfo returns the counts of a part on which another region works, from the position that it has reported.
func (s durables) remoteInfo(stream *Stream, g *group.Definition, p Progress) *server.ConsumerInfo {
	last := max(p.Done.Last(), p.Done.Floor())
	info := &server.ConsumerInfo{NumPending: p.Left}
	info.Delivered.Stream, info.AckFloor.Stream = uint64(last), uint64(p.Done.Floor())
	if n, ok := s.count(p.Log, g.Filter(), last); ok && p.Log.Log == stream.Log {
		info.NumPending, info.NumAckPending = n, int(uint64(last)-geo.Ranges(p.Done).Len())
	}
	return info
}

func addCounts(total, part *server.ConsumerInfo) {
	total.NumPending += part.NumPending
	total.NumAckPending += part.NumAckPending
	total.NumRedelivered += part.NumRedelivered
	addSequences(&total.Delivered, &part.Delivered)
	addSequences(&total.AckFloor, &part.AckFloor)
}

func addSequences(total, part *server.SequenceInfo) {
	total.Consumer += part.Consumer
	total.Stream += part.Stream
	if part.Last != nil && (total.Last == nil || part.Last.After(*total.Last)) {
		total.Last = part.Last
	}
}

// startOfGroup returns the start of a new group. It fails if a client's consumer has the group's name on any part.
func (s durables) startOfGroup(ctx context.Context, stream *Stream, cfg *server.ConsumerConfig, topics geo.Topics) (geo.Moment, error) {
	parts, err := s.readableParts(stream)
	if err != nil {
		return geo.Moment{}, err
	}
	short, cancel := context.WithTimeout(ctx, groupLookupTimeout)
	defer cancel()
	err = errors.Join(parallel(len(parts), func(i int) error {
		if info, err := s.backingInfo(short, parts[i].Stream(), cfg.Name); err == nil && !consumers.OfGroup(info.Config) {
			return refused("%s already has a consumer %s; use another name, or convert it: geomq group adopt %[2]s", parts[i], cfg.Name)
		}
		return nil
	})...)
	if err != nil {
		return geo.Moment{}, err
	}
	return s.requestedStart(ctx, stream, parts, cfg, topics)
}
