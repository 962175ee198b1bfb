package plan

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"
)

func TestPacketLossLimitsALinkWithoutBBR(t *testing.T) {
	load := Load{Rate: 5000, Size: 500, Regions: 2, Writers: 2, Copies: 1, RTT: 80 * time.Millisecond, CatchUp: time.Hour, Loss: 0.01}
	p, err := New(load)
	if err != nil {
		t.Fatal(err)
	}
	if mbit := p.WithoutBBR * 8 / 1e6; mbit < 1.5 || mbit > 2 {
		t.Errorf("the limit is %.2f Mbit/s, but cubic reaches 1.5 to 2 on such a path", mbit)
	}
	if !strings.Contains(strings.Join(p.Warnings, " "), "links need BBR") {
		t.Errorf("the warnings are %q", p.Warnings)
	}
	for _, load.Loss = range []float64{-0.01, 1, math.NaN()} {
		if _, err := New(load); !errors.Is(err, ErrLoad) {
			t.Errorf("a loss of %g: %v", load.Loss, err)
		}
	}
}
