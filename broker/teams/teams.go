package teams

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"

	"geomq/broker/access"
	"geomq/broker/own"
	"geomq/broker/virtual"
	"geomq/geo"
	"geomq/geo/group"
	"geomq/geo/refusals"
	"geomq/geo/users"
)

// Teams gives teams what they may do at one broker.
type Teams struct {
	server func() *server.Server // the one that runs now
	conn   *nats.Conn            // the agent's, in the logs' account; set by Serve
	own    *own.Streams          // judges what teams ask for of their own streams; likewise

	clustered bool
	here      string // see near
	known     atomic.Pointer[map[string]rights]

	mu   sync.Mutex // guards what follows, and orders changes
	logs []string   // streams of them
	// virtual holds the virtual streams that each team can consume.
	virtual map[string][]string
	made    map[string]*account
	relays  map[string]*nats.Subscription
	shut    map[string][]geo.Topic // topics of teams' own streams that take nothing
}

// New is for teams that are there from the start on, at whatever server runs.
func New(runs func() *server.Server, clustered bool, teams []users.Team) *Teams {
	t := &Teams{server: runs, clustered: clustered, here: "$JS.AT." + rand.Text() + ".", made: map[string]*account{}, relays: map[string]*nats.Subscription{}}
	t.know(teams)
	return t
}

func (t *Teams) know(teams []users.Team) {
	known := map[string]rights{}
	for _, team := range teams {
		known[team.Name] = rights{team}
	}
	t.known.Store(&known)
}

// of is a team by its name.
func (t *Teams) of(name string) (rights, bool) {
	team, known := (*t.known.Load())[name]
	return team, known
}

// Asks are subjects of the logs' account at which those answer who call themselves name, in the teams that may
// publish to subject.
func (t *Teams) Asks(name, subject string) (subjects []string) {
	for _, team := range *t.known.Load() {
		if team.writes(subject) {
			subjects = append(subjects, team.asks()+name)
		}
	}
	return subjects
}

// Names returns the names of the teams that can own streams, which excludes users.Readers.
func (t *Teams) Names() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(*t.known.Load())), func(name string) bool { return name == users.Readers })
}

// Accounts are those that a server needs from its start on.
func (t *Teams) Accounts() []string {
	names := slices.Sorted(maps.Keys(*t.known.Load()))
	for i, name := range names {
		names[i] = Account(name)
	}
	return names
}

// Set has these teams, and no others. Who is in one that is gone finds nothing any more; its streams stay on
// the disk.
func (t *Teams) Set(teams []users.Team) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.know(teams)
	return errors.Join(t.bring(t.server()), t.listen())
}

// Shut has these topics of teams' own streams take nothing, and no others: who publishes there is told "no
// responders".
func (t *Teams) Shut(topics map[string][]geo.Topic) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.shut = topics
	return t.bring(t.server())
}

// Settle gives teams the room that they may have, once a server has started.
func (t *Teams) Settle() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.bring(t.server())
}

// Install brings all teams to s, a server that is about to start.
func (t *Teams) Install(s *server.Server) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.made = map[string]*account{}
	return t.bring(s)
}

// Serve answers teams until the agent's connections are closed, that to the logs' account and that of streams.
func (t *Teams) Serve(conn *nats.Conn, streams *own.Streams) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conn, t.own = conn, streams
	err := streams.Listen(access.TeamsAPI, answered, t.answer)
	return errors.Join(err, t.listen())
}

// Has tells of a stream of a log.
func (t *Teams) Has(stream string) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if slices.Contains(t.logs, stream) {
		return nil
	}
	t.logs = append(t.logs, stream)
	failed := []error{t.subscribe(t.subjectsOf([]string{stream}))}
	for name, account := range t.made {
		failed = append(failed, account.add(t.kept(name, []string{stream})))
	}
	return errors.Join(failed...)
}

// bring has a server know all teams as they are. Needs mu.
func (t *Teams) bring(s *server.Server) error {
	var failed []error
	for name, team := range *t.known.Load() {
		if err := t.make(s, team); err != nil {
			failed = append(failed, fmt.Errorf("give the team %s its account: %w", name, err))
		}
	}
	for name, account := range t.made {
		if _, known := t.of(name); !known {
			account.publishTo(nil)
		}
	}
	return errors.Join(failed...)
}

// listen hears what teams say to logs that they may read, and nothing else. Needs mu.
func (t *Teams) listen() error {
	wanted := t.subjectsOf(t.logs)
	for subject, sub := range t.relays {
		if !wanted[subject] {
			_ = sub.Unsubscribe() // fails with the connection only
			delete(t.relays, subject)
		}
	}
	return t.subscribe(wanted)
}

// subjectsOf are the subjects at which teams speak to their groups, and to those of the streams that they may read.
func (t *Teams) subjectsOf(streams []string) map[string]bool {
	wanted := map[string]bool{}
	for _, team := range *t.known.Load() {
		wanted[team.outbox()+refusals.RightsSubject] = true
		for _, name := range team.Groups {
			wanted[team.outbox()+group.FetchSubject(name)] = true
		}
		for _, stream := range streams { // a group's retries reach its members through a virtual stream
			if id, err := geo.ParseCommitLog(stream); err == nil && !team.reads(stream) && team.Reads(geo.LogName(strings.TrimSuffix(string(id.Log), "-DLQ"))) {
				for _, name := range team.Groups {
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

// subscribe relays these subjects, too. Needs mu.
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
func (r rights) caller(asker server.ClientInfo) virtual.Caller {
	c := own.CallerOf(asker)
	c.Account, c.Team, c.Inbox = Account(r.Name), &r.Team, r.inbox()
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
	failed := []error{t.listen()}
	for name, account := range t.made {
		failed = append(failed, account.remap(t.mappings(name)))
	}
	return errors.Join(failed...)
}

// readable returns the streams that a team may read: those among streams, and its virtual streams. It requires mu.
func (t *Teams) readable(team rights, streams []string) []string {
	return append(slices.DeleteFunc(slices.Clone(streams), func(stream string) bool { return !team.reads(stream) }), t.virtual[team.Name]...)
}
