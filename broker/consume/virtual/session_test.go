package virtual

import (
	"slices"
	"testing"
	"time"

	"geomq/broker/server/jsapi"
)

type admittingBroker struct{ Broker }

func (admittingBroker) Holds(_, _ string) bool { return false }

// A byte limit allows one pull at a time, and each costs a cluster a round trip.
func TestRequestIsDividedBetweenPartsUnlessItLimitsBytes(t *testing.T) {
	api := new(jsapi.Client)
	api.Standalone = true
	for body, rounds := range map[string][][]int{
		`{"batch":256}`:                     {{64, 64, 64, 64}},
		`{"batch":256,"max_bytes":1000000}`: {{256, 0, 0, 0}, {0, 256, 0, 0}},
	} {
		s := &session{
			relay:   &relay{api: api, broker: admittingBroker{}},
			sender:  &recordingSender{},
			sources: []*source{{ready: true}, {ready: true}, {ready: true}, {ready: true}},
			waiting: []*request{parsePull("inbox", []byte(body), time.Now())},
		}
		for _, want := range rounds {
			s.pullFromSources(time.Now())
			var got []int
			for _, src := range s.sources {
				got = append(got, src.pull.messages)
				src.pull = call{}
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: the parts are asked for %v messages, want %v", body, got, want)
			}
		}
	}
}
