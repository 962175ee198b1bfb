package access

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo/users"
)

const (
	// visitRetention is how long unlisted clients are remembered, and maxVisits how many.
	visitRetention = 24 * time.Hour
	maxVisits      = 1000
	// maxNameLen is the length to which client-supplied names are truncated.
	maxNameLen = 100
)

// UnlistedClient is a client that connected, or tried to, without being listed as a user.
type UnlistedClient struct {
	// Address is the client's host, or that of its gateway.
	Address string
	// Client is the connection name, User the login name, and Certificate the subject of its certificate. Each may be
	// empty.
	Client, User, Certificate string
	// Refused is the reason for rejecting the client, or empty if it was admitted.
	Refused string
	// Last is the time of its last connection, or the current time if it is connected.
	Last time.Time
}

// visit is the identity that a connection presents.
type visit struct {
	address, client, user string
	// certificate is the subject of the client's certificate, and peer that of the TLS connection's. They differ
	// only if forwarded is set.
	certificate, peer string
	forwarded         *users.Forwarded
}

// visits records when each unlisted client was last seen.
type visits map[UnlistedClient]time.Time // keys have a zero Last

// visitor returns v without the details that differ between connections of one client.
func (v visit) visitor(refused string) UnlistedClient {
	return UnlistedClient{Address: v.address, Client: clip(v.client), User: clip(v.user), Certificate: clip(v.certificate), Refused: refused}
}

func clip(text string) string { return text[:min(len(text), maxNameLen)] }

// record records a visit and reports whether the client is new.
func (vs visits) record(v visit, refused string) bool {
	who := v.visitor(refused)
	_, known := vs[who]
	if !known && len(vs) >= maxVisits {
		vs.evict()
	}
	vs[who] = time.Now()
	return !known
}

// evict drops the older half.
func (vs visits) evict() {
	var times []time.Time
	for _, at := range vs {
		times = append(times, at)
	}
	slices.SortFunc(times, time.Time.Compare)
	for who, at := range vs {
		if !at.After(times[len(times)/2]) {
			delete(vs, who)
		}
	}
}

// Seen returns the unlisted clients of the last 24 hours, newest first.
func (l *Authenticator) Seen() (all []UnlistedClient) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.prune()
	for _, login := range l.open {
		if login.user == nil && login.key == nil {
			l.seen.record(login.visit, "") // still connected
		}
	}
	for who, at := range l.seen {
		if time.Since(at) > visitRetention {
			delete(l.seen, who)
			continue
		}
		who.Last = at
		all = append(all, who)
	}
	slices.SortFunc(all, func(a, b UnlistedClient) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Address+a.Client+a.User+a.Certificate, b.Address+b.Client+b.User+b.Certificate))
	})
	return all
}
