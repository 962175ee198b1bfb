package bench

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
)

// CompareConfig configures Compare. Config.Delays has the one round-trip time between the regions, and Config.Profiles is
// not used.
type CompareConfig struct {
	Config
	// Program is the path of the geomq binary.
	Program string
	// Brokers is the number of brokers in each of the two regions: 1 or 3.
	Brokers int
	// Logs is the number of logs. All but one stay idle.
	Logs int
	// Sync makes the brokers fsync each message before they acknowledge it.
	Sync bool
	// Bandwidth limits each connection between the regions, in bytes per second. 0 is unlimited.
	Bandwidth int
}

// simulatesNetwork reports whether the regions reach each other through proxies.
func (c *CompareConfig) simulatesNetwork() bool { return c.Delays[0] > 0 || c.Bandwidth > 0 }

// maxCompareLogs limits CompareConfig.Logs to what six brokers on one machine start within lab.Timeout.
const maxCompareLogs = 100

func (c *CompareConfig) validate() error {
	switch {
	case runtime.GOOS != "linux":
		return fmt.Errorf("%w: measuring other processes requires Linux", ErrConfig)
	case c.Brokers != 1 && c.Brokers != 3:
		return fmt.Errorf("%w: --brokers is %d, must be 1 or 3", ErrConfig, c.Brokers)
	case c.Logs < 1 || c.Logs > maxCompareLogs:
		return fmt.Errorf("%w: --logs is %d, must be from 1 to %d", ErrConfig, c.Logs, maxCompareLogs)
	}
	return c.Config.validate()
}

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

func (c *Comparison) add(side, name, unit string, value float64) {
	at := slices.IndexFunc(c.Metrics, func(m *Metric) bool { return m.Name == name && m.Unit == unit })
	if at < 0 {
		at, c.Metrics = len(c.Metrics), append(c.Metrics, &Metric{name, unit, map[string][]float64{}})
	}
	c.Metrics[at].Values[side] = append(c.Metrics[at].Values[side], value)
}

// A Scenario is a sequence of measurements on one deployment.
type Scenario []func(*trial, context.Context) error

// The scenarios of Compare.
var (
	CatchUpScenario = Scenario{(*trial).idle, (*trial).catchUp, (*trial).peakMemory}
	PublishScenario = Scenario{(*trial).idle, (*trial).publishReplicated, (*trial).peakMemory, (*trial).latency}
	ClientScenario  = Scenario{(*trial).produce, (*trial).consume}
)

// Compare runs a scenario alternately on geomq and on plain NATS with mirrors. Each round starts two new regions, with
// one process per broker and TLS on all connections.
func Compare(ctx context.Context, cfg CompareConfig, scenario Scenario) (*Comparison, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	events, mean, err := loadEvents(&cfg.Config, 0)
	if err != nil {
		return nil, err
	}
	result, sides := &Comparison{MeanBytes: mean}, []string{Geomq, Native}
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
