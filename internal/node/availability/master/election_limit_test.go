package master

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
)

// morePositions returns the positions of n logs with full tables and offsets that do not compress.
func morePositions(n int) (all []vote.Position) {
	for i := range n {
		p := vote.Position{Log: fmt.Sprintf("LOG-%d@us-east", i)}
		for number := range uint64(vote.MaxEpochs) {
			first := p.Offset + 1 + geo.Offset(rand.Uint32())
			p.Epochs = append(p.Epochs, geo.Epoch{Number: number + 1, PrevEnd: p.Offset, First: first})
			p.Offset = first + geo.Offset(rand.Uint32())
		}
		all = append(all, p)
	}
	return all
}

// elect starts three voters, and elects us-east-1.
func (p *parties) elect() (master, slave, witness *member) {
	master, slave, witness = p.launch("us-east-1"), p.launch("us-east-2"), p.launch("eu-west-1")
	master.Submit(vote.Claim{})
	p.await(10*time.Second, "the first master", master.serves)
	return master, slave, witness
}

// reserve raises the master's reservations, and waits for the grant.
func (m *member) reserve(positions []vote.Position) {
	m.parties.t.Helper()
	m.Submit(vote.Raise{Positions: positions})
	m.parties.await(2*time.Second, "the reservation", func() bool {
		m.parties.mu.Lock()
		defer m.parties.mu.Unlock()
		return m.reserved == positions[0].Offset
	})
}

func TestNextMasterStartsAfterTheReservationsOfThousandsOfLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		master, slave, witness := p.elect()
		positions := morePositions(3000)
		master.reserve(positions)

		// Only the witness learns of the last reservation, and it restarts before the election.
		p.cutOff("us-east-1", "us-east-2")
		positions[0].Offset += 1 << 40
		master.reserve(positions)
		master.stop()
		witness.stop()
		p.launch("eu-west-1")
		slave.Submit(vote.Claim{})
		p.await(10*time.Second, "the second master", slave.serves)

		first := map[string]geo.Offset{}
		for _, plan := range slave.plans {
			first[plan.Log] = plan.Table.Latest().First
		}
		for _, reserved := range positions {
			if first[reserved.Log] <= reserved.Offset {
				t.Fatalf("I4: %s continues at %d, but %d was reserved", reserved.Log, first[reserved.Log], reserved.Offset)
			}
		}
	})
}

func TestTrafficDoesNotGrowWithIdleLogs(t *testing.T) {
	traffic := func(logs int) (bytes int64) {
		synctest.Test(t, func(t *testing.T) {
			p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
			defer p.end()
			master, _, _ := p.elect()
			positions := morePositions(logs)
			master.reserve(positions)
			time.Sleep(2 * time.Second)
			p.traffic.Store(0)
			for range 3 {
				positions[0].Offset += minReserve
				master.reserve(positions)
				time.Sleep(time.Second)
			}
			bytes = p.traffic.Load()
			if terms := master.served(); len(terms) != 1 || !master.serves() {
				t.Errorf("with %d logs, the master has served the terms %v", logs, terms)
			}
		})
		return bytes
	}
	if few, many := traffic(100), traffic(2000); many > 2*few {
		t.Errorf("one busy log takes %d bytes among 100 logs, and %d among 2,000", few, many)
	}
}

// A party that mistook a part of a transfer for all records would forget reservations, and vote twice in a term.
func TestNewVoterWaitsForWholeSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		master, _, witness := p.elect()
		master.reserve(morePositions(1500))
		witness.stop()
		if err := os.Remove(p.file("eu-west-1")); err != nil {
			t.Fatal(err)
		}
		witness = p.launch("eu-west-1")
		p.await(5*time.Second, "the witness's bootstrap", witness.Votes)
		stored, err := readStorage(p.file("eu-west-1"), false)
		if logs := len(stored.last[vote.KindVote].Positions); err != nil || logs < 1500 {
			t.Errorf("the witness votes with the positions of %d logs: %v", logs, err)
		}
		if stored.Format <= legacyFormat {
			t.Error("0.5.0 would discard the file as corrupt")
		}
	})
}

// legacyRequest returns a request of 0.5.0.
func (p *parties) legacyRequest(from vote.PeerID) []byte {
	text, _ := json.Marshal(message{From: from, Target: "master/us-east", Terms: p.options})
	return text
}

func TestLimitRemainsWhileAVoterRunsTheOldRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		master, _, witness := p.elect()
		witness.stop()
		time.Sleep(time.Second)
		master.Answer(p.legacyRequest("eu-west-1"))
		if limit, why := master.limit(); limit != vote.LegacyMaxLogs || !strings.Contains(why, "[eu-west-1] run version 0.5.0") {
			t.Errorf("with an old witness, the limit is %d: %s", limit, why)
		}

		witness = p.launch("eu-west-1")
		time.Sleep(time.Second)
		if limit, why := master.limit(); limit != vote.MaxLogs {
			t.Errorf("after the upgrade, the limit is %d: %s", limit, why)
		}

		master.reserve(morePositions(100))
		witness.stop()
		master.stop()
		master = p.launch("us-east-1")
		if limit, why := master.limit(); limit != vote.MaxLogs {
			t.Errorf("after a restart with a large state, the limit is %d: %s", limit, why)
		}
		if reply, _, _ := parse(master.Answer(p.legacyRequest("eu-west-1"))); reply.Problem != legacyRefusal {
			t.Errorf("a downgraded witness gets the reply %+v", reply)
		}
	})
}

func TestLargeConfigurationClaimsOnlyWithAnUpgradedMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		p.options.large = true
		one := p.launch("us-east-1")
		one.Answer(p.legacyRequest("us-east-2"))
		one.Answer(p.legacyRequest("eu-west-1"))
		if why := one.claimObstacle(); !strings.Contains(why, "0.5.0") {
			t.Errorf("with two old voters, the obstacle is %q", why)
		}
		p.launch("us-east-2")
		p.await(5*time.Second, "the right to claim", func() bool { return one.claimObstacle() == "" })
	})
}

// A voter that cannot load its file loses its promises.
func TestLargestStateIsLoaded(t *testing.T) {
	path := filepath.Join(t.TempDir(), "master")
	state, _ := readStorage(path, false)
	record := vote.Record{
		Format: 1, Kind: vote.KindVote, Target: "master/us-east", Peer: "a", Voters: vote.FirstVoters("a"), Positions: morePositions(vote.MaxLogs),
	}
	if err := state.put(checkpoint.Save, path, record); err != nil {
		t.Fatal(err)
	}
	loaded, err := readStorage(path, false)
	if logs := len(loaded.last[vote.KindVote].Positions); err != nil || logs != vote.MaxLogs {
		t.Errorf("the file has the positions of %d logs: %v", logs, err)
	}
}
