package diskspace

import "fmt"

// State restricts what may be written. Higher values are more restrictive.
type State int

// The states.
const (
	// OK allows all writes.
	OK State = iota
	// ReplicasStop stops links from writing replicas. Origins continue.
	ReplicasStop
	// OriginsFence also stops origins.
	OriginsFence
)

var stateNames = [...]string{"ok", "replicas stop", "origins fence"}

func (s State) String() string {
	if s < 0 || int(s) >= len(stateNames) {
		return fmt.Sprintf("state %d", int(s))
	}
	return stateNames[s]
}

// Replicas reports whether replicas may be written.
func (s State) Replicas() bool { return s < ReplicasStop }

// Origins reports whether origins may be written.
func (s State) Origins() bool { return s < OriginsFence }

// Usage is a broker's disk usage in bytes.
type Usage struct {
	// Free and Total describe the file system. Free excludes the space reserved for root.
	Free, Total uint64
	// Used is the size of the broker's store, and Limit its maximum, or 0 for none.
	Used, Limit uint64
}

// FreeFraction returns the free fraction, from 0 to 1, of the file system or the store, whichever is smaller. A file system
// of unknown size counts as free.
func (u Usage) FreeFraction() float64 {
	part := 1.0
	if u.Total > 0 {
		part = float64(min(u.Free, u.Total)) / float64(u.Total)
	}
	if u.Limit > 0 {
		part = min(part, float64(u.Limit-min(u.Used, u.Limit))/float64(u.Limit))
	}
	return part
}

// Thresholds are fractions of free space, from 0 to 1.
type Thresholds struct {
	// Replicas is the fraction below which replicas stop. The default is 0.10.
	Replicas float64
	// Origins is the fraction below which origins are fenced. The default is 0.05, and it is capped at Replicas.
	Origins float64
	// Margin is how far free space must exceed a threshold to leave its state. The default is 0.01.
	Margin float64
}

// Defaults of Thresholds.
const (
	DefaultReplicas = 0.10
	DefaultOrigins  = 0.05
	DefaultMargin   = 0.01
)

// WithDefaults replaces non-positive values with defaults and caps Origins at Replicas.
func (t Thresholds) WithDefaults() Thresholds {
	if t.Replicas <= 0 {
		t.Replicas = DefaultReplicas
	}
	if t.Origins <= 0 {
		t.Origins = DefaultOrigins
	}
	if t.Margin <= 0 {
		t.Margin = DefaultMargin
	}
	t.Origins = min(t.Origins, t.Replicas)
	return t
}

// epsilon absorbs floating-point error in sums of fractions.
const epsilon = 1e-9

// Next returns the state that follows now for the given usage. It applies the defaults.
func (t Thresholds) Next(now State, u Usage) State {
	t = t.WithDefaults()
	free := u.FreeFraction()
	next := OK
	for _, s := range []struct {
		state State
		below float64
	}{{ReplicasStop, t.Replicas}, {OriginsFence, t.Origins}} {
		enters := free < s.below
		// Hysteresis: a state ends only when free space exceeds its threshold by the margin.
		stays := now >= s.state && free < s.below+t.Margin-epsilon
		if enters || stays {
			next = s.state
		}
	}
	return next
}
