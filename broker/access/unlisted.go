package access

import (
	"cmp"
	"slices"
	"time"

	"geomq/geo/users"
)

const (
	// unlistedRetention is how long unlisted clients are remembered, and maxUnlisted how many.
	unlistedRetention = 24 * time.Hour
	maxUnlisted       = 1000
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

// attempt is the identity that a connection presents.
type attempt struct {
	address, client, user string
	// certificate is the subject of the client's certificate, and peer that of the TLS connection's. They differ
	// only if forwarded is set.
	certificate, peer string
	forwarded         *users.Forwarded
}

// unlistedClients records when each unlisted client was last seen.
type unlistedClients map[UnlistedClient]time.Time // keys have a zero Last

// unlistedClient returns the attempt without the details that differ between connections of one client.
func (a attempt) unlistedClient(refused string) UnlistedClient {
	return UnlistedClient{Address: a.address, Client: clip(a.client), User: clip(a.user), Certificate: clip(a.certificate), Refused: refused}
}

func clip(text string) string { return text[:min(len(text), maxNameLen)] }

// record records a visit and reports whether the client is new.
func (u unlistedClients) record(v attempt, refused string) bool {
	unlisted := v.unlistedClient(refused)
	_, known := u[unlisted]
	if !known && len(u) >= maxUnlisted {
		u.evict()
	}
	u[unlisted] = time.Now()
	return !known
}

// evict drops the older half.
func (u unlistedClients) evict() {
	var times []time.Time
	for _, at := range u {
		times = append(times, at)
	}
	slices.SortFunc(times, time.Time.Compare)
	for unlisted, at := range u {
		if !at.After(times[len(times)/2]) {
			delete(u, unlisted)
		}
	}
}

// Seen returns the unlisted clients of the last 24 hours, newest first.
func (auth *Authenticator) Seen() (all []UnlistedClient) {
	auth.mu.Lock()
	defer auth.mu.Unlock()
	auth.prune()
	for _, login := range auth.open {
		if login.user == nil && login.key == nil {
			auth.seen.record(login.visit, "") // still connected
		}
	}
	for unlisted, at := range auth.seen {
		if time.Since(at) > unlistedRetention {
			delete(auth.seen, unlisted)
			continue
		}
		unlisted.Last = at
		all = append(all, unlisted)
	}
	slices.SortFunc(all, func(a, b UnlistedClient) int {
		return cmp.Or(b.Last.Compare(a.Last), cmp.Compare(a.Address+a.Client+a.User+a.Certificate, b.Address+b.Client+b.User+b.Certificate))
	})
	return all
}
