package gateway

import (
	"testing"
	"time"

	"geomq/geo"
	"geomq/geo/states"
)

func TestClientsFollowTheFailoverOrder(t *testing.T) {
	south := Backend{Name: "south-1", Region: "ap-south", NATS: "10.2.0.1:4222"}
	southFirst := []states.Candidate{{Region: "ap-south"}, {Region: "us-west"}}
	for _, c := range []struct {
		name    string
		order   []states.Candidate
		prefer  []geo.Region
		decided geo.Region
		want    string
	}{
		{name: "unknown order: the nearest region", want: "west-1"},
		{name: "the order before the distance", order: southFirst, want: "south-1"},
		{name: "the decision before the order", order: southFirst, decided: "us-west", want: "west-1"},
		{name: "prefer before the decision", order: southFirst, prefer: []geo.Region{"us-west"}, decided: "ap-south", want: "west-1"},
		{name: "missing logs before everything", order: []states.Candidate{{Region: "ap-south"}, {Region: "us-west", MissingLogs: 1}},
			prefer: []geo.Region{"us-west"}, decided: "us-west", want: "south-1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			backends := []Backend{east(1), west(1), south}
			p := newDriver(t, Options{Region: "us-east", Prefer: c.prefer}, backends...)
			p.rtts = map[string]time.Duration{"south-1": 100 * time.Millisecond}
			var cache Cache
			cache.Note(p.now, "us-east", backends)
			cache.SetFailoverOrder(c.order)
			decided := states.Table{}
			if c.decided != "" {
				decided["us-east"] = states.Decision{Region: "us-east", State: states.Down, StandIn: c.decided}
			}
			p.entries = cache.Entries(decided)
			p.list()
			p.answers["east-1"] = false
			p.run(10 * time.Second)
			if got := p.connect(); got != c.want {
				t.Errorf("a client was sent to %s, want %s", got, c.want)
			}
		})
	}
}

func TestReasonNamesOneClosedLog(t *testing.T) {
	got := reason([]byte(`{"error": {"message": "A is not open\nB is not open\nC is not open"}}`))
	if want := "A is not open (and 2 more: see geomq status)"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
