package lease

import (
	"errors"
	"fmt"
	"time"
)

// ErrOptions indicates invalid lease options.
var ErrOptions = errors.New("invalid lease options")

// maxDrift is the drift beyond which a clock is considered broken.
const maxDrift = 0.2

// Options are the lease options, which all voters and holders of a target must share. To change them, stop all nodes for
// the longer of the old and new Wait.
type Options struct {
	// Length is the duration of a grant on the holder's clock, from when the request was sent. Zero disables leases.
	Length time.Duration
	// Drift is the maximum rate error of any clock; 0.01 is 1%.
	Drift float64
}

// Wait returns how long a voter honours a grant, on its own clock.
func (t Options) Wait() time.Duration {
	if t.Length <= 0 {
		return 0
	}
	return time.Duration(float64(t.Length)*(1+t.Drift)/(1-t.Drift)) + time.Nanosecond
}

// Validate returns an error wrapping ErrOptions if t is invalid.
func (t Options) Validate() error {
	switch {
	case t.Length < 0:
		return fmt.Errorf("%w: the length is %v, but must not be negative", ErrOptions, t.Length)
	case !(t.Drift >= 0 && t.Drift <= maxDrift):
		return fmt.Errorf("%w: the drift is %v, but must be 0 to %v", ErrOptions, t.Drift, maxDrift)
	}
	return nil
}
