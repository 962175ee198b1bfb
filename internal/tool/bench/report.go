package bench

import (
	"slices"
	"time"
)

// The two sides.
const (
	Geomq  = "geomq"
	Native = "native"
)

// Report is the result of a benchmark.
type Report struct {
	Events int
	// MeanBytes is the mean length of an event's body.
	MeanBytes float64
	// Series are in the order of Config.Delays.
	Series []Series
}

// Series has all rounds at one round-trip time, in the order they ran.
type Series struct {
	Delay  time.Duration
	Rate   int // bandwidth limit in bytes per second; 0 is unlimited
	Rounds []Round
}

// Round is one measurement of one side.
type Round struct {
	Side string
	// Number identifies the pair of rounds. Pair 0 is the warm-up.
	Number int
	Took   time.Duration
	// PerSecond is in entries.
	PerSecond float64
	// Processor is the process's CPU time since the replica started.
	Processor time.Duration
	// WireBytes is the traffic in both directions.
	WireBytes uint64
	// WirePerEntry is in bytes.
	WirePerEntry float64
}

// WarmUp reports whether the round is excluded from the results.
func (r *Round) WarmUp() bool { return r.Number == 0 }

// Ratio returns the median ratio of geomq's throughput to native's, over adjacent pairs of rounds.
func (s *Series) Ratio() float64 {
	var ratios []float64
	for i := range s.Rounds {
		for j := range s.Rounds {
			a, b := &s.Rounds[i], &s.Rounds[j]
			if a.Side == Geomq && b.Side == Native && a.Number == b.Number && !a.WarmUp() {
				ratios = append(ratios, a.PerSecond/b.PerSecond)
			}
		}
	}
	return median(ratios)
}

// PerSecond returns a side's median entries per second.
func (s *Series) PerSecond(side string) float64 {
	return median(s.each(side, func(r *Round) float64 { return r.PerSecond }))
}

// Processor returns a side's median CPU time.
func (s *Series) Processor(side string) time.Duration {
	return time.Duration(median(s.each(side, func(r *Round) float64 { return float64(r.Processor) })))
}

// WirePerEntry returns a side's median wire bytes per entry.
func (s *Series) WirePerEntry(side string) float64 {
	return median(s.each(side, func(r *Round) float64 { return r.WirePerEntry }))
}

func (s *Series) each(side string, value func(*Round) float64) []float64 {
	var values []float64
	for i := range s.Rounds {
		if r := &s.Rounds[i]; r.Side == side && !r.WarmUp() {
			values = append(values, value(r))
		}
	}
	return values
}

// median is 0 for no values.
func median(values []float64) float64 {
	if len(values) == 0 {
		return 0
	}
	slices.Sort(values)
	middle := len(values) / 2
	if len(values)%2 == 1 {
		return values[middle]
	}
	return (values[middle-1] + values[middle]) / 2
}
