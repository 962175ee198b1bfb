package virtual

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/consume/consumers"
	"geomq/broker/consume/cursors"
	"geomq/broker/consume/demand"
	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/group"
)

// consumerAPI serves the requests about consumers.
type consumerAPI struct {
	api        *jsapi.Client
	catalog    Catalog
	log        *slog.Logger
	ephemerals *ephemerals
	groups     *durables
	locks      *jsapi.Locks // by stored consumer name
	names      *streamNames
	peers      *peers
	reader     *partReader
	resolver   *resolver
}

// resolveFor is like resolve for the consumer that a request names. It checks that a team may use the group.
func (s *consumerAPI) resolveFor(ctx context.Context, r *apiRequest) (target, error) {
	t, err := s.resolver.resolve(ctx, &r.Stream, r.Caller.stored(r.Consumer))
	if t.group != nil && !t.group.Ephemeral() && r.Caller.stored(t.group.Name) != t.group.Name {
		return target{}, r.Caller.checkChange(t.group.Name)
	}
	return t, err
}

// orderedName matches the names that clients generate for ordered consumers: a NUID and a serial number.
var orderedName = regexp.MustCompile(`^[0-9A-Za-z]{22}_\d+$`)

func (s *consumerAPI) getConsumer(ctx context.Context, r *apiRequest) (any, error) {
	t, err := s.resolveFor(ctx, r)
	if err != nil && orderedName.MatchString(r.Consumer) && isUnavailable(err) {
		// Its cursors are probably on a failed broker. Recreating an ordered consumer is always safe, and nats.js
		// does so only after this error.
		return nil, server.NewJSConsumerNotFoundError()
	}
	if err != nil {
		return nil, err
	}
	if t.owner != "" {
		return s.peers.toOwner(ctx, t.owner, r)
	}
	if s.prioritizesElsewhere(r, t) {
		return s.peers.toLeader(ctx, r)
	}
	info, err := s.consumerInfo(ctx, r, t)
	return server.JSApiConsumerInfoResponse{Type: server.JSApiConsumerInfoResponseType, ConsumerInfo: info}, err
}

// consumerInfo returns the info of a consumer as the caller sees it.
func (s *consumerAPI) consumerInfo(ctx context.Context, r *apiRequest, t target) (info *server.ConsumerInfo, err error) {
	switch {
	case t.group != nil:
		info = s.groups.groupInfo(ctx, &r.Stream, t.group, r.Caller.stored(r.Consumer))
	case t.local != nil:
		info, err = s.ephemerals.ephemeralInfo(ctx, t.local)
	case t.native != nil:
		info = t.native
	default:
		err = server.NewJSConsumerNotFoundError()
	}
	if err != nil {
		return nil, err
	}
	cfg := *info.Config
	cfg.Name, cfg.DeliverSubject = r.Consumer, strings.TrimPrefix(cfg.DeliverSubject, r.Caller.Inbox)
	if cfg.Durable != "" {
		cfg.Durable = r.Consumer
	}
	info.Stream = r.Stream.Name
	info.Name = r.Consumer
	info.Config = &cfg
	info.TimeStamp = time.Now().UTC()
	return info, nil
}

