package chaos

import (
	"testing"
	"time"
)

// In each case several regions process one message, the first usually until second 10. One message may be in flight.
func TestWhatCountsAsRepeated(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	first := delivery{region: "us-east", asked: at(9), began: at(9), acked: at(10)}
	unheard := delivery{region: "us-east", asked: at(9), began: at(9)}
	again := delivery{region: "eu-west", asked: at(11), began: at(12), acked: at(13)}
	later := delivery{region: "us-east", asked: at(30), began: at(30), acked: at(31)}
	lost := []spell{{at(9), at(11)}}
	for _, c := range []struct {
		name       string
		deliveries []delivery
		away       []spell
		exact      bool
		repeated   bool
	}{
		{"redelivered after the ack", []delivery{first, again}, nil, false, true},
		{"redelivered, second ack lost", []delivery{first, {asked: at(11), began: at(12)}}, nil, false, true},
		{"fetched by both, both acks confirmed", []delivery{first, {asked: at(8), began: at(12), acked: at(13)}}, nil, false, true},
		{"already fetched in a failed region", []delivery{first, {asked: at(8), began: at(12)}}, nil, false, false},
		{"acked during an outage", []delivery{first, again}, lost, false, false},
		{"fetched during an outage, acked later", []delivery{again, {asked: at(9), began: at(30), acked: at(31)}}, lost, false, false},
		{"not acked", []delivery{unheard, again}, nil, false, false},
		{"not acked, then acked and redelivered", []delivery{unheard, again, later}, lost, false, true},
		{"delivered twice without an ack", []delivery{unheard, unheard, again}, nil, false, true},
		{"in progress in client.Work", []delivery{unheard, again}, nil, true, false},
		{"more in progress than allowed", []delivery{unheard, unheard, again}, nil, true, true},
		{"region failed before the ack", []delivery{unheard, unheard, again}, []spell{{at(8), at(10)}}, true, false},
	} {
		where := place{"ORDERS@us-east", 1}
		l := &labour{pending: 1, exact: c.exact, done: map[place][]delivery{where: c.deliveries}}
		if err := l.repeated([]place{where}, c.away); (err != nil) != c.repeated {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
