package rocketmq

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/node/messaging/rocketmq/remoting"
	"geomq/internal/sys"
)

// Tools send a change of a consumer group to every region in turn, although the first has already made it in all regions.
// Each change is therefore complete, and can be repeated.

// topicGroup is a RocketMQ consumer group on one topic. It has a geomq group, commits of pull consumers, or both.
type topicGroup struct {
	name, consumers string
	// topic is the zero value for a geomq group that reads the dead letters of another consumer group.
	topic      topic
	log        geo.LogName
	definition *group.Definition // or nil
	commits    map[string]commit // by stream
}

// visibleGroups returns the groups that the user may consume, sorted by name.
func (a *adminAPI) visibleGroups(ctx context.Context) (groups []topicGroup, err error) {
	committers, err := a.server.cfg.Commits.all(ctx)
	if err != nil {
		return nil, err
	}
	byName := map[string]topicGroup{}
	for _, d := range a.node.Definitions() {
		if g, ok := asTopicGroup(a.node, d); ok {
			byName[g.name] = g
		}
	}
	for _, c := range committers {
		if t, err := lookupTopic(a.node, c.Topic); err == nil {
			log, _ := t.source(0)
			byName[c.Name] = topicGroup{name: c.Name, consumers: c.Consumers, topic: t, log: log, definition: byName[c.Name].definition, commits: c.Streams}
		}
	}
	team := a.session.team()
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if g := byName[name]; team.UsesGroup(name, g.log) {
			groups = append(groups, g)
		}
	}
	return groups, nil
}

// asTopicGroup returns false unless RocketMQ consumers would use the geomq group.
func asTopicGroup(node Node, d *group.Definition) (topicGroup, bool) {
	consumers, _, ok := strings.Cut(d.Name, groupSeparator)
	if !ok || d.Deleted {
		return topicGroup{}, false
	}
	g := topicGroup{name: d.Name, consumers: consumers, definition: d}
	if full := describedName(d); namePart(full) == consumers {
		g.consumers = full
	}
	prefix := strings.TrimRight(string(d.Topic), ".*>")
	name := topicOf(prefix)
	source, deadLetters := strings.CutPrefix(prefix, geo.DeadLetterPrefix)
	if deadLetters {
		name = deadLetterPrefix + g.consumers
	}
	t, err := lookupTopic(node, name)
	matches := err == nil && d.Name == groupName(consumers, name)
	if matches {
		g.topic = t
	}
	g.log = t.log.Name
	if deadLetters {
		g.log = geo.LogName(source).DeadLetterLog()
	}
	return g, matches || deadLetters
}

// describedName returns the description of a group's consumer. The listener stores the consumer group's name there,
// because the name of the geomq group may be abbreviated.
func describedName(d *group.Definition) string {
	var cfg struct{ Description string }
	if d.Client != nil {
		_ = json.Unmarshal(d.Client.Config, &cfg) // the broker has written it
	}
	return cfg.Description
}

// groupsOf returns the visible groups of a consumer group.
func (a *adminAPI) groupsOf(ctx context.Context, consumers string) ([]topicGroup, error) {
	groups, err := a.visibleGroups(ctx)
	return slices.DeleteFunc(groups, func(g topicGroup) bool { return !strings.HasPrefix(g.name, groupsOf(consumers)) }), err
}

// groupsOfTopic lists the consumer groups of a topic.
func (a *adminAPI) groupsOfTopic(ctx context.Context, name string) *remoting.Command {
	groups, err := a.visibleGroups(ctx)
	if err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	names := []string{}
	for _, g := range groups {
		if name != "" && g.topic.name == name {
			names = append(names, g.consumers)
		}
	}
	return jsonResponse(object{"groupList": names})
}

// changeableGroups returns the groups of a consumer group that the user may change. It refuses a user who may change none,
// whether or not any exists.
func (a *adminAPI) changeableGroups(ctx context.Context, consumers string) (groups []topicGroup, refusal *remoting.Command) {
	if consumers == "" {
		return nil, failure(remoting.SystemError, "the request names no consumer group")
	}
	team := a.session.team()
	owned := func(name string) bool { return strings.HasPrefix(name, groupsOf(consumers)) }
	if team != nil && (!team.CreateGroups || !slices.ContainsFunc(team.Groups, owned)) {
		return nil, failure(remoting.NoPermission, "user %s may not change consumer group %s; in the users file, list %sTOPIC in the team's groups and set create_groups: true",
			a.session.user, consumers, groupsOf(consumers))
	}
	groups, err := a.groupsOf(ctx, consumers)
	if err != nil {
		return nil, failure(remoting.SystemError, "%v", err)
	}
	return groups, nil
}

