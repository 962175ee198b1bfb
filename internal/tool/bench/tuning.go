package bench

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"geomq/configs"
)

// DefaultVariant names the Tuning side with default settings.
const DefaultVariant = "defaults"

// variants each change one setting of links.
var variants = map[string]func(*configs.Link){
	DefaultVariant:     func(*configs.Link) {},
	"credit 4MiB":      func(l *configs.Link) { l.Credit = 4 << 20 },
	"credit 64MiB":     func(l *configs.Link) { l.Credit = 64 << 20 },
	"frame 64KiB":      func(l *configs.Link) { l.Frame = 64 << 10 },
	"compression s2":   func(l *configs.Link) { l.Compression = configs.CompressionS2 },
	"compression none": func(l *configs.Link) { l.Compression = configs.CompressionNone },
}

// TuningResult is the result of Tuning on one network.
type TuningResult struct {
	Network
	// PerSecond is the median rate of catching up, in entries, by variant.
	PerSecond map[string]float64
}

// Tuning measures catch-up speed with one link setting changed at a time, on each network. Errors are as for Compare.
func Tuning(ctx context.Context, cfg Config, networks []Network) ([]TuningResult, error) {
	for _, network := range networks {
		cfg.Network = &network
		if err := cfg.validate(); err != nil {
			return nil, err
		}
	}
	cfg.links = variants
	var results []TuningResult
	for _, network := range networks {
		cfg.logf("a path of %s, %s", network.RoundTrip, FormatBandwidth(network.Bandwidth))
		cfg.Network = &network
		comparison, err := alternate(ctx, cfg, slices.Sorted(maps.Keys(variants)), Scenario{(*trial).catchUp})
		if err != nil {
			return nil, err
		}
		result := TuningResult{Network: network, PerSecond: map[string]float64{}}
		for name := range variants {
			result.PerSecond[name] = comparison.metric(catchingUp, perSecond).Median(name)
		}
		results = append(results, result)
	}
	return results, nil
}

// FormatBandwidth formats a rate given in bytes per second.
func FormatBandwidth(rate int) string {
	if rate == 0 {
		return "no limit"
	}
	return fmt.Sprintf("%d Mbit/s", rate*8/1e6)
}

// Best returns the fastest variant and the defaults' throughput relative to it.
func (r *TuningResult) Best() (variant string, ratio float64) {
	variant = DefaultVariant
	for name, rate := range r.PerSecond {
		if rate > r.PerSecond[variant] {
			variant = name
		}
	}
	return variant, r.PerSecond[DefaultVariant] / r.PerSecond[variant]
}
