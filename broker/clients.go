package broker

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/consumers"
	"geomq/broker/datafolder"
	"geomq/broker/gate"
	"geomq/broker/leafs"
	"geomq/broker/logins"
	"geomq/broker/members"
	"geomq/broker/own"
	"geomq/broker/streams"
	"geomq/broker/teams"
	"geomq/broker/wire"
	"geomq/geo"
	"geomq/geo/later"
	"geomq/geo/users"
)

// openGate makes what stands before all servers of the Broker.
func (b *Broker) openGate() {
	cfg := gate.Config{
		Name: b.cfg.Name, Cluster: b.cfg.Cluster, Server: b.server, Shut: b.cfg.Shut, Protected: b.cfg.Protected, SystemAccount: access.SystemAccount, Permit: b.cfg.Permit,
		Token: func(purpose string) string { return access.Token(b.cfg.Secret, purpose) },
		Wire:  b.engine.Wire, Closed: b.engine.Closed, Log: b.cfg.Log,
	}
	waiting := members.Config{Cluster: b.cfg.Cluster, Server: b.server, Dial: b.engine.Dial, IsGroup: b.cfg.IsGroup}
	if !b.cfg.clustered() {
		waiting.Groups = b.cfg.Groups
	}
	b.members = members.New(waiting)
	if !b.cfg.clustered() {
		cfg.Members = b.members
	}
	b.gate = gate.New(cfg)
}

// Shut keeps clients' publishes to topics from reaching their logs: they are
// answered with "no responders" and stored nowhere, while everything that is
// stored can still be read. What was let in before may still be stored
// (CommitLog.Fence waits for that). Every broker of a cluster shuts for the clients
// that are connected to it.
func (b *Broker) Shut(topics []geo.Topic) error {
	b.own.Take(topics)
	return b.gate.Shut(topics)
}

// Keep has clients' own streams leave topics alone that no log takes, and geomq hears.
func (b *Broker) Keep(topics []geo.Topic) { b.own.Take(topics) }

// OwnStream is a stream that a client has made for itself.
type OwnStream = own.Stream

// OwnStreams are clients' own, in this region alone, those of teams among them.
func (b *Broker) OwnStreams(ctx context.Context) ([]OwnStream, error) {
	all, err := b.own.List(ctx)
	for _, team := range b.teams.Names() {
		its, failed := b.own.ListOf(ctx, team, teams.Account(team))
		all, err = append(all, its...), errors.Join(err, failed)
	}
	return all, err
}

// ShutOwn keeps clients from making streams of their own, and from publishing to those that are there; why is
// told to who tries to make one.
func (b *Broker) ShutOwn(why string, streams []OwnStream) error {
	b.own.Shut(why)
	topics := topicsOf(streams)
	return errors.Join(b.gate.Shut(topics[""]), b.teams.Shut(topics))
}

// AdmitOwn lets them again.
func (b *Broker) AdmitOwn(streams []OwnStream) error {
	b.own.Shut("")
	return errors.Join(b.gate.Admit(topicsOf(streams)[""]), b.teams.Shut(nil))
}

// topicsOf are those of streams, by team.
func topicsOf(streams []OwnStream) map[string][]geo.Topic {
	topics := map[string][]geo.Topic{}
	for _, s := range streams {
		topics[s.Team] = append(topics[s.Team], s.Subjects...)
	}
	return topics
}

// Admit lets clients publish to topics again. Topics that aren't shut stay as
// they are. Those of logs with several queues are opened by Spread; a log that had
// several has one from here on. The error is Config.Permit's.
func (b *Broker) Admit(topics []geo.Topic) error { return b.gate.Admit(topics) }

// Spread lets clients publish to the topics of a log with several queues: each
// message goes to the queue that s says, or is answered with "no responders" while
// that one is fenced or away. What has no key passes by the queues that are said to
// be away. It holds until Shut, or until it is called again.
func (b *Broker) Spread(log geo.LogName, topics []geo.Topic, s geo.Spread, away ...geo.Queue) error {
	return b.gate.Spread(log, topics, s, away...)
}