// endOfTime is after every message and every pause, and still fits in nanoseconds since 1970.
var endOfTime = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)

// updateGroup applies the only setting of a subscription group that has a counterpart: it pauses or resumes the groups.
// It creates none, because the request names no topic.
func (a *adminAPI) updateGroup(ctx context.Context, body []byte) *remoting.Command {
	settings := struct {
		GroupName     string
		ConsumeEnable bool
	}{ConsumeEnable: true}
	if err := json.Unmarshal(body, &settings); err != nil {
		return failure(remoting.SystemError, "invalid subscription group: %v", err)
	}
	groups, refusal := a.changeableGroups(ctx, settings.GroupName)
	if refusal != nil {
		return refusal
	}
	onlyCommits := func(g topicGroup) bool { return g.definition == nil }
	if !settings.ConsumeEnable && (len(groups) == 0 || slices.ContainsFunc(groups, onlyCommits)) {
		return failure(remoting.NoGroup, "consumer group %s cannot be disabled in %s: only a group of push consumers that has started can be", settings.GroupName, a.server.region)
	}
	for _, g := range slices.DeleteFunc(groups, onlyCommits) {
		var err error
		switch {
		case !settings.ConsumeEnable:
			_, err = a.session.js.PauseConsumer(ctx, string(g.log), g.name, endOfTime)
		case g.definition.Paused(time.Now()):
			_, err = a.session.js.ResumeConsumer(ctx, string(g.log), g.name)
		}
		if err != nil {
			return failure(remoting.SystemError, "update group %s in %s: %v", g.name, a.server.region, err)
		}
	}
	return success(nil)
}

// deleteGroup deletes the groups and the commits of a consumer group.
func (a *adminAPI) deleteGroup(ctx context.Context, consumers string) *remoting.Command {
	groups, refusal := a.changeableGroups(ctx, consumers)
	if refusal != nil {
		return refusal
	}
	for _, g := range groups {
		if g.definition != nil {
			err := a.session.js.DeleteConsumer(ctx, string(g.log), g.name)
			if err != nil && !errors.Is(err, jetstream.ErrConsumerNotFound) {
				return failure(remoting.SystemError, "delete group %s in %s: %v", g.name, a.server.region, err)
			}
		}
		if len(g.commits) > 0 {
			a.server.cfg.Commits.remove(g.consumers, g.topic.name)
		}
	}
	if err := a.flushCommits(ctx); err != nil {
		return failure(remoting.SystemError, "%v", err)
	}
	// In a cluster, another node may have made the change. The deletion of the dead-letter topic that follows must see it.
	wait, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	sys.Poll(wait, 10*time.Millisecond, func() bool {
		left, _ := a.groupsOf(ctx, consumers) // the commits are loaded
		return len(left) == 0
	})
	return success(nil)
}

// flushCommits waits until the changed commits are on disk.
func (a *adminAPI) flushCommits(ctx context.Context) error {
	a.server.cfg.Commits.Flush(ctx)
	if ctx.Err() != nil {
		return fmt.Errorf("%s has not stored the change yet; repeat the command", a.server.region)
	}
	return nil
}

// deleteTopic accepts the deletion of the two topics that mqadmin deletes after a consumer group.
func (a *adminAPI) deleteTopic(ctx context.Context, name string) *remoting.Command {
	if strings.HasPrefix(name, retryPrefix) { // it is always empty
		return success(nil)
	}
	consumers, ok := strings.CutPrefix(name, deadLetterPrefix)
	if !ok {
		return failure(remoting.Unsupported, "topics cannot be deleted, because they are subjects of a log; remove their messages with geomq log purge")
	}
	groups, refusal := a.changeableGroups(ctx, consumers)
	if refusal != nil {
		return refusal
	}
	if len(groups) > 0 {
		return failure(remoting.Unsupported, "topic %s exists as long as its consumer group; remove its messages with geomq group dead-letters drop", name)
	}
	return success(nil)
}
