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

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/consume/demand"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/sys"
)

// durables maps consumers to consumer groups: the durable ones, and those of shared.go.
type durables struct {
	api       *jsapi.Client
	broker    Broker
	catalog   Catalog
	consumers *consumers.Manager
	locks     *jsapi.Locks // by stored consumer name
	peers     *peers
	reader    *partReader
	sessions  *sessionTable
	wake      sys.Signal // requests maintenance now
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

// groupOf returns the group behind a consumer, or nil. If two regions have created a durable and an ephemeral consumer of
// one name at once, the durable one takes precedence.
func groupOf(catalog Catalog, stream *Stream, consumer string) *group.Definition {
	for _, name := range groupNames(stream, consumer) {
		if g := catalog.Group(name); consumerName(stream, g) == consumer {
			return g
		}
	}
	if g := catalog.Group(group.EphemeralName(stream.namespace(), consumer)); consumerName(stream, g) == consumer {
		return g
	}
	return nil
}

// groupsOf returns the consumer names of a stream's groups.
func groupsOf(catalog Catalog, stream *Stream) (names []string) {
	for _, g := range catalog.Groups() {
		if name := consumerName(stream, g); name != "" {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// isKnownGroup reports whether this broker knows a group of that name, even a deleted one.
func isKnownGroup(catalog Catalog, name string) bool {
	return slices.ContainsFunc(catalog.Groups(), func(g *group.Definition) bool { return g.Name == name })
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
		cfg.Name = g.Name
		cfg.Durable = g.Name
		cfg.MaxWaiting = server.JSWaitQueueDefaultMax
		if topics := stream.Topics.Intersect(g.Filter()); len(topics) == 1 {
			cfg.FilterSubject = string(topics[0])
		} else {
			cfg.FilterSubjects = topics.Strings()
		}
	}
	if g.Managed() {
		cfg.AckWait = g.AckWait
		cfg.BackOff = g.Backoff
		cfg.MaxDeliver = cmp.Or(g.MaxDeliver, -1)
		cfg.MaxAckPending = g.MaxAckPending
		cfg.InactiveThreshold = 0
	}
	return cfg
}

// putGroup creates or updates the group behind a consumer. existing may be nil.
func (s *durables) putGroup(
	ctx context.Context, r *apiRequest, existing *group.Definition, request *server.CreateConsumerRequest,
) (*group.Definition, error) {
	cfg := &request.Config
	topics, err := normalize(s.catalog, &r.Stream, cfg, request.Pedantic)
	if err != nil {
		return nil, err
	}
	pausedUntil := requestedPause(cfg)
	var name string
	switch {
	case existing == nil && cfg.Durable == "":
		name, err = s.nameEphemeralGroup(&r.Stream, cfg.Name)
		if err != nil {
			return nil, err
		}
	case existing == nil:
		name, err = s.nameGroup(&r.Stream, r.Consumer)
	default:
		var unchanged bool
		if unchanged, err = s.compare(&r.Stream, existing, request, topics); unchanged {
			return existing, nil
		}
		name = existing.Name
		if existing.Managed() {
			// An operator has configured the group, so only the push settings are taken from the request.
			old := configOf(&r.Stream, existing)
			old.DeliverSubject = cfg.DeliverSubject
			old.DeliverGroup = cfg.DeliverGroup
			old.Heartbeat = cfg.Heartbeat
			old.FlowControl = cfg.FlowControl
			old.MaxWaiting = 0
			cfg = &old
		}
	}
	g := newGroup(name, &r.Stream, cfg, topics)
	if err := cmp.Or(err, r.Caller.checkGroup(g)); err != nil {
		return nil, err
	}
	if !g.Ephemeral() && r.Caller.stored(r.Consumer) != r.Consumer {
		return nil, r.Caller.checkChange(r.Consumer)
	}
	if !s.peers.mayChangeGroups(r) {
		return nil, errNotLeader
	}
	var start geo.Moment
	if existing == nil {
		g.PausedUntil = pausedUntil
		if start, err = s.startOfGroup(ctx, &r.Stream, cfg, topics); err != nil {
			return nil, err
		}
	}
	if g.Client.Latest, err = s.latestOf(ctx, &r.Stream, existing, cfg); err != nil {
		return nil, err
	}
	err = s.catalog.PutGroup(ctx, existing, g, start)
	if err != nil && existing == nil && g.Ephemeral() && !isUnavailable(err) {
		return nil, localOnly(err) // a group cannot have these settings
	}
	if err != nil {
		return nil, err
	}
	s.awaitApplied(ctx, r, existing, g)
	if cfg.DeliverSubject != "" {
		go s.wakeOnSubscribe(cfg.DeliverSubject, cfg.DeliverGroup)
	}
	return g, nil
}

// latestOf returns the group.Client.Latest for a consumer. existing is its group, or nil.
func (s *durables) latestOf(ctx context.Context, stream *Stream, existing *group.Definition, cfg *server.ConsumerConfig) (map[string]geo.Offset, error) {
	if cfg.DeliverPolicy != server.DeliverLastPerSubject {
		return nil, nil
	}
	if existing != nil {
		return existing.Client.Latest, nil
	}
	ends, err := s.reader.ends(ctx, s.catalog.Parts(stream.Log))
	latest := map[string]geo.Offset{}
	for part, end := range ends {
		latest[part.Stream()] = end
	}
	return latest, err
}

// wakeOnSubscribe starts delivery to a push consumer without waiting for the next tick. Many clients subscribe right
// after they have created the consumer.
func (s *durables) wakeOnSubscribe(subject, queue string) {
	ctx, cancel := context.WithTimeout(context.Background(), tickInterval)
	defer cancel()
	for sys.Sleep(ctx, applyInterval) {
		sender, err := s.broker.Sender()
		if err == nil && sender.Bound(subject, queue) {
			s.wake.Notify()
			return
		}
	}
}

// applyTimeout limits the wait for a group's consumers after a change, and applyInterval separates their checks.
const applyTimeout, applyInterval = time.Second, 10 * time.Millisecond

// awaitApplied waits briefly until a change of a group is in effect at this broker, so that a pull that does not wait
// finds the right messages. old is nil for a new group.
func (s *durables) awaitApplied(ctx context.Context, r *apiRequest, old, g *group.Definition) {
	s.wake.Notify()
	if one := s.sessions.get(&r.Stream, r.Caller.stored(r.Consumer)); one != nil {
		one.tick()
	}
	wasReset := old != nil && !maps.Equal(old.Starts, g.Starts)
	now := time.Now()
	timeout := applyTimeout
	if old == nil || g.Ephemeral() || wasReset || g.Paused(now) {
		timeout = startTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	wasStopped := old == nil || old.Paused(now) || wasReset
	starts := wasStopped && !g.Paused(now)
	parts := s.catalog.Parts(r.Stream.Log)
	parallel(len(parts), func(i int) error {
		part := parts[i]
		sys.Poll(ctx, applyInterval, func() bool { return s.isApplied(ctx, part, g, starts && s.canDeliver(ctx, g, part)) })
		return nil
	})
}

// startTimeout replaces applyTimeout for a new or ephemeral group, whose client may fetch only once, for a reset, which
// takes about a second, and for a pause, after which no message may arrive.
const startTimeout = 3 * time.Second

// canDeliver reports whether a group's consumer on a part can start without waiting for another region.
func (s *durables) canDeliver(ctx context.Context, g *group.Definition, part geo.CommitLog) bool {
	progress := s.catalog.Progress(g, part.Log)
	at := slices.IndexFunc(progress, func(p Progress) bool { return p.Log == part })
	if at < 0 || !progress[at].Assigned {
		return false
	}
	if !g.Ephemeral() {
		return true
	}
	if startOn(g, part, "").Since != 0 { // the origin did not report the start
		return false
	}
	info, err := s.api.StreamInfo(ctx, part.Stream())
	return err == nil && geo.Offset(info.State.LastSeq) >= progress[at].Done.Floor()
}

// isApplied reports whether a group's consumer on a part has the group's settings, is paused if the group is, and delivers
// if it is to start. A consumer that cannot be queried is not waited for.
func (s *durables) isApplied(ctx context.Context, part geo.CommitLog, g *group.Definition, starts bool) bool {
	info, err := s.reader.consumers.Info(ctx, part, g.Name)
	if err != nil {
		return !starts || !jsapi.HasCode(err, jsapi.CodeConsumerNotFound)
	}
	if !info.Paused && (g.Paused(time.Now()) || s.reader.isOutdated(info, g, part)) {
		return false
	}
	if starts && (info.Paused || s.broker.Holds(part, g.Name)) {
		return false
	}
	return slices.Equal(jsapi.Filters(info.Config), g.FilterOn(part.Log)) && info.Config.MaxAckPending == g.InFlight()
}

// ackNoneWindow limits the messages in flight of a consumer with the ack policy none, which has no max_ack_pending. Its session
// acknowledges them.
const ackNoneWindow = 10_000

// newGroup returns the definition for a consumer with a normalized configuration.
func newGroup(name string, stream *Stream, cfg *server.ConsumerConfig, topics geo.Topics) *group.Definition {
	g := &group.Definition{
		Name: name, Scope: group.Once,
		Client: &group.Client{Stream: stream.namespace(), Consumer: cfg.Name, Config: marshal(cfg), Created: time.Now().UnixNano()},
	}
	g.SetFilter(topics)
	g.SetDelivery(cfg.AckWait, cfg.BackOff, cfg.MaxDeliver, cmp.Or(cfg.MaxAckPending, ackNoneWindow))
	if cfg.Metadata[group.OrderedMetadata] != "" {
		g.Ordered = true
		g.Window = g.MaxAckPending
		g.MaxAckPending = 1
	}
	if cfg.AckPolicy == server.AckNone {
		g.MaxDeliver = 0 // nothing is redelivered, so no dead-letter log is needed
	}
	if g.Ephemeral() {
		g.DropAfter = g.MaxDeliver
		g.MaxDeliver = 0
	}
	return g
}

// nameGroup returns the name for a new group.
func (s *durables) nameGroup(stream *Stream, consumer string) (string, error) {
	live := 0
	for _, g := range s.catalog.Groups() {
		if !g.Deleted && !g.Ephemeral() {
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
		if s.catalog.Group(name) == nil {
			return name, nil
		}
	}
	return "", refused("the consumer groups %s and %s belong to other streams; use another durable name", names[0], names[1])
}

// compare reports whether a group already serves a request. It returns an error if the group cannot be updated to do so.
func (s *durables) compare(
	stream *Stream, g *group.Definition, request *server.CreateConsumerRequest, topics geo.Topics,
) (unchanged bool, err error) {
	old, cfg := configOf(stream, g), &request.Config
	moved := old.DeliverSubject != "" && old.DeliverSubject != cfg.DeliverSubject
	if sender, err := s.broker.Sender(); moved && err == nil && sender.Bound(old.DeliverSubject, old.DeliverGroup) {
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
	removesPush := cfg.DeliverSubject == "" && old.DeliverSubject != ""
	switch {
	case len(jsapi.Filters(cfg)) > 0 && !slices.Equal(consumed, topics):
		return false, refused("an operator has configured the consumer group %s for %s, not %s; request that filter, or use another name", g.Name, consumed, topics)
	case cfg.AckPolicy != old.AckPolicy || cfg.HeadersOnly != old.HeadersOnly || removesPush:
		return false, refused("an operator has configured the consumer group %s with ack_policy %s, headers_only %t and deliver_subject %q; request that, or use another name",
			g.Name, old.AckPolicy, old.HeadersOnly, old.DeliverSubject)
	case cfg.DeliverSubject == old.DeliverSubject && cfg.DeliverGroup == old.DeliverGroup && cfg.Heartbeat == old.Heartbeat:
		return true, nil
	case g.Client != nil && g.Client.Stream != stream.namespace():
		return false, refused("the consumer group %s is in use on %s; on %s it can only be a pull consumer", g.Name, g.Client.Stream, stream.Name)
	}
	return false, nil
}

func (s *durables) deleteGroup(ctx context.Context, r *apiRequest, g *group.Definition) error {
	if g.Managed() {
		return forbidden("an operator manages the consumer group %s: use geomq group delete %[1]s", g.Name)
	}
	if err := r.Caller.checkGroup(g); err != nil {
		return err
	}
	if !s.peers.mayChangeGroups(r) {
		return errNotLeader
	}
	if err := s.catalog.DeleteGroup(ctx, g.Name); err != nil {
		return err
	}
	if one := s.sessions.get(&r.Stream, r.Caller.stored(r.Consumer)); one != nil {
		one.close(demand.ConsumerDeleted)
	}
	return nil
}

// metaGroup is the key of a group's name in the metadata of its durable consumer.
const metaGroup = "geomq.group"

// groupInfo returns the info of a durable consumer. Its counts are sums over the parts, whichever region works on them.
func (s *durables) groupInfo(ctx context.Context, stream *Stream, g *group.Definition, name string) *server.ConsumerInfo {
	cfg := configOf(stream, g)
	metadata := map[string]string{serverMetadata + metaGroup: g.Name}
	if g.Name != name && !g.Ephemeral() { // package client then needs the key; tools that compare metadata would try to remove it
		metadata[metaGroup] = g.Name
	}
	maps.Copy(metadata, cfg.Metadata)
	delete(metadata, group.OrderedMetadata)
	if g.Ordered {
		metadata[group.OrderedMetadata] = "true"
	}
	cfg.Metadata = metadata
	total := &server.ConsumerInfo{Config: &cfg}
	showPause(total, g.PausedUntil)
	if g.Client != nil {
		total.Created = time.Unix(0, g.Client.Created).UTC()
	}
	ctx, cancel := context.WithTimeout(ctx, groupLookupTimeout)
	defer cancel()
	progress := s.catalog.Progress(g, stream.Log)
	infos := make([]*server.ConsumerInfo, len(progress))
	parallel(len(progress), func(i int) error {
		infos[i] = s.reader.partInfo(ctx, stream, g, progress[i])
		return nil
	})
	for _, info := range infos {
		addCounts(total, info)
	}
	one := s.sessions.get(stream, name)
	if one != nil {
		total.NumWaiting = one.numWaiting()
	}
	total.PriorityGroups = one.priorityGroups(&cfg)
	if sender, err := s.broker.Sender(); err == nil && cfg.DeliverSubject != "" {
		total.PushBound = sender.Bound(cfg.DeliverSubject, cfg.DeliverGroup)
	}
	return total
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
func (s *durables) startOfGroup(ctx context.Context, stream *Stream, cfg *server.ConsumerConfig, topics geo.Topics) (geo.Moment, error) {
	parts, err := s.reader.readableParts(stream)
	if err != nil {
		return geo.Moment{}, err
	}
	short, cancel := context.WithTimeout(ctx, groupLookupTimeout)
	defer cancel()
	err = errors.Join(parallel(len(parts), func(i int) error {
		if info, err := s.consumers.Info(short, parts[i], cfg.Name); err == nil && !cursors.OfGroup(info.Config) {
			return refused("%s already has a consumer %s; use another name, or convert it: geomq group adopt %[2]s", parts[i], cfg.Name)
		}
		return nil
	})...)
	if err != nil {
		return geo.Moment{}, err
	}
	return s.reader.requestedStart(ctx, stream, parts, cfg, topics)
}
