package tenants

import (
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/datadir"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/states"
	"geomq/geo/users"
)

// Account returns the name of a team's account, which is also the directory of its streams.
func Account(team string) string { return accountPrefix + team }

const accountPrefix = "team-"

// rights are a team's permissions for logs.
type rights struct{ users.Team }

// reads reports whether the team may read a log's stream. Read-only users are denied the compacted logs, which hold
// buckets and control records.
func (r rights) reads(stream string) bool {
	id, err := geo.ParseCommitLog(stream)
	if err != nil || (r.readOnly() && id.Compacted()) {
		return false
	}
	return r.Reads(id.Log)
}

// readOnly reports whether this is the implicit team that reads every log and owns no streams.
func (r rights) readOnly() bool { return r.Name == users.Readers }

// hasGroup reports whether consumer is the name of one of the team's groups.
func (r rights) hasGroup(consumer string) bool { return slices.Contains(r.Groups, consumer) }

// rewrite converts a consumer info to the team's names. It returns false for another team's consumer.
func (r rights) rewrite(info *server.ConsumerInfo) bool {
	if info == nil {
		return false
	}
	name, visible := r.VisibleConsumer(info.Name)
	if !visible {
		return false
	}
	info.Name = name
	if info.Config != nil {
		cfg := *info.Config
		cfg.Name, _ = r.VisibleConsumer(cfg.Name)
		cfg.Durable, _ = r.VisibleConsumer(cfg.Durable)
		cfg.DeliverSubject = strings.TrimPrefix(cfg.DeliverSubject, r.inbox())
		info.Config = &cfg
	}
	return true
}

// inbox returns the prefix in the logs' account below which messages are delivered to the team.
func (r rights) inbox() string { return inboxes + r.Name + "." }

const inboxes = "geomq.to."

// Locate returns the account and the subject at which an inbox of the logs' account is subscribed.
func Locate(inbox string) (account, subject string) {
	rest, ofTeam := strings.CutPrefix(inbox, inboxes)
	if !ofTeam {
		return datadir.AppAccount, inbox
	}
	team, subject, _ := strings.Cut(rest, ".")
	return Account(team), subject
}

// outbox returns the prefix in the logs' account below which the team's $JS messages arrive.
func (r rights) outbox() string { return outboxes + r.Name + "." }

const outboxes = "geomq.of."

// checkPrefix returns the prefix in the logs' account below which the team's producers receive transaction checks.
func (r rights) checkPrefix() string { return "geomq.ask." + r.Name + "." }

// publishes returns the team's topics and their subjects for delayed messages. It omits those covered by another,
// because a message is stored once per matching import.
func (r rights) publishes() (all []string) {
	topics := slices.Clone(r.Publish)
	for _, topic := range r.Publish {
		topics = append(topics, schedule.Before+topic)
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

// imports returns the subjects of the logs' account to which the team may publish: its topics, and the health check of
// package client. Requests that concern a log are relayed instead, so that the team's rights to that log are checked.
func (r rights) imports() []string { return append(r.publishes(), states.WellSubject+"*") }
