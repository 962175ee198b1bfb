package replication

import (
	"testing"

	"geomq/geo"
	"geomq/mirror"
)

func TestLinkProgress(t *testing.T) {
	type samples = []mirror.LinkStatus
	streaming := func(applied, head geo.Offset) mirror.LinkStatus {
		return mirror.LinkStatus{State: mirror.StateStreaming, Origin: true, Fresh: true, Applied: applied, Head: mirror.Head{Last: head}}
	}
	waiting := func(cause mirror.Cause) mirror.LinkStatus {
		return mirror.LinkStatus{State: mirror.StateWaiting, Cause: cause}
	}
	refused := waiting(mirror.CauseLocal)
	limited := streaming(0, 9)
	limited.Unpaid = 1
	relayed := streaming(0, 0)
	relayed.Origin = false
	relayed.Holders = []mirror.HolderStatus{{Origin: true}}
	for name, c := range map[string]struct {
		samples        samples
		slave, replica bool // whether the last sample is a failure
	}{
		"idle":                        {samples{refused, streaming(0, 0)}, false, false},
		"catching up":                 {samples{refused, streaming(1, 9)}, false, false},
		"rate limited":                {samples{refused, limited}, false, false},
		"halted":                      {samples{refused, {State: mirror.StateHalted}}, false, false},
		"no such log yet":             {samples{waiting(mirror.CauseNoLog)}, false, false},
		"writes fail":                 {samples{refused}, true, true},
		"between two failed writes":   {samples{refused, streaming(0, 9)}, true, true},
		"connected without progress":  {samples{streaming(0, 9)}, true, false},
		"disconnected":                {samples{waiting(mirror.CauseLost)}, true, false},
		"only another region replies": {samples{relayed}, true, false},
	} {
		for slave, want := range map[bool]bool{true: c.slave, false: c.replica} {
			progress := linkProgress{slave: slave}
			var err error
			for _, s := range c.samples {
				err = progress.check(s)
			}
			if (err != nil) != want {
				t.Errorf("%s, slave %v: got %v", name, slave, err)
			}
		}
	}
}
