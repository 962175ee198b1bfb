package broker

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/access/tenants"
	"geomq/broker/consume/consumers"
	"geomq/broker/log/gate"
	"geomq/broker/server/datadir"
	"geomq/broker/server/embedded"
	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/schedule"
	"geomq/geo/users"
)

// openGate creates the gate, which outlives server restarts.
func (b *Broker) openGate(ctx context.Context) {
	cfg := gate.Config{
		Name: b.cfg.Name, Cluster: b.cfg.Cluster, Server: b.server, Shut: b.cfg.Shut, Protected: b.cfg.Protected, SystemAccount: access.SystemAccount, Permit: b.cfg.Permit,
		Token: b.token,
		Wire:  b.engine.Wire, Closed: b.engine.Closed, Log: b.cfg.Log,
	}
	cfg.Clustered = b.cfg.clustered()
	cfg.HeldReads = b.cfg.HeldReads
	cfg.Background = context.WithoutCancel(ctx)
	b.gate = gate.New(cfg)
	b.gate.HoldMembers(b.cfg.Groups...)
}

// Block blocks client publishes to topics. They get a "no responders" error and are not stored, while reads continue.
// Messages that were already accepted may still be stored; CommitLog.Fence waits for those. In a cluster, each broker
// blocks only its own clients.
func (b *Broker) Block(topics []geo.Topic) error {
	b.own.Reserve(topics)
	return b.gate.Block(topics)
}

// SetDeposed says whether this broker has lost the lease of its region's master. Publishes that were accepted before Block, and have
// waited for a stalled disk, are then dropped. Those that are already being written get no acknowledgement, because the next master
// does not have them.
func (b *Broker) SetDeposed(deposed bool) {
	b.deposed.Store(deposed)
	if deposed {
		b.store.DiscardQueued()
	}
}

// OwnStreams lists the streams that clients, including teams, have created in this region.
func (b *Broker) OwnStreams(ctx context.Context) ([]tenants.ClientStream, error) {
	all, err := b.own.List(ctx)
	for _, team := range b.teams.Names() {
		teamStreams, failed := b.own.ListOf(ctx, team, tenants.Account(team))
		all, err = append(all, teamStreams...), errors.Join(err, failed)
	}
	return all, err
}

// UnreplicatedOwnStreams returns the names of the clients' streams that were created before the given time, and are on this
// broker's disk only. complete is false if some stream did not respond.
func (b *Broker) UnreplicatedOwnStreams(ctx context.Context, before time.Time) (names []string, complete bool, err error) {
	accounts := map[string]string{"": datadir.AppAccount}
	for _, team := range b.teams.Names() {
		accounts[team] = tenants.Account(team)
	}
	complete = true
	for team, account := range accounts {
		infos, responded, err := b.own.InfosOf(ctx, account)
		if err != nil {
			return nil, false, err
		}
		complete = complete && responded
		for _, info := range infos {
			here := !b.cfg.clustered() || (info.Cluster != nil && info.Cluster.Leader == b.cfg.Name)
			oneFile := info.Config.Replicas <= 1 && info.Config.Storage == server.FileStorage
			if here && oneFile && info.Created.Before(before) {
				names = append(names, tenants.ClientStream{Team: team, Name: info.Config.Name}.String())
			}
		}
	}
	return names, complete, nil
}

// BlockOwn prevents clients from creating streams and from publishing to the given ones. A client that tries to create
// one receives why as the error.
func (b *Broker) BlockOwn(why string, streams []tenants.ClientStream) error {
	b.own.Shut(why)
	topics := topicsOf(streams)
	return errors.Join(b.gate.Block(topics[""]), b.teams.Shut(topics))
}

// AdmitOwn undoes BlockOwn.
func (b *Broker) AdmitOwn(streams []tenants.ClientStream) error {
	b.own.Shut("")
	return errors.Join(b.gate.Admit(topicsOf(streams)[""]), b.teams.Shut(nil))
}

// topicsOf returns the streams' topics by team.
func topicsOf(streams []tenants.ClientStream) map[string][]geo.Topic {
	topics := map[string][]geo.Topic{}
	for _, s := range streams {
		topics[s.Team] = append(topics[s.Team], s.Subjects...)
	}
	return topics
}

// LocalDurables lists the clients' durable consumers on the parts that this broker leads.
func (b *Broker) LocalDurables(ctx context.Context) ([]consumers.DurableName, error) {
	return b.consumers.LocalDurables(ctx)
}

