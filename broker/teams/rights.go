package teams

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/confirm"
	"geomq/geo/group"
	"geomq/geo/later"
	"geomq/geo/states"
	"geomq/geo/users"
)

// Account is a team's at the embedded server, and names the folder of its streams.
func Account(team string) string { return accountPrefix + team }

const accountPrefix = "team-"

// rights are what a team may do to logs.
type rights struct{ users.Team }

// reads tells whether a stream is of a log that the team may read. Read-only users are denied the compacted
// logs, which hold buckets and control records.
func (r rights) reads(stream string) bool {
	id, err := geo.ParseCommitLog(stream)
	return err == nil && (r.readOnly() && !id.Compacted() || slices.Contains(r.Read, id.Log))
}

// readOnly reports whether this is the implicit team that reads every log and owns no streams.
func (r rights) readOnly() bool { return r.Name == users.Readers }

// works tells whether a consumer is that of a group of the team's.
func (r rights) works(consumer string) bool { return slices.Contains(r.Groups, consumer) }

// show has a consumer's info as the team knows it; false for those of others.
func (r rights) show(info *server.ConsumerInfo) bool {
	if info == nil {
		return false
	}
	name, its := r.VisibleConsumer(info.Name)
	if !its {
		return false
	}
	if info.Name = name; info.Config != nil {
		cfg := *info.Config
		cfg.Name, _ = r.VisibleConsumer(cfg.Name)
		cfg.Durable, _ = r.VisibleConsumer(cfg.Durable)
		cfg.DeliverSubject = strings.TrimPrefix(cfg.DeliverSubject, r.inbox())
		info.Config = &cfg
	}
	return true
}

// inbox stands in the logs' account in front of subjects of the team's: what is published there comes to
// who has subscribed to the rest.
func (r rights) inbox() string { return inboxes + r.Name + "." }

const inboxes = "geomq.to."

// outbox stands there in front of what the team publishes below $JS.
func (r rights) outbox() string { return outboxes + r.Name + "." }

const outboxes = "geomq.of."

// asks stands in the logs' account in front of subjects at which the team's producers answer questions.
func (r rights) asks() string { return "geomq.ask." + r.Name + "." }

// writes tells whether the team may publish to a subject.
func (r rights) writes(subject string) bool {
	return slices.ContainsFunc(r.Publish, func(t geo.Topic) bool { return t.Matches(subject) })
}

// publishes are its topics, and those by which messages wait to come there, without what lies in another one: a message
// is stored once for each that it fits.
func (r rights) publishes() (all []string) {
	topics := slices.Clone(r.Publish)
	for _, topic := range r.Publish {
		topics = append(topics, later.Before+topic)
	}
	for i, topic := range topics {
		if !slices.ContainsFunc(topics[:i], func(by geo.Topic) bool { return within(topic, by) }) &&
			!slices.ContainsFunc(topics[i+1:], func(by geo.Topic) bool { return within(topic, by) && topic != by }) {
			all = append(all, string(topic))
		}
	}
	return all
}

func within(topic, other geo.Topic) bool {
	return server.SubjectMatchesFilter(string(topic), string(other))
}

// imports are the subjects of the logs' account at which the team may publish: topics, and what package client
// asks geomq.
func (r rights) imports() []string {
	all := append(r.publishes(), confirm.Subject("*"), states.WellSubject+"*")
	for _, name := range r.Groups {
		all = append(all, group.BrokenOff("*", name), group.GiveUp("*", name))
	}
	return all
}