// Withhold keeps these streams, and no others, from clients of this broker until it is
// called again; reason is a sentence for them. It counts from the next request on.
func (b *Broker) Withhold(streams []string, reason string) error {
	return b.gate.Withhold(streams, reason)
}

// TakeTurns has members of these groups wait until they are admitted, on every log, in
// addition to those that do already. A Broker that stands alone does so from its start on
// with Config.Groups. In a cluster it does nothing: members wait at the paused consumers.
func (b *Broker) TakeTurns(groups ...string) error { return b.gate.TakeTurns(groups...) }

// ProtectGroup keeps clients from reconfiguring the consumers of a group; see Config.IsGroup.
func (b *Broker) ProtectGroup(name string) error { return b.gate.Protect(name) }

// UnprotectGroup undoes ProtectGroup.
func (b *Broker) UnprotectGroup(name string) { b.gate.Unprotect(name) }

// LocalDurables lists the clients' durable consumers that this broker hosts on logs. It asks no other broker.
func (b *Broker) LocalDurables() ([]consumers.DurableName, error) {
	return consumers.LocalDurables(b.server())
}

// isGroup is Config.IsGroup, which may be nil.
func (b *Broker) isGroup(stream, name string) bool {
	return b.cfg.IsGroup != nil && b.cfg.IsGroup(stream, name)
}

// Clients are the names that programs have given their connections to this broker.
func (b *Broker) Clients() (names []string) {
	s := b.server()
	if s == nil {
		return nil
	}
	connected, err := s.Connz(&server.ConnzOptions{Account: datafolder.AppAccount, Limit: s.NumClients() + 1})
	if err != nil {
		return nil
	}
	for _, c := range connected.Conns {
		names = append(names, c.Name)
	}
	return names
}

// Reads tells whether a stream of a log may be read by who listens at inbox.
func (b *Broker) Reads(inbox, stream string) bool { return b.teams.Reads(inbox, stream) }

// Courier returns a Courier on the first of the streams that this broker has, or on any stream if there are none.
func (b *Broker) Courier(streams []string) (*Courier, error) {
	return b.courier.get(b.server(), streams)
}

// About has clients that ask for a stream's info find in its metadata what of says of the
// stream by then; nothing is added where that is nothing.
func (b *Broker) About(of func(stream string) map[string]string) { b.infos.About(of) }

// Monitoring is NATS's own, without what nobody is to know. While no server runs it tells of the last one.
func (b *Broker) Monitoring() http.Handler { return access.Monitoring(b.server) }

// Leaf is a NATS server that is attached as a leaf node.
type Leaf = leafs.Leaf

// Leafs are those that are attached to this broker. Topics are those of logs: which streams there take them,
// too, is told.
func (b *Broker) Leafs(ctx context.Context, topics []geo.Topic) ([]Leaf, error) {
	texts := make([]string, len(topics))
	for i, topic := range topics {
		texts[i] = string(topic)
	}
	return leafs.Look(ctx, b.api.Conn, b.server(), texts)
}

// ConfirmSubject is where clients' requests for confirmations arrive, followed by a stream's
// name. Whoever answers them does so by Conn.
const ConfirmSubject = access.ConfirmSubject

// AskProducer asks who calls himself so what is to become of a message to subject, wherever he is connected to this
// broker's cluster: also in the accounts of those teams that may publish to it. It returns the first answer, and waits
// for one until ctx ends, or nobody is called so; where there are teams that doesn't show.
func (b *Broker) AskProducer(ctx context.Context, name, subject string, question []byte) (answer []byte, err error) {
	inbox := nats.NewInbox()
	answers, err := b.api.Conn.SubscribeSync(inbox)
	if err != nil {
		return nil, err
	}
	defer func() { _ = answers.Unsubscribe() }() // fails only on a connection that is gone
	accounts := append(b.teams.Asks(name, subject), later.AskSubject(name))
	for _, at := range accounts {
		if err := b.api.Conn.PublishRequest(at, inbox, question); err != nil {
			return nil, err
		}
	}
	for {
		m, err := answers.NextMsgWithContext(ctx)
		if errors.Is(err, nats.ErrNoResponders) && len(accounts) > 1 { // in one of them
			continue
		}
		if err != nil {
			return nil, err
		}
		return m.Data, nil
	}
}

