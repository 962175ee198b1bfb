package tenants

import (
	"strings"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/geo"
	"geomq/geo/confirm"
	"geomq/geo/group"
	"geomq/geo/jserr"
	"geomq/geo/schedule"
	"geomq/geo/users"
)

// A team's pull requests and acks for logs arrive through imports of the logs' account, where the agent relays them.
// Deliveries go directly to the team, below its inbox prefix. Whatever reply subject a team names, messages are
// therefore published only into its own account.

// fetches is the subject of filtered fetch requests.
var fetches = group.FetchSubject("*")

// cancels, returns and deadLetters are the requests of a group's members. Their wildcards are the stream and the group.
var (
	cancels     = geo.Topic(group.CancelSubject("*", "*"))
	returns     = geo.Topic(group.ReturnSubject("*", "*"))
	deadLetters = geo.Topic(group.DeadLetterSubject("*", "*"))
)

// relayedRequests are the subjects that are relayed for every team, whatever its logs and groups.
var relayedRequests = []string{jserr.RightsSubject, confirm.Subject("*"), string(cancels), string(returns), string(deadLetters)}

// Of returns the team of the subscriber of inbox, which the inbox prefix identifies. It returns nil if the subscriber is
// not in a team's account, and a team without rights if that team was removed.
func (t *Teams) Of(inbox string) *users.Team {
	rest, inTeam := strings.CutPrefix(inbox, inboxes)
	if !inTeam {
		return nil
	}
	name, _, _ := strings.Cut(rest, ".")
	team, _ := t.of(name)
	return &team.Team
}

// Reads reports whether the subscriber of inbox may read a log's stream.
func (t *Teams) Reads(inbox, stream string) bool {
	team := t.Of(inbox)
	return team == nil || rights{*team}.reads(stream)
}

// Revoked reports whether a consumer on a part belongs to a team that may not read the part.
//
// Rights are checked when a request arrives, but a push consumer and a waiting pull request need no further request. Such a consumer
// therefore stops delivering. Deleting it would lose its position to a mistake in the users file.
func (t *Teams) Revoked(id geo.CommitLog, consumer string) bool {
	name, _, ofTeam := strings.Cut(consumer, "@")
	if !ofTeam {
		return false
	}
	team, known := t.of(name)
	return known && !team.reads(id.Stream()) // a removed team has no connections
}

// localSubjects returns the subjects of a log's pull requests and acks. If any broker's agent relayed them, a request
// could reach the consumer before the interest in its inbox and be dropped. They are therefore mapped below Teams.here,
// to which only the client's own broker subscribes, which preserves their order.
func localSubjects(stream string) []string {
	return []string{nexts + stream + ".*", acks + stream + ".>"}
}

// relayed returns a team's subjects for a log, both as published and as mapped.
func (t *Teams) relayed(stream string) []string {
	all := []string{flowControl + stream + ".>", directGets + stream, directGets + stream + ".>"}
	for _, subject := range localSubjects(stream) {
		all = append(all, subject, t.here+subject)
	}
	return all
}

const (
	nexts       = jsapi.Prefix + jsapi.NextEndpoint
	directGets  = jsapi.Prefix + jsapi.DirectGetEndpoint
	acks        = "$JS.ACK."
	flowControl = "$JS.FC."
)

// relay forwards a team's message to a log if the team has the right.
func (t *Teams) relay(m *nats.Msg) {
	name, subject, _ := strings.Cut(strings.TrimPrefix(m.Subject, outboxes), ".")
	team, known := t.of(name)
	if !known {
		return
	}
	subject = strings.TrimPrefix(subject, t.here)
	out := &nats.Msg{Subject: subject, Data: m.Data, Header: m.Header}
	if m.Reply != "" {
		out.Reply = team.inbox() + m.Reply
	}
	switch {
	case subject == jserr.RightsSubject:
		_ = t.conn.Publish(out.Reply, []byte(t.whyDenied(team, string(m.Data)))) // the client may be gone
		return
	case strings.HasPrefix(subject, nexts):
		stream, consumer, _ := strings.Cut(strings.TrimPrefix(subject, nexts), ".")
		out.Subject = nexts + stream + "." + team.StoredConsumer(consumer)
	case strings.HasPrefix(subject, acks), strings.HasPrefix(subject, flowControl):
		tokens := strings.SplitN(subject, ".", 5) // $JS, ACK or FC, the stream, the consumer
		if _, visible := team.VisibleConsumer(t.own.virtual.StoredName(tokens[3])); !visible {
			return // not this team's consumer
		}
	case cancels.Matches(subject), returns.Matches(subject), deadLetters.Matches(subject):
		tokens := strings.Split(subject, ".")
		stream, name := tokens[len(tokens)-2], tokens[len(tokens)-1]
		id, err := geo.ParseCommitLog(stream)
		if err != nil || !team.UsesGroup(name, id.Log) {
			why := "team " + team.Name + " may not use group " + name + " on " + stream + "; see its groups and read in the users file"
			_ = t.conn.Publish(out.Reply, []byte(why)) // the client may be gone
			return
		}
	default:
		// Direct gets are subscribed to only for readable streams. The responders of fetches and confirmations know the
		// logs concerned, and check the team that the reply subject identifies.
	}
	_ = t.conn.PublishMsg(out) // on failure the client repeats the request
}

// whyDenied returns why the team may not publish to a log's subject. It returns "" if the team may, or if no log has the subject.
func (t *Teams) whyDenied(team rights, subject string) string {
	subject = strings.TrimPrefix(subject, schedule.Before)
	if team.Publishes(subject) || !t.own.InLog(subject) {
		return ""
	}
	return team.denial(subject)
}

// denial explains that the team may not publish to a subject.
func (r rights) denial(subject string) string {
	if r.readOnly() {
		return "this user may only read logs (rights: read in the users file)"
	}
	return "team " + r.Name + " may not publish to " + subject + "; add the topic to the team's publish list in the users file"
}

// ReaderPrefixes returns a subject prefix for each team that may read a stream. A message that is published below such a
// prefix in the logs' account is delivered to the team's subscribers without the prefix.
func (t *Teams) ReaderPrefixes(stream string) (prefixes []string) {
	for _, team := range *t.known.Load() {
		if team.reads(stream) {
			prefixes = append(prefixes, team.inbox())
		}
	}
	return prefixes
}
