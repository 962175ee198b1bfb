package master

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"geomq/geo/vote"
)

// Messages are lost, duplicated and reordered, and both parties restart.
func TestTransferDeliversExactlyTheSendersSnapshot(t *testing.T) {
	seed := rand.Uint64()
	t.Log("seed", seed)
	random := rand.New(rand.NewPCG(seed, 0))
	type packet struct {
		to     int
		header *transferHeader
		sent   *snapshot
	}
	all := morePositions(700) // two fragments
	parties := [2]*transfer{{}, {}}
	incarnations := [2]uint64{1, 1}
	states := [2]*snapshot{{wanted: slices.Clone(all)}, {finalEnds: morePositions(10)}}
	send := func(from int) packet {
		header, _ := parties[from].send(incarnations[from], states[from])
		return packet{1 - from, header, states[from]}
	}
	deliver := func(p packet) bool {
		got, _, err := parties[p.to].receive(p.header)
		if err != nil {
			t.Fatal(err)
		}
		if got == nil {
			return false
		}
		if !reflect.DeepEqual(vote.ByLog(got.wanted), vote.ByLog(p.sent.wanted)) || len(got.finalEnds) != len(p.sent.finalEnds) {
			t.Fatalf("the receiver's %d positions differ from the sender's %d", len(got.wanted), len(p.sent.wanted))
		}
		return true
	}

	var inFlight []packet
	for range 1000 {
		party := random.IntN(2)
		switch n := random.IntN(100); {
		case n < 1:
			parties[party] = &transfer{}
			incarnations[party]++
		case n < 8:
			all[random.IntN(len(all))].Offset++
			wanted := slices.Clone(all[random.IntN(2):]) // sometimes without a log
			states[party] = &snapshot{wanted: wanted}
		case n < 50:
			inFlight = append(inFlight, send(party))
			inFlight = inFlight[max(len(inFlight)-4, 0):]
		case len(inFlight) > 0:
			deliver(inFlight[random.IntN(len(inFlight))])
		}
	}
	for range 10 {
		deliver(send(0))
		deliver(send(1))
	}
	if !deliver(send(0)) || !deliver(send(1)) {
		t.Error("the transfer does not complete on a reliable network")
	}
}
