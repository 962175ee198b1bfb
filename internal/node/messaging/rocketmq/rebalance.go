package rocketmq

import (
	"maps"
	"slices"
	"sync"

	"geomq/internal/node/messaging/rocketmq/remoting"
)

// pullGroups has the members of the groups of pull consumers, which divide the queues among themselves. A client sends
// its heartbeats to every region, so all listeners have the same members without exchanging them.
type pullGroups struct {
	mu      sync.Mutex
	members map[pullGroupKey]map[*conn]string // the values are client IDs
}

type pullGroupKey struct{ user, group string }

// join adds a connection to a group.
func (p *pullGroups) join(c *conn, group, id string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := pullGroupKey{c.session.user, group}
	if p.members == nil {
		p.members = map[pullGroupKey]map[*conn]string{}
	}
	if p.members[key] == nil {
		p.members[key] = map[*conn]string{}
	}
	p.members[key][c] = id
	p.notify(key)
}

// leave removes a connection from a group.
func (p *pullGroups) leave(c *conn, group string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := pullGroupKey{c.session.user, group}
	delete(p.members[key], c)
	p.notify(key)
	if len(p.members[key]) == 0 {
		delete(p.members, key)
	}
}

// notify makes the members of a group rebalance. The caller must hold p.mu.
func (p *pullGroups) notify(key pullGroupKey) {
	for member := range p.members[key] {
		member.write(membersChanged(key.group))
	}
}

func membersChanged(group string) *remoting.Command {
	return &remoting.Command{Code: remoting.ConsumersChanged, Flag: remoting.FlagOneway, Fields: remoting.Fields{"consumerGroup": group}}
}

// ids returns the client IDs of a group's members.
func (p *pullGroups) ids(user, group string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Compact(slices.Sorted(maps.Values(p.members[pullGroupKey{user, group}])))
}
