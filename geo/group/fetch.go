package group

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"
)

const (
	fetchSubject = "geomq.fetch."
	// DefaultFetch is how long a Fetch waits for a first entry where it doesn't say; MaxFetch the longest
	// that it does, and MostFetched how many entries it brings at most.
	DefaultFetch = 5 * time.Second
	MaxFetch     = time.Minute
	MostFetched  = 1000
)

// ErrFetch goes to clients whose Fetch can't be understood: correct it.
var ErrFetch = errors.New(`not a request for entries: write {"batch": 10, "filter": "total > 5", "expires": "5s"}`)

// FetchSubject is where a member asks for entries of all logs of a group, with a Fetch.
func FetchSubject(group string) string { return fetchSubject + group }

// Fetch asks for entries that meet a condition. What doesn't is acknowledged for the group.
type Fetch struct {
	// Batch is how many there are to be at most, 1 if 0.
	Batch int `json:"batch,omitempty"`
	// Filter is a condition on headers, as package filter has it; empty: all do.
	Filter string `json:"filter,omitempty"`
	// Expires is how long to wait for a first one, e.g. "500ms"; empty stands for DefaultFetch.
	Expires string `json:"expires,omitempty"`
}

// Fetched is the last answer, behind the entries. It alone has no reply subject.
type Fetched struct {
	Entries int `json:"entries"`
	// Passed is how many others were acknowledged, since they didn't meet the condition.
	Passed int `json:"passed"`
	// Error says why there is nothing, or no more.
	Error string `json:"error,omitempty"`
}

// ParseFetch reads a Fetch as JSON, and fills in what it leaves out. The error wraps ErrFetch.
func ParseFetch(data []byte) (f Fetch, expires time.Duration, err error) {
	if len(data) > 0 {
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&f); err != nil {
			return f, 0, fmt.Errorf("%w: %w", ErrFetch, err)
		}
	}
	expires = DefaultFetch
	if f.Expires != "" {
		if expires, err = time.ParseDuration(f.Expires); err != nil || expires < 0 {
			return f, 0, fmt.Errorf("%w: expires %q is no duration", ErrFetch, f.Expires)
		}
	}
	if f.Batch < 0 || f.Batch > MostFetched {
		return f, 0, fmt.Errorf("%w: a batch has 1 to %d entries, not %d", ErrFetch, MostFetched, f.Batch)
	}
	f.Batch = max(f.Batch, 1)
	return f, min(expires, MaxFetch), nil
}
