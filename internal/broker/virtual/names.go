package virtual

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/geo"
	"geomq/geo/group"
	"geomq/internal/base/schedule"
	"geomq/internal/base/sys"
	"geomq/internal/broker/datadir"
	"geomq/internal/broker/jsapi"
)

type shadowKey struct{ account, name string }

// shadowed reports whether the account, or the logs' account, has a real stream of that name, which takes precedence. Such
// a stream is older than the virtual one: while the name is virtual, no stream can be created with it.
func (s *Server) shadowed(ctx context.Context, account, name string) (bool, error) {
	api := s.cfg.API
	if account != datadir.AppAccount {
		if shadowed, err := s.shadowed(ctx, datadir.AppAccount, name); shadowed || err != nil {
			return shadowed, err
		}
		api = api.In(account)
	}
	if shadowed, known := s.lastShadowed(account, name); known && !shadowed {
		return false, nil
	}
	err := api.Read(ctx, "STREAM.INFO."+name, nil, nil)
	if err != nil && !jsapi.HasCode(err, jsapi.CodeStreamNotFound) {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err == nil && !s.shadows[shadowKey{account, name}] {
		s.cfg.Log.Warn("a client's stream has the name of a log or alias, so clients in its account reach that stream instead of the log; rename one of them",
			"stream", name, "account", account)
	}
	s.shadows[shadowKey{account, name}] = err == nil
	return err == nil, nil
}

func (s *Server) lastShadowed(account, name string) (shadowed, known bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	shadowed, known = s.shadows[shadowKey{account, name}]
	return shadowed, known
}

// Has reports whether a name is that of a virtual stream for the caller.
func (s *Server) Has(c Caller, name string) bool {
	stream, ok := s.stream(name)
	if !ok || !c.reads(stream.Log) {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), partTimeout)
	defer cancel()
	shadowed, _ := s.shadowed(ctx, c.Account, name)
	return !shadowed
}

// streamsOf returns the virtual streams that a caller can use.
func (s *Server) streamsOf(ctx context.Context, c *Caller) (streams []Stream, err error) {
	for _, stream := range s.cfg.Catalog.Streams() {
		if !c.reads(stream.Log) {
			continue
		}
		shadowed, err := s.shadowed(ctx, c.Account, stream.Name)
		if err != nil {
			return nil, err
		}
		if !shadowed {
			streams = append(streams, stream)
		}
	}
	return streams, nil
}

// watchNames keeps track of shadowed names, and of the streams that teams can consume, until ctx is cancelled.
func (s *Server) watchNames(ctx context.Context) {
	exposed := map[string][]string{}
	backoff := sys.Backoff{Min: redialInterval, Max: idleInterval}
	for {
		current := s.cfg.Catalog.Streams()
		s.mu.Lock()
		maps.DeleteFunc(s.shadows, func(key shadowKey, _ bool) bool {
			return !slices.ContainsFunc(current, func(stream Stream) bool { return stream.Name == key.name })
		})
		s.mu.Unlock()
		_, failed := s.streamsOf(ctx, &Caller{Account: datadir.AppAccount})
		wanted := map[string][]string{}
		for _, c := range s.cfg.Broker.Teams() {
			streams, err := s.streamsOf(ctx, &c)
			if err != nil {
				failed = err
				wanted[c.Team.Name] = exposed[c.Team.Name]
			}
			for _, stream := range streams {
				wanted[c.Team.Name] = append(wanted[c.Team.Name], stream.Name)
			}
		}
		if !maps.EqualFunc(wanted, exposed, slices.Equal) {
			if err := s.cfg.Broker.Expose(wanted); err != nil {
				failed = err
			} else {
				exposed = wanted
			}
		}
		sys.Task{Name: "update the log names that clients can use"}.Report(ctx, failed)
		if !sys.Sleep(ctx, backoff.Next()) {
			return
		}
	}
}

// teamInboxes begins the subjects that lead into the accounts of teams.
const teamInboxes = "geomq.to."

// CheckInbox returns an error if messages may not be delivered to a subject.
func (s *Server) CheckInbox(subject string) error {
	internal := len(subject) > 5 && strings.EqualFold(subject[:6], "geomq.") && !strings.HasPrefix(subject, teamInboxes)
	reserved := internal || strings.HasPrefix(subject, "$")
	if subject == "" || reserved {
		return refused("messages cannot be delivered to the subject %q; choose another one", subject)
	}
	for _, stream := range s.cfg.Catalog.Streams() {
		if stream.Topics.Matches(strings.TrimPrefix(subject, schedule.Before)) {
			cycle := refused("messages delivered to %s would be stored in %s again; choose another subject", subject, stream.Log)
			cycle.ErrCode = uint16(server.JSConsumerDeliverCycleErr)
			return cycle
		}
	}
	return nil
}

// mayPull reports whether the client at an inbox may consume a group.
func (s *Server) mayPull(inbox string, g *group.Definition, log geo.LogName) bool {
	if !strings.HasPrefix(inbox, teamInboxes) {
		return true
	}
	return slices.ContainsFunc(s.cfg.Broker.Teams(), func(c Caller) bool {
		return strings.HasPrefix(inbox, c.Inbox) && c.mayConsume(g, log)
	})
}

// StoredName returns the stored name of the consumer that a consumer on a part belongs to. The two are equal, except for
// an ephemeral group.
func (s *Server) StoredName(backing string) string {
	if !strings.HasPrefix(backing, group.EphemeralPrefix) {
		return backing
	}
	if g := s.cfg.Catalog.Group(backing); g != nil {
		return accessName(g)
	}
	return backing
}
