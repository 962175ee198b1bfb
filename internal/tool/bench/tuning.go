package bench

import (
	"context"
	"fmt"
	"path/filepath"
	"time"

	"geomq/configs"
)

// DefaultVariant names the Tuning side with default settings.
const DefaultVariant = "defaults"

// variants each change one setting of links.
var variants = []struct {
	name string
	set  func(*configs.Link)
}{
	{DefaultVariant, func(*configs.Link) {}},
	{"credit 4MiB", func(l *configs.Link) { l.Credit = 4 << 20 }},
	{"credit 64MiB", func(l *configs.Link) { l.Credit = 64 << 20 }},
	{"frame 64KiB", func(l *configs.Link) { l.Frame = 64 << 10 }},
	{"compression s2", func(l *configs.Link) { l.Compression = configs.CompressionS2 }},
	{"compression none", func(l *configs.Link) { l.Compression = configs.CompressionNone }},
}

// variant is geomq with different link settings.
type variant struct {
	*geomqSide
	of  string
	set func(*configs.Link)
}

func (v variant) name() string { return v.of }

func (v variant) attach(ctx context.Context, dir string, roundTrip time.Duration) (replica, error) {
	v.tune = v.set
	return v.geomqSide.attach(ctx, dir, roundTrip)
}

// Tuning measures catch-up speed with one link setting changed at a time, for each of cfg.Delays and rates. Rates are
// in bytes per second, and 0 is unlimited. Errors are as for Mirror.
func Tuning(ctx context.Context, cfg Config, rates []int) (*Report, error) {
	open := func(ctx context.Context, dir string) ([]side, error) {
		g, err := openGeomq(ctx, filepath.Join(dir, Geomq))
		return []side{g}, err
	}
	return measure(ctx, cfg, open, func(r *run) (err error) {
		if r.report.MeanBytes, err = load(ctx, r.cfg, r.sides); err != nil {
			return err
		}
		g := r.sides[0].(*geomqSide)
		r.sides = nil
		for _, v := range variants {
			r.sides = append(r.sides, variant{g, v.name, v.set})
		}
		for _, rate := range rates {
			g.proxy.Rate(rate)
			for _, delay := range r.cfg.Delays {
				r.cfg.logf("a path of %s, %s", delay, FormatBandwidth(rate))
				if err := r.series(delay, func(side side, number int) (Round, error) { return r.round(ctx, side, number, delay) }); err != nil {
					return err
				}
				r.report.Series[len(r.report.Series)-1].Rate = rate
			}
		}
		return nil
	})
}

// FormatBandwidth formats a rate given in bytes per second.
func FormatBandwidth(rate int) string {
	if rate == 0 {
		return "no limit"
	}
	return fmt.Sprintf("%d Mbit/s", rate*8/1e6)
}

// Best returns the fastest side and the defaults' throughput relative to it.
func (s *Series) Best() (side string, ratio float64) {
	best := 0.0
	for _, v := range variants {
		if rate := s.PerSecond(v.name); rate > best {
			side, best = v.name, rate
		}
	}
	return side, s.PerSecond(DefaultVariant) / best
}
