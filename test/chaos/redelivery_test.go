package chaos

import (
	"testing"
	"time"
)

// In each case several regions process one message, the first usually until second 10. One message may be in flight.
func TestCheckRedeliveries(t *testing.T) {
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	first := delivery{region: "us-east", fetched: at(9), began: at(9), acked: at(10)}
	unacked := delivery{region: "us-east", fetched: at(9), began: at(9)}
	again := delivery{region: "eu-west", fetched: at(11), began: at(12), acked: at(13)}
	later := delivery{region: "us-east", fetched: at(30), began: at(30), acked: at(31)}
	lost := []outage{{at(9), at(11)}}
	for _, c := range []struct {
		name       string
		deliveries []delivery
		away       []outage
		exact      bool
		repeated   bool
	}{
		{"redelivered after the ack", []delivery{first, again}, nil, false, true},
		{"redelivered, second ack lost", []delivery{first, {fetched: at(11), began: at(12)}}, nil, false, true},
		{"fetched by both, both acks confirmed", []delivery{first, {fetched: at(8), began: at(12), acked: at(13)}}, nil, false, true},
		{"already fetched in a failed region", []delivery{first, {fetched: at(8), began: at(12)}}, nil, false, false},
		{"acked during an outage", []delivery{first, again}, lost, false, false},
		{"fetched during an outage, acked later", []delivery{again, {fetched: at(9), began: at(30), acked: at(31)}}, lost, false, false},
		{"not acked", []delivery{unacked, again}, nil, false, false},
		{"not acked, then acked and redelivered", []delivery{unacked, again, later}, lost, false, true},
		{"delivered twice without an ack", []delivery{unacked, unacked, again}, nil, false, true},
		{"in progress in client.Work", []delivery{unacked, again}, nil, true, false},
		{"more in progress than allowed", []delivery{unacked, unacked, again}, nil, true, true},
		{"region failed before the ack", []delivery{unacked, unacked, again}, []outage{{at(8), at(10)}}, true, false},
	} {
		where := position{"ORDERS@us-east", 1}
		l := &groupWorkload{pending: 1, exact: c.exact, done: map[position][]delivery{where: c.deliveries}}
		if err := l.checkRedeliveries([]position{where}, c.away); (err != nil) != c.repeated {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