// LinkUser is the user name that goes with LinkPassword.
const LinkUser = access.Link

// LinkPassword is what a sink of another region needs to connect as LinkUser.
func LinkPassword(secret []byte) string { return access.Password(secret, access.Link) }

// OwnLinkPassword is what this process connects with as LinkUser to its own broker.
func (b *Broker) OwnLinkPassword() string { return access.Password(b.inner, access.Link) }

// Snippet is what makes any NATS cluster spread a log as an embedded broker does.
func Snippet(log geo.LogName, origin geo.Region, topics []geo.Topic, s geo.Spread, secret []byte) (string, error) {
	return streams.Snippet(log, origin, topics, s, secret)
}

// TakenIn is how many messages the server has taken in for its logs since it started. Who
// watches how fast they grow asks ten times a second: no message is sent for it.
func (b *Broker) TakenIn() (uint64, error) {
	told, err := b.server().AccountStatz(&server.AccountStatzOptions{Accounts: []string{datafolder.AppAccount}, IncludeUnused: true})
	if err != nil {
		return 0, err
	}
	if len(told.Accounts) != 1 {
		return 0, fmt.Errorf("the server of %s does not say what it has taken in", b.cfg.Name)
	}
	return uint64(told.Accounts[0].Received.Msgs), nil
}

// openLogins has all servers of the Broker ask who somebody is, if there are users, or keys that may change.
func (b *Broker) openLogins() {
	if b.cfg.Users == nil && len(b.cfg.Keys) == 0 && b.cfg.LeafListen == "" { // leaf nodes need access.ForLeaf
		return
	}
	b.logins = logins.New(logins.Config{
		Server: b.server, Account: teams.Account, Plain: access.Password(b.inner, access.Client), Keys: b.keys(), Log: b.cfg.Log,
		RequireCertificate: b.cfg.Identity != nil && b.cfg.Verify && !b.cfg.Optional,
	}, b.cfg.Users)
}

func (b *Broker) keys() [][]byte {
	if len(b.cfg.Keys) == 0 {
		return [][]byte{b.cfg.Secret}
	}
	return b.cfg.Keys
}

// SetKeys goes by other keys than Config.Keys, of which there were some, and cuts off who connected by one that is
// gone. Links come back at once.
func (b *Broker) SetKeys(keys [][]byte) {
	if b.logins != nil {
		b.logins.SetKeys(keys)
	}
}

// SetUsers goes by another directory than Config.Users, which is not nil, and cuts off whom that concerns. A
// Broker that was opened without users stays so. An error names teams that lack something; users count in any
// case.
func (b *Broker) SetUsers(directory *users.Directory) error {
	if b.cfg.Users == nil {
		return nil
	}
	err := b.teams.Set(directory.BrokerTeams()) // first, since who is cut off comes back at once
	b.logins.Set(directory)
	return err
}

// Plain is how geomq itself connects as clients do whom nobody has listed.
func (b *Broker) Plain(name string) wire.Config {
	cfg := b.engine.Wire()
	cfg.Name, cfg.User, cfg.Password = name, "", ""
	if b.cfg.Users != nil {
		cfg.User, cfg.Password = access.Client, access.Password(b.inner, access.Client)
	}
	return cfg
}

// Shown is the certificate of the link of another region that listens to a subject, and where it comes
// from; nil where that isn't known.
func (b *Broker) Shown(subject string) (address string, shown *x509.Certificate) {
	return b.engine.Shown(subject)
}

// Visitor is a program that came without being listed as a user.
type Visitor = logins.Visitor

// Visitors are those of the last day, the newest first.
func (b *Broker) Visitors() []Visitor {
	if b.cfg.Users == nil {
		return nil
	}
	return b.logins.Seen()
}

// SetBroadcast prepares the accounts of teams for the broadcast of these logs, and of no others. It must be called again
// after SetUsers.
func (b *Broker) SetBroadcast(logs map[geo.LogName]geo.Topics) error {
	return b.redirects.Set(b.teams, logs)
}
