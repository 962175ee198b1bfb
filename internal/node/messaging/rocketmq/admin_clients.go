package rocketmq

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"sync"

	"geomq/geo/users"
	"geomq/internal/node/messaging/rocketmq/remoting"
)

// clientInfo is what a client's last heartbeat said about it.
type clientInfo struct {
	id, language string
	version      int
	groups       []consumerData // never modified
}

// consumes reports whether the client shares the messages of a geomq group.
func (info clientInfo) consumes(group string) bool {
	for _, g := range info.groups {
		for _, data := range g.SubscriptionDataSet {
			if g.MessageModel != "BROADCASTING" && groupName(g.GroupName, data.Topic) == group {
				return true
			}
		}
	}
	return false
}

// presence holds the clientInfo of a connection for other connections to read.
type presence struct {
	mu   sync.Mutex
	info clientInfo
}

func (p *presence) update(info clientInfo) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.info = info
}

func (p *presence) leave(consumers string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.info.groups = slices.DeleteFunc(slices.Clone(p.info.groups), func(g consumerData) bool { return g.GroupName == consumers })
}

func (p *presence) get() clientInfo {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.info
}

// registered returns the connections that have sent a heartbeat, by user and client ID.
func registered(s *Server) (conns []*conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, address := range slices.Sorted(maps.Keys(s.clients)) {
		conns = append(conns, s.clients[address])
	}
	return conns
}

// seesClientsOf reports whether a user of one team may list the clients of another. A user with all rights has no team.
func seesClientsOf(viewer, owner *users.Team) bool {
	return viewer == nil || (owner != nil && owner.Name == viewer.Name)
}

// consumerConnections lists the clients of a consumer group. Clients send heartbeats to every region, so one listener knows all.
func consumerConnections(viewer *conn, consumers string) *remoting.Command {
	var connections []object
	response, subscriptions := object{}, object{}
	for _, c := range registered(viewer.server) {
		info := c.presence.get()
		i := slices.IndexFunc(info.groups, func(g consumerData) bool { return namePart(g.GroupName) == namePart(consumers) })
		if i < 0 || !seesClientsOf(viewer.session.team(), c.session.team()) {
			continue
		}
		g := info.groups[i]
		connections = append(connections, object{"clientId": info.id, "clientAddr": c.remote.String(), "language": cmp.Or(info.language, "OTHER"), "version": max(info.version, 0)})
		response["consumeType"] = g.ConsumeType
		response["messageModel"] = g.MessageModel
		response["consumeFromWhere"] = g.ConsumeFromWhere
		for _, data := range g.SubscriptionDataSet {
			subscriptions[data.Topic] = object{"topic": data.Topic, "subString": data.SubString, "expressionType": data.ExpressionType, "tagsSet": tagsOf(data)}
		}
	}
	if len(connections) == 0 {
		return failure(remoting.NoConsumer, "no client of consumer group %s that you may see is connected to %s", consumers, viewer.server.region)
	}
	response["connectionSet"] = connections
	response["subscriptionTable"] = subscriptions
	return jsonResponse(response)
}

// hasPullConsumers reports whether a client that may commit the offsets of a group is connected.
func hasPullConsumers(s *Server, g topicGroup) bool {
	pulls := func(data consumerData) bool {
		return data.ConsumeType == "CONSUME_ACTIVELY" && namePart(data.GroupName) == namePart(g.consumers)
	}
	return slices.ContainsFunc(registered(s), func(c *conn) bool {
		return slices.ContainsFunc(c.presence.get().groups, pulls) && c.session.team().UsesGroup(g.name, g.log)
	})
}

// tagsOf returns the tags that a subscription names. Tools use them to show that a group has filtered out a message.
func tagsOf(data subscriptionData) []string {
	tags := []string{}
	if data.ExpressionType == "SQL92" {
		return tags
	}
	for tag := range strings.SplitSeq(data.SubString, "||") {
		if tag = strings.TrimSpace(tag); tag != "" {
			tags = append(tags, tag)
		}
	}
	return tags
}
