package bench

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// The two sides of Compare.
const (
	Geomq  = "geomq"
	Native = "native"
)

// Comparison is the result of Compare.
type Comparison struct {
	// MeanBytes is the mean length of an event's body.
	MeanBytes float64
	Metrics   []*Metric
}

// Metric holds one measurement of each round.
type Metric struct {
	Name, Unit string
	// Values are by side. Native has none for a feature that only geomq has.
	Values map[string][]float64
}

// Median returns the median of a side's rounds.
func (m *Metric) Median(side string) float64 { return median(slices.Clone(m.Values[side])) }

// Ratio returns the median ratio of geomq to plain NATS over the pairs of rounds, and false if there is none.
func (m *Metric) Ratio() (float64, bool) {
	var ratios []float64
	for i, native := range m.Values[Native] {
		if native > 0 {
			ratios = append(ratios, m.Values[Geomq][i]/native)
		}
	}
	return median(ratios), len(ratios) > 0
}

// metric returns a metric, and adds it if it is new.
func (c *Comparison) metric(name, unit string) *Metric {
	at := slices.IndexFunc(c.Metrics, func(m *Metric) bool { return m.Name == name && m.Unit == unit })
	if at < 0 {
		at, c.Metrics = len(c.Metrics), append(c.Metrics, &Metric{name, unit, map[string][]float64{}})
	}
	return c.Metrics[at]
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

// A Scenario is a sequence of measurements on one deployment.
type Scenario []func(*trial, context.Context) error

// The scenarios of Compare.
var (
	CatchUpScenario = Scenario{(*trial).idle, (*trial).catchUp, (*trial).publishUntilReplicated, (*trial).peakMemory}
	ClientScenario  = Scenario{(*trial).produce, (*trial).consume}
)

// Compare runs a scenario alternately on geomq and on plain NATS with mirrors. Each round starts two new regions, with
// one process per broker and TLS on all connections. The error is ErrConfig, ErrStuck, ErrIncomplete, ctx's or a
// server's.
func Compare(ctx context.Context, cfg Config, scenario Scenario) (*Comparison, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	return alternate(ctx, cfg, []string{Geomq, Native}, scenario)
}

// alternate runs the rounds of all sides, and reverses their order after each round.
func alternate(ctx context.Context, cfg Config, sides []string, scenario Scenario) (*Comparison, error) {
	events, mean, err := loadEvents(&cfg)
	if err != nil {
		return nil, err
	}
	result := &Comparison{MeanBytes: mean}
	for round := 1; round <= cfg.Rounds; round++ {
		for _, side := range sides {
			cfg.logf("round %d: starting %s", round, side)
			t := &trial{cfg: &cfg, side: side, events: events, result: result}
			if err := t.run(ctx, scenario); err != nil {
				return nil, fmt.Errorf("round %d of %s: %w", round, side, err)
			}
		}
		slices.Reverse(sides)
	}
	return result, nil
}

func (t *trial) run(ctx context.Context, scenario Scenario) (err error) {
	defer func() { err = errors.Join(err, t.close()) }()
	if err := t.start(ctx); err != nil {
		return err
	}
	for _, step := range scenario {
		if err := step(t, ctx); err != nil {
			return err
		}
	}
	return nil
}
