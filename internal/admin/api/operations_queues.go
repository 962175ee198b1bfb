package api

import (
	"cmp"
	"fmt"

	"geomq/geo"
)

// QueuesRequest changes the number of queues or the partition key of Region's log while producers keep writing. Consumers
// finish the old queues first. It runs in Region.
type QueuesRequest struct {
	Log    geo.LogName `json:"log"`
	Region geo.Region  `json:"region"`
	Queues int         `json:"queues"`
	// KeyToken is the 1-based subject token to use as the key. Zero means the whole subject, and nil keeps the current
	// key.
	KeyToken *int `json:"key_token,omitempty"`
	// KeyHeader names a header to use as the key instead.
	KeyHeader string `json:"key_header,omitempty"`
	DryRun    bool   `json:"dry_run,omitempty"`
}

// Verb implements Operation.
func (QueuesRequest) Verb() string { return "log queues" }

// Dry implements Operation.
func (r QueuesRequest) Dry() bool { return r.DryRun }

// In implements Operation.
func (r QueuesRequest) In() (geo.Region, error) {
	var err error
	negativeToken := r.KeyToken != nil && *r.KeyToken < 0
	if r.Queues < 1 || r.Queues > geo.MaxQueues || negativeToken {
		err = fmt.Errorf("%w: a log has 1 to %d queues, and tokens are counted from 1", ErrBadRequest, geo.MaxQueues)
	}
	if r.KeyToken != nil && r.KeyHeader != "" {
		err = fmt.Errorf("%w: the key is a token of the subject or a header, not both", ErrBadRequest)
	}
	_, nameErr := RebalanceRequest{Log: r.Log, Region: r.Region}.In()
	return r.Region, cmp.Or(err, nameErr)
}