// isGroup reports whether a consumer belongs to a protected group.
func (b *Broker) isGroup(stream, name string) bool {
	return b.gate.IsProtected(name) && b.cfg.IsGroup != nil && b.cfg.IsGroup(stream, name)
}

// Connection describes a client's connection. User is nil unless the users file lists the client.
type Connection struct {
	*server.ConnInfo
	User *users.User
}

// Connections returns the applications' connections to this broker, oldest first.
func (b *Broker) Connections() (all []Connection, err error) {
	s := b.server()
	if s == nil {
		return nil, server.ErrServerNotRunning
	}
	connected, err := s.Connz(&server.ConnzOptions{Username: true, Limit: s.NumClients() + 1})
	if err != nil {
		return nil, err
	}
	for _, c := range connected.Conns {
		if user := b.logins.User(c.Cid); user != nil || !slices.Contains([]string{access.Agent, access.Link, access.System}, c.AuthorizedUser) {
			all = append(all, Connection{c, user})
		}
	}
	return all, nil
}

// GroupMembers returns the connections that wait for a group's messages at this broker, or have asked for some within a
// minute. It omits those that consume the stream of a single origin.
func (b *Broker) GroupMembers(group string) ([]Connection, error) {
	ids := b.virtual.Members(group)
	if len(ids) == 0 {
		return nil, nil
	}
	all, err := b.Connections()
	return slices.DeleteFunc(all, func(c Connection) bool { return !slices.Contains(ids, c.Cid) }), err
}

// Subscriptions returns the subjects of the subscriptions in all accounts, so that their access control can be tested.
// Some contain secret tokens, and must not be shown to clients.
func (b *Broker) Subscriptions() (subjects []string, err error) {
	s := b.server()
	if s == nil {
		return nil, server.ErrServerNotRunning
	}
	all, err := s.Subsz(&server.SubszOptions{Subscriptions: true, Limit: math.MaxInt32})
	if err != nil {
		return nil, err
	}
	for _, sub := range all.Subs {
		subjects = append(subjects, sub.Subject)
	}
	return subjects, nil
}

// Sender returns the Sender for deliveries to clients.
func (b *Broker) Sender() (*embedded.Sender, error) { return b.engine.Sender() }

// Monitoring serves the NATS monitoring endpoints with secrets redacted. While no server is running, it reports on the
// last one.
func (b *Broker) Monitoring() http.Handler {
	return access.Monitoring(b.server, b.store.Details, b.virtual, b.consumers)
}

// Leafs lists the leaf nodes attached to this broker, and their streams that also capture any of the logs' topics.
func (b *Broker) Leafs(ctx context.Context, topics []geo.Topic) ([]tenants.Leaf, error) {
	texts := make([]string, len(topics))
	for i, topic := range topics {
		texts[i] = string(topic)
	}
	return tenants.Leafs(ctx, b.api.Conn, b.server(), texts)
}

// AskProducer asks the named producer for the outcome of a transactional message to subject. The request reaches the
// whole cluster, including the accounts of teams that may publish to subject. It returns the first reply, and fails
// when ctx is cancelled or there are no responders. The latter is not detected if teams are asked too.
func (b *Broker) AskProducer(ctx context.Context, name, subject string, request []byte) (answer []byte, err error) {
	inbox := nats.NewInbox()
	replies, err := b.api.Conn.SubscribeSync(inbox)
	if err != nil {
		return nil, err
	}
	defer func() { _ = replies.Unsubscribe() }() // fails only if the connection is closed
	accounts := append(b.teams.CheckSubjects(name, subject), schedule.CheckSubject(name))
	for _, at := range accounts {
		if err := b.api.Conn.PublishRequest(at, inbox, request); err != nil {
			return nil, err
		}
	}
	for {
		m, err := replies.NextMsgWithContext(ctx)
		if errors.Is(err, nats.ErrNoResponders) && len(accounts) > 1 { // another account may still reply
			continue
		}
		if err != nil {
			return nil, err
		}
		return m.Data, nil
	}
}

// LinkPassword returns the password with which sinks in other regions connect as LinkUser.
func LinkPassword(secret []byte) string { return access.Password(secret, access.Link) }

// OwnLinkPassword returns the password with which this process connects to its own broker as LinkUser.
func (b *Broker) OwnLinkPassword() string { return access.Password(b.localSecret, access.Link) }