func (s *consumerAPI) createConsumer(ctx context.Context, r *apiRequest) (any, error) {
	request, err := consumers.ParseCreate(&consumers.Request{Verb: r.Verb, Stream: r.Stream.Name, Name: r.Consumer, Filter: r.Filter, Body: r.Body})
	if err != nil {
		return nil, err
	}
	cfg := &request.Config
	r.Consumer = cfg.Name
	if err := s.prepare(r, cfg); err != nil {
		return nil, err
	}
	if strings.HasPrefix(r.Consumer, pagerPrefix) && cfg.MemoryStorage {
		adaptPager(cfg)
	}
	unlock := sync.OnceFunc(s.locks.Lock(cfg.Name))
	defer unlock()
	t, err := s.resolveFor(ctx, r)
	if err == nil && t.group == nil {
		err = r.Caller.checkName(r.Consumer)
	}
	if err == nil {
		err = s.checkReplicas(ctx, &r.Stream, t.group, cfg)
	}
	old := t.group
	switch {
	case err != nil:
	case t.owner != "":
		return s.peers.toOwner(ctx, t.owner, r)
	case t.native != nil:
		if err = consumers.Normalize(r.Stream.Name, cfg, request.Pedantic); err == nil {
			t.native, _, err = s.reader.consumers.Define(ctx, t.nativePart(), cursors.Definition{Config: *cfg, Action: request.Action})
		}
	case t == target{} && request.Action == server.ActionUpdate:
		err = cmp.Or[error](consumers.Normalize(r.Stream.Name, cfg, request.Pedantic), server.NewJSConsumerDoesNotExistError())
	default:
		t, err = s.putConsumer(ctx, r, t, request)
	}
	if err == errNotLeader {
		unlock()
		return s.groups.createAtLeader(ctx, r, old)
	}
	if errors.Is(err, group.ErrChanged) && ctx.Err() == nil {
		unlock()
		return s.createConsumer(ctx, r)
	}
	if err != nil {
		return nil, err
	}
	info, err := s.consumerInfo(ctx, r, t)
	if err == nil && len(cfg.FilterSubjects) > 0 && info.Config.FilterSubject != "" { // otherwise clients take the server for an old one
		info.Config.FilterSubject, info.Config.FilterSubjects = "", []string{info.Config.FilterSubject}
	}
	if t.local != nil {
		t.local.tick() // a push consumer starts to deliver, after its initial counts were read
	}
	return server.JSApiConsumerCreateResponse{Type: server.JSApiConsumerCreateResponseType, ConsumerInfo: info}, err
}

// checkReplicas refuses a consumer that asks for more copies than this region has. existing is its group, or nil. That may come from a
// region with more brokers, and its application repeats the request here after a failover.
func (s *consumerAPI) checkReplicas(ctx context.Context, stream *Stream, existing *group.Definition, cfg *server.ConsumerConfig) error {
	if cfg.Replicas <= 1 || (existing != nil && (existing.Managed() || configOf(stream, existing).Replicas == cfg.Replicas)) {
		return nil
	}
	parts, err := s.reader.parts(stream)
	if err != nil {
		return err
	}
	return s.reader.consumers.CheckReplicas(ctx, parts[0], cfg)
}

// putConsumer creates or updates a group or a local consumer. t is the existing one, if any.
func (s *consumerAPI) putConsumer(ctx context.Context, r *apiRequest, t target, request *server.CreateConsumerRequest) (target, error) {
	isDurable := t.group != nil && !t.group.Ephemeral()
	switch {
	case t.local != nil:
	case wantsEphemeralGroup(r, &request.Config) && !isDurable:
		g, err := s.groups.putEphemeralGroup(ctx, r, t.group, *request)
		if !errors.Is(err, errLocalOnly) {
			return target{group: g}, err
		}
		s.log.Info("creating a local consumer", "stream", r.Stream.Name, "consumer", request.Config.Name, "reason", err)
	case t.group != nil || request.Config.Durable != "":
		g, err := s.groups.putGroup(ctx, r, t.group, request)
		return target{group: g}, err
	}
	local, err := s.ephemerals.putEphemeral(ctx, r, t.local, request)
	return target{local: local}, err
}

// pagerPrefix begins the names of the durable consumers that nats stream view creates, reads once, and deletes.
const pagerPrefix = "stream_pager_"

// adaptPager makes such a consumer ephemeral. It fetches without waiting, and a new group would have only this region's
// messages until the other regions have handed their parts over.
func adaptPager(cfg *server.ConsumerConfig) {
	cfg.Durable = ""
	if cfg.OptStartSeq <= 1 { // otherwise the request would be taken for that of a resuming ordered consumer
		cfg.AckPolicy = server.AckNone // merges the parts by time
	}
}

// prepare checks the names and the deliver subject of a consumer, and translates them to the logs' account.
func (s *consumerAPI) prepare(r *apiRequest, cfg *server.ConsumerConfig) error {
	if strings.ContainsAny(r.Consumer, " \t\r\n\f.*>/\\") {
		return refused("the consumer name %q contains white space or one of . * > / \\", r.Consumer)
	}
	cfg.Name = r.Caller.stored(r.Consumer)
	if cfg.Durable != "" {
		cfg.Durable = cfg.Name
	}
	if cfg.DeliverSubject == "" {
		return nil
	}
	if !server.IsValidPublishSubject(cfg.DeliverSubject) {
		return server.NewJSConsumerDeliverToWildcardsError()
	}
	cfg.DeliverSubject = r.Caller.Inbox + cfg.DeliverSubject
	return s.names.checkInbox(cfg.DeliverSubject)
}

