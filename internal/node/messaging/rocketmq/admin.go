package rocketmq

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// adminAPI serves the requests of operators' tools with the rights of one user.
type adminAPI struct {
	server  *Server
	node    Node
	session *session
	local   netip.AddrPort // the address at which the tool has reached the listener
}

// serveAdmin handles the requests about topics, brokers and groups, from clients and from mqadmin.
func (c *conn) serveAdmin(req *request) *remoting.Command {
	a := &adminAPI{server: c.server, node: c.node, session: c.session, local: c.local}
	ctx, cancel := context.WithTimeout(c.ctx, requestTimeout)
	defer cancel()
	switch req.Code {
	case remoting.ClusterInfo:
		return c.server.clusterInfo()
	case remoting.QueryAssignment:
		return c.server.assignment(req)
	case remoting.TopicList:
		return a.topics(ctx)
	case remoting.BrokerStatus:
		return brokerStatus(ctx, c)
	case remoting.BrokerRates: // rocketmq-exporter logs every other code as an error
		return failure(remoting.SystemError, "geomq keeps no rates for each topic and group; use its Prometheus metrics")
	case remoting.TopicConfig:
		return a.topicConfig(req.Fields["topic"])
	case remoting.TopicStats:
		return a.topicStats(ctx, req.Fields["topic"])
	case remoting.ConsumeStats:
		return a.progress(ctx, req.Fields)
	case remoting.GroupsOfTopic:
		return a.groupsOfTopic(ctx, req.Fields["topic"])
	case remoting.UpdateGroup:
		return a.updateGroup(ctx, req.Body)
	case remoting.DeleteGroup:
		return a.deleteGroup(ctx, req.Fields["groupName"])
	case remoting.DeleteTopic, remoting.DeleteRoute:
		return a.deleteTopic(ctx, req.Fields["topic"])
	case remoting.DeleteSetting: // the last step of deleting a topic; the name server has no settings
		return success(nil)
	case remoting.ResetOffset:
		return a.resetGroup(ctx, req.Fields)
	case remoting.ConsumerConnection:
		return consumerConnections(c, req.Fields["consumerGroup"])
	case remoting.QueryMessage:
		return a.queryMessages(ctx, req.Fields)
	case remoting.ViewMessage:
		return a.viewMessage(ctx, req.Fields.Int("offset"))
	case remoting.UpdateTopic: // a topic exists as soon as a log stores its subjects
		if _, err := lookupTopic(c.node, req.Fields["topic"]); err != nil {
			return failure(remoting.NoTopic, "%v", err)
		}
		return success(nil)
	}
	return failure(remoting.Unsupported, "geomq does not support request %d; use the geomq command to manage logs, groups and users", req.Code)
}

// brokers returns the route of a topic. The topics that clients use internally have one queue in every region, but that for
// replies only in the region that received the request.
func (s *Server) brokers(req *request, name string, home geo.Region) ([]broker, error) {
	var t topic // stays zero for an internal topic
	regions := s.cfg.Node.Config().Regions
	requester, isReply := strings.CutSuffix(name, "_REPLY_TOPIC")
	switch {
	case isReply && slices.Contains(regions, geo.Region(requester)):
		regions = []geo.Region{geo.Region(requester)}
		home = ""
	case name == "TBW102" || strings.HasPrefix(name, retryPrefix):
		home = ""
	default:
		found, err := lookupRoutedTopic(s.cfg.Node, name)
		if err != nil {
			return nil, err
		}
		t = found
		if !t.isDeadLetters() {
			regions = t.log.Regions
		}
	}
	queues := map[geo.Region]int{}
	for _, region := range regions {
		queues[region] = t.queues()
		if t.prefix != "" {
			queues[region] = max(s.cfg.Node.Spread(t.log, region).Queues, 1)
		}
	}
	route := s.routes.listeners().brokers(queues, s.cfg.Node.States(), home, func(serving geo.Region) geo.Region {
		if t.name == "" || t.isDeadLetters() {
			return serving
		}
		return s.acceptingRegion(serving, &t.log, true)
	})
	if t.name == "" {
		return route, nil
	}
	for i, b := range route {
		if b.read > 0 { // closed queues stay readable
			route[i].read = max(b.read, len(t.readQueues(s.cfg.Node, geo.Region(b.name))))
		}
	}
	if namesBrokers(req.Command) {
		route = s.withReplicas(route, t, regions)
	}
	return route, nil
}

