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
	// DefaultFetch and MaxFetch are the default and maximum wait for the first message. MaxFetched is the maximum
	// batch size.
	DefaultFetch = 5 * time.Second
	MaxFetch     = time.Minute
	MaxFetched   = 1000
)

// ErrFetch means that a Fetch is malformed.
var ErrFetch = errors.New(`invalid fetch request: send {"batch": 10, "filter": "total > 5", "expires": "5s"}`)

// FetchSubject returns the subject to which a member sends a Fetch for all logs of a group.
func FetchSubject(group string) string { return fetchSubject + group }

// Fetch requests messages that match a filter. Other messages are acknowledged for the group.
type Fetch struct {
	// Batch is the maximum number of messages. The default is 1.
	Batch int `json:"batch,omitempty"`
	// Filter is an expression of package filter. If empty, all messages match.
	Filter string `json:"filter,omitempty"`
	// Expires bounds the wait for the first message, e.g. "500ms". The default is DefaultFetch.
	Expires string `json:"expires,omitempty"`
}

// Fetched is the final response, sent after the messages. Unlike them, it has no reply subject.
type Fetched struct {
	Entries int `json:"entries"`
	// Passed is the number of messages that were acknowledged because they did not match.
	Passed int `json:"passed"`
	// Error is set if the fetch failed or ended early.
	Error string `json:"error,omitempty"`
}

// ParseFetch parses a JSON Fetch and applies the defaults. The error wraps ErrFetch.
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
			return f, 0, fmt.Errorf("%w: expires %q is not a duration", ErrFetch, f.Expires)
		}
	}
	if f.Batch < 0 || f.Batch > MaxFetched {
		return f, 0, fmt.Errorf("%w: a batch has 1 to %d messages, not %d", ErrFetch, MaxFetched, f.Batch)
	}
	f.Batch = max(f.Batch, 1)
	return f, min(expires, MaxFetch), nil
}
