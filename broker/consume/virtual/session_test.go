package virtual

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"geomq/broker/consume/cursors"
	"geomq/geo/group"
)

// recordingFeed keeps the requests of a session.
type recordingFeed struct {
	feed
	fetches []cursors.Fetch
}

func (f *recordingFeed) Fetch(request cursors.Fetch) error {
	f.fetches = append(f.fetches, request)
	return nil
}

// A byte limit allows one call at a time, and each costs a cluster a round trip.
func TestRequestIsDividedBetweenPartsUnlessItLimitsBytes(t *testing.T) {
	for body, rounds := range map[string][][]int{
		`{"batch":256}`:                     {{64, 64, 64, 64}},
		`{"batch":256,"max_bytes":1000000}`: {{256, 0, 0, 0}, {0, 256, 0, 0}},
	} {
		s := &session{relay: &relay{}, waiting: []*request{parsePull("inbox", []byte(body), time.Now())}}
		for range 4 {
			s.sources = append(s.sources, &source{feed: &recordingFeed{}, ready: true})
		}
		for _, want := range rounds {
			s.pullFromSources(time.Now())
			var got []int
			for _, src := range s.sources {
				got = append(got, src.call.messages)
				src.endCall()
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s: the parts are asked for %v messages, want %v", body, got, want)
			}
		}
	}
}

// A reply with messages waits until their delivery is stored, but the notice does not.
func TestNoticeThatOvertakesItsReplyIsKept(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newPackingSession(&group.Definition{})
		src := s.sources[0]
		s.request("a", `{"batch":5}`)
		s.receive(src, &cursors.Batch{ID: s.lastCall().id, Notice: true, More: true})
		s.arrive(1, 2)
		if fetches := src.feed.(*recordingFeed).fetches; len(fetches) != 2 || fetches[1].Messages != 3 {
			t.Errorf("the requests are %+v, want a second one for 3 messages", fetches)
		}
	})
}

// If it were dropped, a disk that always takes longer than the timeout would let no message through.
func TestLateBatchOfAGroupIsDelivered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newPackingSession(&group.Definition{})
		s.request("a", `{"batch":1}`)
		late := &cursors.Batch{ID: s.lastCall().id}
		late.Data = (&group.Packed{Subject: []byte("orders"), Reply: []byte("$JS.ACK.s.c.1.1.1.1.0"), Body: []byte("x")}).Append(nil)
		time.Sleep(2 * cursors.FetchTimeout)
		synctest.Wait()
		s.receive(s.sources[0], late)
		s.expect(t, "a 1")
	})
}

func TestIdleSessionRenewsItsWatchRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newPackingSession(&group.Definition{})
		s.request("a", `{"batch":1}`)
		var pauses []time.Duration
		for range 6 {
			answered := s.lastCall()
			s.arrive()
			for s.lastCall().id == answered.id {
				time.Sleep(time.Second)
				synctest.Wait()
			}
			pauses = append(pauses, time.Since(answered.sent)/time.Second)
		}
		if want := []time.Duration{1, 2, 4, 8, 16, 16}; !slices.Equal(pauses, want) {
			t.Errorf("the watch was renewed after %d seconds, want %d", pauses, want)
		}
		s.timer.Stop()
	})
}

func (s packingSession) lastCall() call {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sources[0].call
}
