package rocketmq

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/feature/rocketmq/remoting"
)

// nameServer handles the requests about topics and brokers, from clients and from mqadmin.
type nameServer struct{ *conn }

func (n nameServer) handle(req *request) *remoting.Command {
	ctx, cancel := context.WithTimeout(n.ctx, requestTimeout)
	defer cancel()
	switch req.Code {
	case remoting.ClusterInfo:
		return n.clusterInfo()
	case remoting.QueryAssignment:
		return n.assignment(req)
	case remoting.TopicList:
		return n.topics(ctx)
	case remoting.BrokerStatus:
		return brokerStatus(ctx, n.conn)
	case remoting.BrokerRates: // rocketmq-exporter logs every other code as an error
		return failure(remoting.SystemError, "geomq keeps no rates for each topic and group; use its Prometheus metrics")
	case remoting.TopicConfig:
		return offsetReports(n).topicConfig(req.Fields["topic"])
	case remoting.TopicStats:
		return offsetReports(n).topicStats(ctx, req.Fields["topic"])
	case remoting.ConsumeStats:
		return offsetReports(n).progress(ctx, req.Fields)
	case remoting.GroupsOfTopic:
		return groupAdmin(n).listOfTopic(ctx, req.Fields["topic"])
	case remoting.UpdateGroup:
		return groupAdmin(n).update(ctx, req.Body)
	case remoting.DeleteGroup:
		return groupAdmin(n).delete(ctx, req.Fields["groupName"])
	case remoting.DeleteTopic, remoting.DeleteRoute:
		return groupAdmin(n).deleteTopic(ctx, req.Fields["topic"])
	case remoting.DeleteSetting: // the last step of deleting a topic; the name server has no settings
		return success(nil)
	case remoting.ResetOffset:
		return groupReset(n).reset(ctx, req.Fields)
	case remoting.ConsumerConnection:
		return consumerConnections(n.conn, req.Fields["consumerGroup"])
	case remoting.QueryMessage:
		return messageFinder(n).query(ctx, req.Fields)
	case remoting.ViewMessage:
		return messageFinder(n).view(ctx, req.Fields.Int("offset"))
	case remoting.UpdateTopic: // a topic exists as soon as a log stores its subjects
		if _, err := lookupTopic(n.node, req.Fields["topic"]); err != nil {
			return failure(remoting.NoTopic, "%v", err)
		}
		return success(nil)
	}
	return failure(remoting.Unsupported, "geomq does not support request %d; use the geomq command to manage logs, groups and users", req.Code)
}

// brokers returns the route of a topic. The topics that clients use internally have one queue in every region, but that for
// replies only in the region that received the request.
func (n nameServer) brokers(req *request, name string, home geo.Region) ([]broker, error) {
	var t topic // stays zero for an internal topic
	regions := n.node.Config().Regions
	requester, isReply := strings.CutSuffix(name, "_REPLY_TOPIC")
	switch {
	case isReply && slices.Contains(regions, geo.Region(requester)):
		regions = []geo.Region{geo.Region(requester)}
		home = ""
	case name == "TBW102" || strings.HasPrefix(name, retryPrefix):
		home = ""
	default:
		found, err := lookupRoutedTopic(n.node, name)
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
			queues[region] = max(n.node.Spread(t.log, region).Queues, 1)
		}
	}
	route := n.server.routes.listeners().brokers(queues, n.node.States(), home, func(serving geo.Region) geo.Region {
		if t.name == "" || t.isDeadLetters() {
			return serving
		}
		return n.server.acceptingRegion(serving, &t.log, true)
	})
	if t.name == "" {
		return route, nil
	}
	for i, b := range route {
		if b.read > 0 { // closed queues stay readable
			route[i].read = max(b.read, len(t.readQueues(n.node, geo.Region(b.name))))
		}
	}
	if namesBrokers(req.Command) {
		route = n.server.withReplicas(route, t, regions)
	}
	return route, nil
}

func (b broker) data() object {
	return object{"cluster": clusterName, "brokerName": b.name, "brokerAddrs": object{"0": b.address}}
}

func (n nameServer) route(req *request) *remoting.Command {
	const writable, readable = 2, 4
	brokers, err := n.brokers(req, req.Fields["topic"], n.home(req))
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

func (n nameServer) clusterInfo() *remoting.Command {
	brokers, _ := n.brokers(nil, "TBW102", "") // it always exists
	addresses, names := object{}, []string{}
	for _, b := range brokers {
		if b.read > 0 {
			addresses[b.name], names = b.data(), append(names, b.name)
		}
	}
	return jsonResponse(object{"brokerAddrTable": addresses, "clusterAddrTable": object{clusterName: names}})
}

// assignment assigns all queues to a client that leaves the choice to the broker, in pull mode so that it does not use POP.
func (n nameServer) assignment(req *request) *remoting.Command {
	var body struct{ Topic string }
	_ = json.Unmarshal(req.Body, &body) // the empty topic does not exist
	brokers, err := n.brokers(req, body.Topic, "")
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
func (n nameServer) topics(ctx context.Context) *remoting.Command {
	names := map[string]bool{}
	add := func(subject string) {
		name, _ := splitSubject(subject)
		if _, err := lookupTopic(n.node, name); err == nil {
			names[name] = true
		}
	}
	groups, err := groupAdmin(n).visible(ctx)
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	for _, g := range groups {
		names[retryPrefix+g.consumers] = true
		if g.topic.prefix != "" {
			names[g.topic.name] = true
		}
	}
	for _, log := range n.node.Config().Logs {
		if !slices.Contains(log.Regions, n.server.region) {
			continue
		}
		if _, err := n.session.js.Stream(ctx, string(log.Name)); err != nil {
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
			for _, id := range n.node.Spread(log, origin).CommitLogs(log.Name, origin) {
				subjects, err := n.subjects(ctx, id)
				if err != nil {
					return failure(remoting.SystemError, "list the subjects of %s in %s: %v", id, n.server.region, err)
				}
				for subject := range subjects {
					add(subject)
				}
			}
		}
	}
	return jsonResponse(object{"topicList": append([]string{}, slices.Sorted(maps.Keys(names))...)})
}

func (n nameServer) subjects(ctx context.Context, id geo.CommitLog) (map[string]uint64, error) {
	stream, err := n.session.js.Stream(ctx, id.Stream())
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
