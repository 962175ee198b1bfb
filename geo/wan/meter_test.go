package wan

import (
	"math"
	"testing"
	"time"
)

const ms = time.Millisecond

// feed adds samples of a path of 80 ms, two seconds apart. The counters of step are increments.
func feed(m *Meter, samples int, step Counters) Path {
	for range samples {
		next := step
		next.MinRoundTrip = min(80*ms, step.RoundTrip)
		next.Packets += m.last.Packets
		next.Retransmissions += m.last.Retransmissions
		next.BufferLimited += m.last.BufferLimited
		m.Add(m.lastAt.Add(2*time.Second), next, true)
	}
	return m.Path(m.lastAt)
}

func TestMeterDistinguishesConditions(t *testing.T) {
	for name, c := range map[string]struct {
		step Counters
		want Condition
	}{
		"idle":                 {Counters{RoundTrip: 82 * ms, Packets: 10}, Clear},
		"loss without backlog": {Counters{RoundTrip: 82 * ms, Packets: 100, Retransmissions: 1}, Clear},
		"loss":                 {Counters{RoundTrip: 82 * ms, Packets: 1000, Retransmissions: 1, Unsent: 1}, Loss},
		"loss with BBR":        {Counters{Congestion: BBR, RoundTrip: 82 * ms, Packets: 1000, Retransmissions: 10, Unsent: 1}, Full},
		"overflowing queue":    {Counters{RoundTrip: 140 * ms, Packets: 1000, Retransmissions: 10, Unsent: 1}, Full},
		"long queue":           {Counters{RoundTrip: 900 * ms, Packets: 1000, Unsent: 1, BufferLimited: time.Second}, Queue},
		"small buffers":        {Counters{RoundTrip: 82 * ms, Packets: 1000, BufferLimited: time.Second}, Buffers},
		"local proxy":          {Counters{RoundTrip: ms / 10, Packets: 1000, Unsent: 1, BufferLimited: time.Second}, Clear},
	} {
		m := Meter{lastAt: time.Now(), last: Counters{Packets: math.MaxUint32 - 5000}}
		if got := feed(&m, 10, c.step); got.Condition != c.want {
			t.Errorf("%s: %+v is not %s", name, got, c.want)
		}
	}
}

func TestQuietPathForgetsLossOnlyAfterEnoughPackets(t *testing.T) {
	m := Meter{lastAt: time.Now()}
	feed(&m, 10, Counters{RoundTrip: 80 * ms, Packets: 100, Retransmissions: 5})
	if got := feed(&m, 50, Counters{RoundTrip: 80 * ms, Packets: 1}).Retransmitted; got < 0.03 {
		t.Errorf("%g of the packets are retransmitted after 50 clean ones", got)
	}
	if got := feed(&m, 100, Counters{RoundTrip: 80 * ms, Packets: 10}).Retransmitted; got > 0.005 {
		t.Errorf("%g of the packets are retransmitted after 1,000 clean ones", got)
	}
}
