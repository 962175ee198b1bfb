package apiserver

import (
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"geomq/internal/admin/api"
)

const (
	// unlistedRetention and maxUnlisted limit how long and how many callers are remembered.
	unlistedRetention = 24 * time.Hour
	maxUnlisted       = 1000
)

// unlistedCallers tracks API callers that are not in the users file and would be rejected with unlisted: refuse. The
// zero value is ready to use.
type unlistedCallers struct {
	mu   sync.Mutex // guards the fields below
	last map[api.UnlistedClient]time.Time
}

// record remembers the sender of r. refused is why it was rejected, or nil.
func (c *unlistedCallers) record(r *http.Request, refused error) {
	v := api.UnlistedClient{Address: hostOf(r.RemoteAddr), Client: "admin API"}
	v.User, _, _ = r.BasicAuth()
	v.User = v.User[:min(len(v.User), 64)]
	if hasClientCert(r) {
		v.Certificate = r.TLS.VerifiedChains[0][0].Subject.String()
	}
	if refused != nil {
		v.Reason = "unknown user or wrong password"
	}
	now := time.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.last == nil {
		c.last = map[api.UnlistedClient]time.Time{}
	}
	if len(c.last) >= maxUnlisted {
		maps.DeleteFunc(c.last, func(_ api.UnlistedClient, at time.Time) bool { return now.Sub(at) > time.Hour })
	}
	if _, known := c.last[v]; known || len(c.last) < maxUnlisted {
		c.last[v] = now
	}
}

// with adds the API callers to the broker's unlisted clients. It returns nil if there is no users file.
func (c *unlistedCallers) with(node []api.Unlisted, now time.Time) []api.Unlisted {
	if len(node) == 0 {
		return nil
	}
	node = slices.Clone(node)
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.last, func(_ api.UnlistedClient, at time.Time) bool { return now.Sub(at) > unlistedRetention })
	u := &node[0]
	u.Came, u.Refused = slices.Clone(u.Came), slices.Clone(u.Refused)
	for v, at := range c.last {
		to := &u.Came
		if v.Reason != "" {
			to = &u.Refused
		}
		v.Last = at
		*to = append(*to, v)
	}
	newest := func(a, b api.UnlistedClient) int { return b.Last.Compare(a.Last) }
	slices.SortStableFunc(u.Came, newest)
	slices.SortStableFunc(u.Refused, newest)
	return node
}