func (s *consumerAPI) deleteConsumer(ctx context.Context, r *apiRequest) (any, error) {
	unlock := sync.OnceFunc(s.locks.Lock(r.Caller.stored(r.Consumer)))
	defer unlock()
	t, err := s.resolveFor(ctx, r)
	if err == nil && t.group == nil && t != (target{}) {
		err = r.Caller.checkName(r.Consumer)
	}
	switch {
	case err != nil:
	case t.owner != "":
		return s.peers.toOwner(ctx, t.owner, r)
	case t.native != nil:
		err = s.reader.consumers.Remove(ctx, t.nativePart(), t.native.Name)
	case t.local != nil:
		s.ephemerals.deleteBacking(ctx, t.local.name, t.local.close(demand.ConsumerDeleted))
	case t.group != nil:
		if err = s.groups.deleteGroup(ctx, r, t.group); err == errNotLeader {
			unlock()
			return s.groups.deleteAtLeader(ctx, r, t.group)
		}
	default:
		err = server.NewJSConsumerNotFoundError()
	}
	return server.JSApiConsumerDeleteResponse{Type: server.JSApiConsumerDeleteResponseType, Success: true}, err
}

// listPage is the number of consumers on one page of a list.
const listPage = 64

// listConsumers serves CONSUMER.NAMES and CONSUMER.LIST.
func (s *consumerAPI) listConsumers(ctx context.Context, r *apiRequest) (any, error) {
	var request server.JSApiConsumersRequest
	if err := jsapi.Decode(r.Body, &request); err != nil {
		return nil, err
	}
	names, err := s.consumerNames(ctx, r)
	if err != nil {
		return nil, err
	}
	start := min(max(request.Offset, 0), len(names))
	page := server.ApiPaged{Total: len(names), Offset: start, Limit: listPage}
	names = names[start:min(start+listPage, len(names))]
	if r.Verb == "CONSUMER.NAMES" {
		return server.JSApiConsumerNamesResponse{Type: server.JSApiConsumerNamesResponseType, ApiPaged: page, Consumers: names}, nil
	}
	infos := make([]server.JSApiConsumerInfoResponse, len(names))
	parallel(len(names), func(i int) error {
		infoRequest := &apiRequest{Caller: r.Caller, Verb: "CONSUMER.INFO", Stream: r.Stream, Consumer: names[i]}
		response, err := s.getConsumer(ctx, infoRequest)
		return json.Unmarshal(encode(infoRequest, response, err), &infos[i])
	})
	list := server.JSApiConsumerListResponse{Type: server.JSApiConsumerListResponseType, ApiPaged: page, Consumers: []*server.ConsumerInfo{}}
	for i, info := range infos {
		if info.ConsumerInfo != nil {
			list.Consumers = append(list.Consumers, info.ConsumerInfo)
			continue
		}
		list.Total--
		if info.Error == nil || !isAbsent(info.Error) {
			list.Missing = append(list.Missing, names[i])
		}
	}
	return list, nil
}

// consumerNames returns the sorted names of the consumers that the caller sees: groups, ephemeral consumers of the
// stream, and durable consumers on this region's own part.
func (s *consumerAPI) consumerNames(ctx context.Context, r *apiRequest) ([]string, error) {
	parts, err := s.reader.parts(&r.Stream)
	if err != nil {
		return nil, err
	}
	infos, err := s.reader.consumers.Infos(ctx, parts[0])
	if err != nil {
		return nil, err
	}
	stored := groupsOf(s.catalog, &r.Stream)
	for _, info := range infos {
		backsEphemeral := info.Config.Metadata[cursors.MetaStream] == r.Stream.namespace()
		nativeDurable := isNativeDurable(info.Config, parts[0]) && !r.Stream.Partial
		if backsEphemeral || nativeDurable {
			stored = append(stored, info.Name)
		}
	}
	names := map[string]bool{}
	for _, name := range stored {
		if name, ok := r.Caller.visible(name); ok {
			names[name] = true
		}
	}
	return append([]string{}, slices.Sorted(maps.Keys(names))...), nil
}

func isNativeDurable(cfg *server.ConsumerConfig, part geo.CommitLog) bool {
	return cfg.Durable != "" && !cursors.OfGroup(cfg) && part.Queue == geo.SoleQueue
}