// MessagesReceived returns the number of messages that the logs' account has received since the server started, plus all that
// this Broker has received in batches. It sends no request, so it can be polled ten times a second.
func (b *Broker) MessagesReceived() (uint64, error) {
	stats, err := b.server().AccountStatz(&server.AccountStatzOptions{Accounts: []string{datadir.AppAccount}, IncludeUnused: true})
	if err != nil {
		return 0, err
	}
	if len(stats.Accounts) != 1 {
		return 0, fmt.Errorf("the server of %s reports no message count", b.cfg.Name)
	}
	return uint64(stats.Accounts[0].Received.Msgs) + b.splitter.Forwarded(), nil
}

// openLogins enables custom authentication if there are users, rotatable keys or leaf nodes.
func (b *Broker) openLogins() {
	if b.cfg.Users == nil && len(b.cfg.Keys) == 0 && b.cfg.LeafListen == "" && b.cfg.LinkConnected == nil { // leaf nodes need access.ForLeaf
		return
	}
	b.logins = access.NewAuthenticator(access.AuthConfig{
		Server: b.server, Account: tenants.Account, Plain: access.Password(b.localSecret, access.Client), Keys: b.keys(), Log: b.cfg.Log,
		LocalSecret:        b.localSecret,
		LinkConnected:      b.cfg.LinkConnected,
		RequireCertificate: b.cfg.Identity != nil && b.cfg.Verify && !b.cfg.Optional,
	}, b.cfg.Users)
}

func (b *Broker) keys() [][]byte {
	if len(b.cfg.Keys) == 0 {
		return [][]byte{b.cfg.Secret}
	}
	return b.cfg.Keys
}

// SetKeys replaces Config.Keys, which must not have been empty, and closes connections that used a removed key. Links
// reconnect immediately.
func (b *Broker) SetKeys(keys [][]byte) {
	if b.logins != nil {
		b.logins.SetKeys(keys)
	}
}

// SetUsers replaces Config.Users with a non-nil directory and disconnects the affected clients. It does nothing if the
// Broker was opened without users. An error names the teams that could not be fully configured; the users take effect
// regardless.
func (b *Broker) SetUsers(directory *users.Directory) error {
	if b.cfg.Users == nil {
		return nil
	}
	err := b.teams.Set(directory.BrokerTeams()) // first, because disconnected clients reconnect immediately
	b.logins.Set(directory)
	return err
}

// Plain returns the configuration with which geomq connects as an unlisted client.
func (b *Broker) Plain(name string) wire.Config {
	cfg := b.engine.Wire()
	cfg.Name = name
	cfg.User, cfg.Password = "", ""
	if b.cfg.Users != nil {
		cfg.User, cfg.Password = access.Client, access.Password(b.localSecret, access.Client)
	}
	return cfg
}

// Agent returns the configuration with which geomq connects to publish to its own subjects, which clients may not use.
func (b *Broker) Agent(name string) wire.Config {
	cfg := b.engine.Wire()
	cfg.Name = name
	return cfg
}

// Login returns how this process connects with the rights of a listed user, or without credentials if user is empty.
func (b *Broker) Login(user string) (url string, options []nats.Option) {
	options = []nats.Option{embedded.Secure(b.engine.LocalTLS()), nats.IgnoreDiscoveredServers()}
	if user != "" {
		options = append(options, nats.UserInfo(user, access.LocalPassword(b.localSecret, user)))
	}
	return b.engine.LocalURL(), options
}

// UnlistedClients returns the unlisted clients of the last 24 hours, newest first.
func (b *Broker) UnlistedClients() []access.UnlistedClient {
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

// Fetch serves a request that has arrived at FetchSubject. It does not wait for messages.
func (b *Broker) Fetch(m *nats.Msg) {
	b.virtual.Fetch(strings.TrimPrefix(m.Subject, access.FetchSubject), m.Reply, m.Data)
}

// protectStream keeps a conditional publish from stopping a replicated JetStream stream, such as a bucket or a client's own.
func (b *Broker) protectStream(s *server.Server, account, stream string) {
	err := embedded.CheckLastMessageID(s, account, stream)
	if err != nil {
		b.cfg.Log.Error("a publish with a wrong Nats-Expected-Last-Msg-Id would stop this stream; restart this broker",
			"stream", stream, "error", err)
	}
}
