package schedule

import (
	"errors"
	"testing"
	"time"
)

func TestMaxDelayIsEnforced(t *testing.T) {
	noon := time.Date(2026, time.June, 1, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		opts Options
		fits bool
	}{
		{Options{After: time.Hour}, true}, {Options{After: time.Hour + 1}, false},
		{Options{At: noon.Add(time.Hour)}, true}, {Options{At: noon.Add(time.Hour + 1)}, false}, {Options{At: noon.Add(-time.Hour)}, true},
		{Options{Producer: "SHOP"}, true},
	} {
		if err := c.opts.Check(noon, time.Hour); (err == nil) != c.fits || err != nil && !errors.Is(err, ErrOptions) {
			t.Errorf("%+v: %v", c.opts, err)
		}
	}
}
