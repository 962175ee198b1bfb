package teams

import (
	"strings"

	"github.com/nats-io/nats.go"

	"geomq/broker/jsapi"
	"geomq/geo/group"
	"geomq/geo/later"
	"geomq/geo/refusals"
)

// Requests for a log's entries, and what is said of those, come here by imports of the logs' account, and are
// handed on there. What they ask for goes to the team without us, below its inbox. So whatever reply
// subject a team names, nothing is published but into its own account.

// fetches are requests for entries with a condition.
var fetches = group.FetchSubject("*")

// Reads tells whether a stream of a log may be read by who listens at inbox: a team's are known by it.
func (t *Teams) Reads(inbox, stream string) bool {
	of, is := strings.CutPrefix(inbox, inboxes)
	name, _, _ := strings.Cut(of, ".")
	team, _ := t.of(name)
	return !is || team.reads(stream)
}

// near are the subjects of requests for a log's entries, and of acknowledgements. In a cluster any broker's agent would hand them
// on, each by another way: a request could be at the consumer before the news of who listens at its inbox, and be dropped. So they
// are mapped below Teams.here, which only the agent of the client's own broker hears, and from there all go in their order.
func near(stream string) []string { return []string{nexts + stream + ".*", acks + stream + ".>"} }

// relayed are the subjects of a team that concern a log, as it publishes them or as they are mapped.
func (t *Teams) relayed(stream string) []string {
	all := []string{flowControl + stream + ".>"}
	if strings.Contains(stream, "@") { // a virtual stream has no direct gets
		all = append(all, directGets+stream, directGets+stream+".>")
	}
	for _, subject := range near(stream) {
		all = append(all, subject, t.here+subject)
	}
	return all
}

const (
	nexts       = jsapi.Prefix + jsapi.NextEndpoint
	directGets  = jsapi.Prefix + "DIRECT.GET."
	acks        = "$JS.ACK."
	flowControl = "$JS.FC."
)

// relay hands a message of a team on to a log, if it may.
func (t *Teams) relay(m *nats.Msg) {
	name, subject, _ := strings.Cut(strings.TrimPrefix(m.Subject, outboxes), ".")
	team, known := t.of(name)
	if !known {
		return
	}
	subject = strings.TrimPrefix(subject, t.here)
	on := &nats.Msg{Subject: subject, Data: m.Data, Header: m.Header}
	if m.Reply != "" {
		on.Reply = team.inbox() + m.Reply
	}
	if subject == refusals.RightsSubject {
		_ = t.conn.Publish(on.Reply, []byte(t.whyDenied(team, string(m.Data)))) // the client may be gone
		return
	}
	if consumer, found := strings.CutPrefix(subject, nexts); found {
		stream, consumer, _ := strings.Cut(consumer, ".")
		on.Subject = nexts + stream + "." + team.StoredConsumer(consumer)
	} else if !strings.HasPrefix(subject, directGets) && !strings.HasPrefix(subject, group.FetchSubject("")) {
		tokens := strings.SplitN(subject, ".", 5) // $JS, ACK or FC, the stream, the consumer
		if _, its := team.VisibleConsumer(tokens[3]); !its {
			return // somebody else's
		}
	}
	_ = t.conn.PublishMsg(on) // else the client asks again, as after any loss
}

// whyDenied returns why the team may not publish to a log's subject. It returns "" if the team may, or if no log has the subject.
func (t *Teams) whyDenied(team rights, subject string) string {
	subject = strings.TrimPrefix(subject, later.Before)
	switch {
	case team.writes(subject) || !t.own.InLog(subject):
		return ""
	case team.readOnly():
		return "this user may only read logs (rights: read in the users file)"
	}
	return "team " + team.Name + " may not publish to " + subject + "; add the topic to the team's publish list in the users file"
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
