package chaos

import (
	"testing"
	"time"
)

// TestWhatCountsAsRepeated: regions worked on one entry, the first mostly until second 10. One
// entry may be under way.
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
		{"it came again", []delivery{first, again}, nil, false, true},
		{"it came again, and the answer was lost", []delivery{first, {asked: at(11), began: at(12)}}, nil, false, true},
		{"both had it and both were heard", []delivery{first, {asked: at(8), began: at(12), acked: at(13)}}, nil, false, true},
		{"a member of a lost region had it already", []delivery{first, {asked: at(8), began: at(12)}}, nil, false, false},
		{"a region was lost just then", []delivery{first, again}, lost, false, false},
		{"a member had it while its region was lost, and was heard later", []delivery{again, {asked: at(9), began: at(30), acked: at(31)}}, lost, false, false},
		{"it had not been acknowledged", []delivery{unheard, again}, nil, false, false},
		{"it had not been acknowledged, and came after that once more", []delivery{unheard, again, later}, lost, false, true},
		{"it came three times without an acknowledgement", []delivery{unheard, unheard, again}, nil, false, true},
		{"a member of client.Work had it in hand", []delivery{unheard, again}, nil, true, false},
		{"it had more in hand than it can have", []delivery{unheard, unheard, again}, nil, true, true},
		{"its region was lost before it was heard", []delivery{unheard, unheard, again}, []spell{{at(8), at(10)}}, true, false},
	} {
		where := place{"ORDERS@us-east", 1}
		l := &labour{pending: 1, exact: c.exact, done: map[place][]delivery{where: c.deliveries}}
		if err := l.repeated([]place{where}, c.away); (err != nil) != c.repeated {
			t.Errorf("%s: %v", c.name, err)
		}
	}
}
