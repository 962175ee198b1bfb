// Package confirm defines the protocol by which a producer asks which regions have replicated its message.
//
// A client sends a JSON Request over NATS to Subject, in any region that has the log, and receives one Answer. Fields
// may be added, but are never renamed.
package confirm

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"geomq/geo"
)

const (
	prefix = "geomq.confirm."
	// DefaultTimeout is how long a node waits for other regions if the Request has no timeout. MaxTimeout is the upper
	// limit.
	DefaultTimeout = 2 * time.Second
	MaxTimeout     = time.Minute
)

// ErrRequest means that a request is malformed.
var ErrRequest = errors.New(`invalid confirmation request: send an offset, or {"offset": 17, "regions": 1, "timeout": "2s"}`)

// Subject returns the request subject for a stream, as named in a publish acknowledgement.
func Subject(stream string) string { return prefix + stream }

// Request asks which regions have an entry.
type Request struct {
	Offset geo.Offset `json:"offset"`
	// Regions is the number of regions besides the origin to wait for. The default is 1.
	Regions int `json:"regions,omitempty"`
	// Timeout bounds the wait, e.g. "500ms". The default is DefaultTimeout.
	Timeout string `json:"timeout,omitempty"`
}

// ParseRequest parses a JSON Request or a bare offset, and applies the defaults. The error wraps ErrRequest.
func ParseRequest(data []byte) (r Request, timeout time.Duration, err error) {
	if json.Unmarshal(data, &r.Offset) != nil {
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&r); err != nil {
			return r, 0, fmt.Errorf("%w: %w", ErrRequest, err)
		}
	}
	timeout = DefaultTimeout
	if r.Timeout != "" {
		if timeout, err = time.ParseDuration(r.Timeout); err != nil || timeout < 0 {
			return r, 0, fmt.Errorf("%w: timeout %q is not a duration", ErrRequest, r.Timeout)
		}
	}
	if r.Offset == 0 || r.Regions < 0 {
		return r, 0, fmt.Errorf("%w: offset and regions must be at least 1", ErrRequest)
	}
	r.Regions = max(r.Regions, 1)
	return r, min(timeout, MaxTimeout), nil
}

// State is the replication state of an entry in one region.
type State string

// The states, best first.
const (
	// Flushed means that the region has fsynced the entry.
	Flushed State = "flushed"
	// Held means that the region has the entry, with the durability of flush: async.
	Held State = "held"
	// Behind means that the region's replica ends before the entry.
	Behind State = "behind"
	// Silent means that the region has not responded in the last second.
	Silent State = "silent"
)

// Holding is the state of one region.
type Holding struct {
	Region geo.Region `json:"region"`
	State  State      `json:"state"`
	// End is the last known offset of the region's replica. It is 0 for a client that may not read the log.
	End geo.Offset `json:"end,omitempty"`
}

// Answer is sent when enough regions have the entry, or the timeout expires.
type Answer struct {
	Log    string     `json:"log,omitempty"`
	Offset geo.Offset `json:"offset,omitempty"`
	// Digest is the entry's digest in hexadecimal, as shown by `geomq verify` and the admin API. It is empty if the
	// responding region does not have the entry, or the client may not read the log.
	Digest string `json:"digest,omitempty"`
	// Confirmed is set if the requested number of regions have the entry.
	Confirmed bool `json:"confirmed"`
	// Regions lists all regions that have the log, except the origin.
	Regions []Holding `json:"regions,omitempty"`
	// Error is set if the request could not be served.
	Error string `json:"error,omitempty"`
	// Mistaken is set if the error is permanent: retrying in any region will fail.
	Mistaken bool `json:"mistaken,omitempty"`
}

// Holders returns the regions that have the entry.
func (a Answer) Holders() []geo.Region {
	var holders []geo.Region
	for _, h := range a.Regions {
		if h.State == Held || h.State == Flushed {
			holders = append(holders, h.Region)
		}
	}
	return holders
}

// Count returns the number of regions that have the entry.
func (a Answer) Count() int { return len(a.Holders()) }
