package tenants

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/consume/virtual"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/users"
)

// Teams manages the accounts and requests of teams on one broker.
type Teams struct {
	server func() *server.Server // returns the running server
	conn   *nats.Conn            // the agent's, in the logs' account; set by Serve
	own    *ClientStreams        // handles requests for teams' own streams; set by Serve

	clustered bool
	domain    string // the prefix of domain-qualified API requests
	here      string // prefix unique to this broker; see localSubjects
	batches   string // likewise; see BatchPrefix
	known     atomic.Pointer[map[string]rights]

	mu   sync.Mutex // guards the fields below and serializes changes
	logs []string   // stream names, sorted
	// virtual holds the virtual streams that each team can consume.
	virtual  map[string][]string
	accounts map[string]*account
	relays   map[string]*nats.Subscription
	shut     map[string][]geo.Topic // blocked topics of teams' own streams
}

// NewTeams returns Teams with the initial list of teams. runs returns the running server.
func NewTeams(runs func() *server.Server, domain string, clustered bool, teams []users.Team) *Teams {
	t := &Teams{server: runs, clustered: clustered, here: "$JS.AT." + rand.Text() + ".", accounts: map[string]*account{}, relays: map[string]*nats.Subscription{}}
	t.domain = "$JS." + domain + ".API."
	t.batches = "geomq.batch." + rand.Text() + "."
	t.setKnown(teams)
	return t
}

func (t *Teams) setKnown(teams []users.Team) {
	known := map[string]rights{}
	for _, team := range teams {
		known[team.Name] = rights{team}
	}
	t.known.Store(&known)
}

// of looks up a team by name.
func (t *Teams) of(name string) (rights, bool) {
	team, known := (*t.known.Load())[name]
	return team, known
}

// CheckSubjects returns the subjects in the logs' account at which the named producer receives transaction checks, one
// for each team that may publish to subject.
func (t *Teams) CheckSubjects(name, subject string) (subjects []string) {
	for _, team := range *t.known.Load() {
		if team.Publishes(subject) {
			subjects = append(subjects, team.checkPrefix()+name)
		}
	}
	return subjects
}

// Names returns the names of the teams that can own streams, which excludes users.Readers.
func (t *Teams) Names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(*t.known.Load())), func(name string) bool { return name == users.Readers })
}

// Accounts returns the accounts that a server needs at startup.
func (t *Teams) Accounts() []string {
	names := slices.Sorted(maps.Keys(*t.known.Load()))
	for i, name := range names {
		names[i] = Account(name)
	}
	return names
}

// Set replaces the teams. Members of a removed team lose all access, but its streams stay on disk.
func (t *Teams) Set(teams []users.Team) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.setKnown(teams)
	return errors.Join(t.apply(t.server()), t.listen())
}

// Shut replaces the blocked topics of teams' own streams. Publishes to them get "no responders".
func (t *Teams) Shut(topics map[string][]geo.Topic) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.shut = topics
	return t.apply(t.server())
}

// ApplyLimits applies the teams' storage limits after a server has started.
func (t *Teams) ApplyLimits() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.apply(t.server())
}

// Install creates the accounts of all teams on s before it starts.
func (t *Teams) Install(s *server.Server) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.accounts = map[string]*account{}
	return t.apply(s)
}

// Serve handles teams' requests until conn and the connection of streams are closed.
func (t *Teams) Serve(conn *nats.Conn, streams *ClientStreams) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conn, t.own = conn, streams
	err := streams.Listen(access.TeamsAPI, servedEndpoints, t.answer)
	return errors.Join(err, t.listen())
}

// AddLog registers a log's stream.
func (t *Teams) AddLog(stream string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	at, found := slices.BinarySearch(t.logs, stream)
	if found {
		return nil
	}
	t.logs = slices.Insert(t.logs, at, stream)
	errs := []error{t.subscribe(t.subjectsOf([]string{stream}))}
	for name, account := range t.accounts {
		errs = append(errs, account.add(t.localMappings(name, []string{stream})))
	}
	return errors.Join(errs...)
}

// apply updates the accounts on a server. The caller must hold t.mu.
func (t *Teams) apply(s *server.Server) error {
	var errs []error
	for name, team := range *t.known.Load() {
		if err := t.make(s, team); err != nil {
			errs = append(errs, fmt.Errorf("set up the account of team %s: %w", name, err))
		}
	}
	for name, account := range t.accounts {
		if _, known := t.of(name); !known {
			account.publishTo(nil)
		}
	}
	return errors.Join(errs...)
}

// listen subscribes to exactly the subjects that teams may use on logs. The caller must hold t.mu.
func (t *Teams) listen() error {
	wanted := t.subjectsOf(t.logs)
	for subject, sub := range t.relays {
		if !wanted[subject] {
			_ = sub.Unsubscribe() // fails only if the connection is closed
			delete(t.relays, subject)
		}
	}
	return t.subscribe(wanted)
}

// subjectsOf returns the subjects that teams use for their groups and for those of streams that they may read.
func (t *Teams) subjectsOf(streams []string) map[string]bool {
	wanted := map[string]bool{}
	for _, team := range *t.known.Load() {
		for _, subject := range relayedRequests {
			wanted[team.outbox()+subject] = true
		}
		for _, name := range team.Groups {
			wanted[team.outbox()+group.FetchSubject(name)] = true
		}
		for _, stream := range streams { // a group's retries reach its members through a virtual stream
			id, err := geo.ParseCommitLog(stream)
			if err != nil || team.reads(stream) {
				continue
			}
			for _, name := range team.Groups {
				if team.UsesGroup(name, id.Log) {
					wanted[team.outbox()+acks+stream+"."+name+".>"] = true
				}
			}
		}
		for _, stream := range t.readable(team, streams) {
			for _, subject := range t.relayed(stream) {
				wanted[team.outbox()+subject] = true
			}
		}
	}
	return wanted
}

// subscribe adds relays for subjects. The caller must hold t.mu.
func (t *Teams) subscribe(wanted map[string]bool) error {
	if t.conn == nil {
		return nil
	}
	fresh := false
	for subject := range wanted {
		if t.relays[subject] != nil {
			continue
		}
		fresh = true
		sub, err := t.conn.QueueSubscribe(subject, "geomq", t.relay)
		if err != nil {
			return err
		}
		t.relays[subject] = sub
	}
	if !fresh {
		return nil
	}
	return t.conn.Flush()
}

// caller returns the caller for a request of one of the team's users.
func (r rights) caller(caller server.ClientInfo) virtual.Caller {
	c := CallerOf(caller)
	c.Account = Account(r.Name)
	c.Team = &r.Team
	c.Inbox = r.inbox()
	return c
}

// Callers returns a caller for each team.
func (t *Teams) Callers() (callers []virtual.Caller) {
	for _, team := range *t.known.Load() {
		callers = append(callers, team.caller(server.ClientInfo{}))
	}
	return callers
}

// Expose sets the virtual streams for which pull requests are relayed, by team name.
func (t *Teams) Expose(names map[string][]string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.virtual = names
	errs := []error{t.listen()}
	for name, account := range t.accounts {
		errs = append(errs, account.remap(t.mappings(name)))
	}
	return errors.Join(errs...)
}

// readable returns the streams that a team may read: those among streams, and its virtual streams. It requires mu.
func (t *Teams) readable(team rights, streams []string) []string {
	return append(slices.DeleteFunc(slices.Clone(streams), func(stream string) bool { return !team.reads(stream) }), t.virtual[team.Name]...)
}