func (b broker) data() object {
	return object{"cluster": clusterName, "brokerName": b.name, "brokerAddrs": object{"0": b.address}}
}

func (s *Server) route(req *request, home geo.Region) *remoting.Command {
	const writable, readable = 2, 4
	brokers, err := s.brokers(req, req.Fields["topic"], home)
	if err != nil {
		return failure(remoting.NoTopic, "%v", err)
	}
	addresses, queues := []object{}, []object{}
	for _, b := range brokers {
		addresses = append(addresses, b.data())
		queues = append(queues, object{
			"brokerName": b.name, "perm": min(b.write, 1)*writable | min(b.read, 1)*readable, "readQueueNums": cmp.Or(b.read, b.write), "writeQueueNums": b.write,
		})
	}
	return jsonResponse(object{"brokerDatas": addresses, "queueDatas": queues, "filterServerTable": object{}})
}

func (s *Server) clusterInfo() *remoting.Command {
	brokers, _ := s.brokers(nil, "TBW102", "") // it always exists
	addresses, names := object{}, []string{}
	for _, b := range brokers {
		if b.read > 0 {
			addresses[b.name], names = b.data(), append(names, b.name)
		}
	}
	return jsonResponse(object{"brokerAddrTable": addresses, "clusterAddrTable": object{clusterName: names}})
}

// assignment assigns all queues to a client that leaves the choice to the broker, in pull mode so that it does not use POP.
func (s *Server) assignment(req *request) *remoting.Command {
	var body struct{ Topic string }
	_ = json.Unmarshal(req.Body, &body) // the empty topic does not exist
	brokers, err := s.brokers(req, body.Topic, "")
	if err != nil {
		return failure(remoting.NoTopic, "%v", err)
	}
	all := []object{}
	for _, b := range brokers {
		for queue := range b.read {
			all = append(all, object{"mode": "PULL", "messageQueue": object{"topic": body.Topic, "brokerName": b.name, "queueId": queue}})
		}
	}
	return jsonResponse(object{"messageQueueAssignments": all})
}

// topics lists the topics of the logs that the user may read: those that a log names, and those below topicPrefix that
// have messages or groups in this region. Tools find the consumer groups by their retry topics.
func (a *adminAPI) topics(ctx context.Context) *remoting.Command {
	names := map[string]bool{}
	add := func(subject string) {
		name, _ := splitSubject(subject)
		if _, err := lookupTopic(a.node, name); err == nil {
			names[name] = true
		}
	}
	groups, err := a.visibleGroups(ctx)
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	for _, g := range groups {
		names[retryPrefix+g.consumers] = true
		if g.topic.prefix != "" {
			names[g.topic.name] = true
		}
	}
	for _, log := range a.node.Config().Logs {
		if !slices.Contains(log.Regions, a.server.region) {
			continue
		}
		if _, err := a.session.js.Stream(ctx, string(log.Name)); err != nil {
			continue // the user may not read it
		}
		for _, filter := range log.Topics {
			if name, _ := splitSubject(string(filter)); name != "" && !strings.HasPrefix(string(filter), topicPrefix) {
				add(string(filter))
			}
		}
		if !geo.Topics(log.Topics).Overlaps(topicPrefix + ">") {
			continue
		}
		for _, origin := range log.Regions {
			for _, id := range a.node.Spread(log, origin).CommitLogs(log.Name, origin) {
				subjects, err := a.subjects(ctx, id)
				if err != nil {
					return failure(remoting.SystemError, "list the subjects of %s in %s: %v", id, a.server.region, err)
				}
				for subject := range subjects {
					add(subject)
				}
			}
		}
	}
	return jsonResponse(object{"topicList": append([]string{}, slices.Sorted(maps.Keys(names))...)})
}

func (a *adminAPI) subjects(ctx context.Context, id geo.CommitLog) (map[string]uint64, error) {
	stream, err := a.session.js.Stream(ctx, id.Stream())
	if errors.Is(err, jetstream.ErrStreamNotFound) { // a replica that has not been created yet
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	info, err := stream.Info(ctx, jetstream.WithSubjectFilter(topicPrefix+">"))
	if err != nil {
		return nil, err
	}
	return info.State.Subjects, nil
}
