package bench

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestInvalidConfigIsRejected(t *testing.T) {
	t.Parallel()
	good := Config{Events: 1, Rounds: 1, Brokers: 1, Logs: 1}
	for name, mutate := range map[string]func(*Config){
		"no events":      func(c *Config) { c.Events = 0 },
		"no rounds":      func(c *Config) { c.Rounds = 0 },
		"two brokers":    func(c *Config) { c.Brokers = 2 },
		"no logs":        func(c *Config) { c.Logs = 0 },
		"negative delay": func(c *Config) { c.Network = &Network{RoundTrip: -1} },
	} {
		cfg := good
		mutate(&cfg)
		if _, err := Compare(t.Context(), cfg, CatchUpScenario); !errors.Is(err, ErrConfig) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := Tuning(t.Context(), good, []Network{{}, {RoundTrip: -1}}); !errors.Is(err, ErrConfig) {
		t.Errorf("the second network: %v", err)
	}
	cfg := good
	cfg.Input = filepath.Join(t.TempDir(), "missing")
	if _, err := Compare(t.Context(), cfg, CatchUpScenario); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

func TestRatioIsMedianOfPairs(t *testing.T) {
	m := Metric{Values: map[string][]float64{Geomq: {150, 20, 300}, Native: {100, 10, 100}}}
	if got, ok := m.Ratio(); got != 2 || !ok {
		t.Errorf("ratio %f of pairs with 1.5, 2 and 3", got)
	}
	if got := m.Median(Geomq); got != 150 {
		t.Errorf("median of 20, 150 and 300 is %f", got)
	}
	if got := median([]float64{4, 1}); got != 2.5 {
		t.Errorf("median of 1 and 4 is %f", got)
	}
}
