package master

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"geomq/geo"
	"geomq/geo/lease"
	"geomq/geo/vote"
	"geomq/internal/node/service/checkpoint"
)

const theLog = "ORDERS@us-east"

// parties connects elections over a simulated network whose paths can be cut.
type parties struct {
	t       *testing.T
	start   time.Time
	dir     string
	options electionOptions
	delay   atomic.Int64 // added to each reply
	traffic atomic.Int64 // bytes of all messages

	mu  sync.Mutex // guards the fields below, and the members
	all map[vote.PeerID]*member
	cut map[[2]vote.PeerID]bool
}

// member executes decisions like a node with one log.
type member struct {
	*Election
	parties   *parties
	until     time.Duration // end of its lease
	opened    vote.Term     // term for which it opened the log
	plans     []vote.Plan   // of that term
	options   []vote.Term   // terms in which it served
	events    chan vote.Event
	blocked   atomic.Bool // it rejects producers
	stop      func()
	stall     atomic.Pointer[chan struct{}] // if set, writes block until it is closed
	writeTime atomic.Int64                  // duration of each write
	// raise, if not zero, is the offset that it reserves right after it is ready. reserved is the granted offset.
	raise, reserved geo.Offset
}

// Now implements lease.Clock in fake time.
func (p *parties) Now() time.Duration { return time.Since(p.start) }

func newParties(t *testing.T, voters ...vote.PeerID) *parties {
	return &parties{t: t, start: time.Now(), dir: t.TempDir(), all: map[vote.PeerID]*member{}, cut: map[[2]vote.PeerID]bool{}, options: electionOptions{
		Voters: voters, Holders: []vote.PeerID{"us-east-1", "us-east-2"}, Logs: []string{theLog},
		Lease: lease.Options{Length: 2 * time.Second, Drift: 0.01}, Silence: time.Second, Timeout: time.Second,
	}}
}

func (p *parties) file(self vote.PeerID) string { return filepath.Join(p.dir, string(self)) }

func (p *parties) launch(self vote.PeerID) *member {
	m := &member{parties: p, events: make(chan vote.Event, 100)}
	e, err := newElection(electionConfig{Self: self, Target: "master/us-east", Options: p.options, File: p.file(self), Clock: p, Log: slog.New(slog.DiscardHandler),
		Ask: func(ctx context.Context, to vote.PeerID, request []byte) ([]byte, error) {
			return p.carry(ctx, self, to, request)
		},
		Do: m.do, Blocked: m.blocked.Load, Save: m.save,
	})
	if err != nil {
		p.t.Fatal(err)
	}
	m.Election = e
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); e.Run(ctx) }()
	go func() {
		for {
			select {
			case event := <-m.events:
				e.Submit(event)
			case <-ctx.Done():
				return
			}
		}
	}()
	m.stop = func() {
		cancel()
		<-done
		p.mu.Lock()
		defer p.mu.Unlock()
		if m.until = 0; p.all[self] == m {
			delete(p.all, self)
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.all[self] = m
	return m
}

// carry delivers a request with a latency of 10 ms each way. It times out if the path is cut or the receiver is down.
func (p *parties) carry(ctx context.Context, from, to vote.PeerID, request []byte) ([]byte, error) {
	time.Sleep(10 * time.Millisecond)
	p.mu.Lock()
	other := p.all[to]
	gone := p.cut[[2]vote.PeerID{from, to}] || p.cut[[2]vote.PeerID{to, from}] || other == nil
	p.mu.Unlock()
	if gone {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	answer := other.Answer(request)
	p.traffic.Add(int64(len(request) + len(answer)))
	if size := max(len(request), len(answer)); size > 60<<10 {
		p.t.Errorf("a message of %d bytes may exceed broker.max_payload", size)
	}
	select {
	case <-time.After(10*time.Millisecond + time.Duration(p.delay.Load())):
		return answer, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (m *member) do(a vote.Action) {
	m.parties.mu.Lock()
	defer m.parties.mu.Unlock()
	reach := vote.Position{Log: theLog, Epochs: geo.FirstEpochs(), Offset: 100}
	switch a := a.(type) {
	case vote.Freeze:
		m.events <- vote.Frozen{Term: a.Term, Positions: []vote.Position{reach}}
	case vote.Opening:
		m.opened = a.Term
		m.plans = a.Plans
		reach.Epochs = a.Plans[0].Table
		reach.Offset = reach.Epochs.Latest().First + 1000
		m.events <- vote.Ready{Term: a.Term, Positions: []vote.Position{reach}}
		if m.raise != 0 {
			reach.Offset = m.raise
			m.events <- vote.Raise{Positions: []vote.Position{reach}}
		}
	case vote.Extend:
		m.reserved = a.Positions[0].Offset
		if a.Term != m.opened {
			m.parties.t.Errorf("%s serves term %s, and has opened the log for term %s", m.cfg.Self, a.Term, m.opened)
		}
		if n := len(m.options); n == 0 || m.options[n-1] != a.Term {
			m.options = append(m.options, a.Term)
		}
		m.until = a.Until
		for p, other := range m.parties.all {
			if other != m && other.until > m.parties.Now() {
				m.parties.t.Errorf("%s serves term %s while %s does", m.cfg.Self, a.Term, p)
			}
		}
	case vote.Fence:
		if late := m.parties.Now() - m.until; m.until > 0 && late > time.Millisecond {
			m.parties.t.Errorf("%s served for %s after its lease ended", m.cfg.Self, late)
		}
		m.until = 0
	}
}

func (m *member) save(path string, body []byte) error {
	if stall := m.stall.Load(); stall != nil {
		<-*stall
	}
	time.Sleep(time.Duration(m.writeTime.Load()))
	return checkpoint.Save(path, body)
}

func (m *member) serves() bool {
	m.parties.mu.Lock()
	defer m.parties.mu.Unlock()
	return m.until > m.parties.Now()
}

// served returns the terms that it has served.
func (m *member) served() []vote.Term {
	m.parties.mu.Lock()
	defer m.parties.mu.Unlock()
	return slices.Clone(m.options)
}

// cutOff partitions one from the given parties, and heals all other paths.
func (p *parties) cutOff(one vote.PeerID, from ...vote.PeerID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	clear(p.cut)
	for _, other := range from {
		p.cut[[2]vote.PeerID{one, other}] = true
	}
}

// await advances time until so returns true.
func (p *parties) await(within time.Duration, what string, so func() bool) {
	p.t.Helper()
	for end := time.Now().Add(within); !so(); time.Sleep(50 * time.Millisecond) {
		if time.Now().After(end) {
			for name, m := range maps.Clone(p.all) {
				p.t.Logf("%s: %s %v", name, m.Status().Text, m.Problems())
			}
			p.t.Fatalf("timed out after %s: %s", within, what)
		}
	}
}

func (p *parties) end() {
	for _, m := range maps.Clone(p.all) {
		m.stop()
	}
}

// With a witness, the other node takes over, but only after the partitioned master has stopped.
func TestPartitionWithWitnessFailsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		one, two := p.launch("us-east-1"), p.launch("us-east-2")
		one.Submit(vote.Claim{})
		time.Sleep(10 * time.Second)
		if one.serves() {
			t.Fatal("a master was elected before all voters were in contact")
		}
		p.launch("eu-west-1")
		p.await(5*time.Second, "the first master", one.serves)
		p.await(time.Second, "us-east-2 learns who is master", func() bool {
			master, until, _ := two.Master()
			return master == "us-east-1" && time.Until(until) <= 2*time.Second
		})
		two.Submit(vote.Claim{})
		time.Sleep(10 * time.Second)
		if !one.serves() || two.serves() || len(one.served()) != 1 {
			t.Fatal("a claim interrupted the active master")
		}
		p.cutOff("us-east-1", "us-east-2", "eu-west-1")
		p.await(5*time.Second, "the second master", two.serves)
		if master, _, _ := one.Master(); master != "" {
			t.Errorf("partitioned us-east-1 believes that %s is master", master)
		}
		p.cutOff("")
		time.Sleep(5 * time.Second)
		if one.serves() || !two.serves() {
			t.Error("the return of us-east-1 has changed the master")
		}
	})
}

// Logs open concurrently, so one may ask for offsets while the record that opens the term is still being written.
func TestReservationDuringWriteIsGranted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const wanted = 1 << 30
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		one := p.launch("us-east-1")
		p.launch("us-east-2")
		p.launch("eu-west-1")
		p.await(10*time.Second, "the first records", one.Votes)
		one.writeTime.Store(int64(time.Millisecond))
		p.mu.Lock()
		one.raise = wanted
		p.mu.Unlock()
		one.Submit(vote.Claim{})
		p.await(10*time.Second, "the reservation", func() bool {
			p.mu.Lock()
			defer p.mu.Unlock()
			return one.reserved == wanted
		})
	})
}

// The master cannot store its resignation. It stops serving nevertheless, and still knows who succeeds it.
func TestMasterWithStalledDiskResigns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		one, two := p.launch("us-east-1"), p.launch("us-east-2")
		p.launch("eu-west-1")
		one.Submit(vote.Claim{})
		p.await(10*time.Second, "the first master", one.serves)

		stall := make(chan struct{})
		defer close(stall)
		one.stall.Store(&stall)
		one.Submit(vote.Withdraw{})
		two.Submit(vote.Claim{})
		p.await(5*time.Second, "the second master", two.serves)
		p.await(time.Second, "us-east-1 learns who is master", func() bool {
			master, _, _ := one.Master()
			return master == "us-east-2"
		})
	})
}

// It stays master while its lease lasts, and the other nodes learn its state.
func TestBlockedMasterIsAnnounced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2")
		defer p.end()
		one, two := p.launch("us-east-1"), p.launch("us-east-2")
		one.Submit(vote.Claim{})
		p.await(5*time.Second, "the first master", one.serves)
		for _, blocked := range []bool{true, false} {
			one.blocked.Store(blocked)
			p.await(time.Second, fmt.Sprintf("us-east-2 learns that shut is %t", blocked), func() bool { return two.Blocked("us-east-1") == blocked })
		}
		if master, _, _ := two.Master(); master != "us-east-1" {
			t.Errorf("%q is master", master)
		}
	})
}

// Neither node takes over, and the status asks for an operator.
func TestPartitionWithoutWitnessNeedsOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2")
		defer p.end()
		one, two := p.launch("us-east-1"), p.launch("us-east-2")
		one.Submit(vote.Claim{})
		p.await(5*time.Second, "the first master", one.serves)
		p.cutOff("us-east-1", "us-east-2")
		two.Submit(vote.Claim{})
		time.Sleep(time.Minute)
		if one.serves() || two.serves() {
			t.Error("one of two nodes serves without the other's vote")
		}
		if s := two.Status(); !s.NeedsOperator || !strings.Contains(s.Text, "us-east-1") {
			t.Errorf("status: %s", s.Text)
		}
		two.Submit(vote.Claim{Override: &vote.Override{By: "anna", Reason: "its machine is off", Without: []vote.PeerID{"us-east-1"}}})
		p.await(5*time.Second, "the master chosen by the operator", two.serves)
		two.stop()
		two = p.launch("us-east-2")
		two.Submit(vote.Claim{})
		time.Sleep(time.Minute)
		if two.serves() {
			t.Error("an override survived a restart")
		}
	})
}

// No other node has taken over, but it must still reopen its logs before it serves.
func TestRestartedMasterReopensLogs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		one, two := p.launch("us-east-1"), p.launch("us-east-2")
		p.launch("eu-west-1")
		one.Submit(vote.Claim{})
		p.await(5*time.Second, "the first master", one.serves)
		two.stop()
		one.stop()
		one = p.launch("us-east-1")
		one.Submit(vote.Claim{})
		p.await(10*time.Second, "the same master again", one.serves)
	})
}

// The voter has forgotten a vote. It votes again only after all others have sent their records, and never in a term
// that may have been decided.
func TestVoterAbstainsAfterDiskLoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		one, two, witness := p.launch("us-east-1"), p.launch("us-east-2"), p.launch("eu-west-1")
		one.Submit(vote.Claim{})
		p.await(5*time.Second, "the first master", one.serves)
		term := one.served()[0]
		witness.stop()
		if err := os.Remove(p.file("eu-west-1")); err != nil {
			t.Fatal(err)
		}
		one.stop()
		witness = p.launch("eu-west-1")
		two.Submit(vote.Claim{})
		time.Sleep(30 * time.Second)
		if two.serves() {
			t.Fatal("a voter without records voted before all others had sent theirs")
		}
		one = p.launch("us-east-1")
		p.await(10*time.Second, "the next master", two.serves)
		// The two voters with records are a majority. Without one of them, the other needs a term in which the witness
		// cannot have voted.
		one.stop()
		p.await(10*time.Second, "a term with the vote of the voter that lost its records", func() bool {
			return two.serves() && witness.Status().Voted == two.served()[len(two.served())-1]
		})
		if last := two.served()[len(two.served())-1]; last.N <= term.N+1 {
			t.Errorf("term %s won after term %s was indeterminate", last, term)
		}
	})
}

// It also rejects groups that do not list it as a voter.
func TestWitnessNeedsNoConfiguration(t *testing.T) {
	p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
	one, err := newElection(electionConfig{Self: "us-east-1", Target: "master/us-east", Options: p.options, File: p.file("us-east-1"), Clock: p, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	w := &Witness{Self: "eu-west-1", Dir: filepath.Join(p.dir, "votes"), Log: slog.New(slog.DiscardHandler)}
	answer, _, err := parse(w.Answer(one.outgoing("eu-west-1")))
	if err != nil || answer.Problem != "" || answer.From != "eu-west-1" {
		t.Errorf("reply: %+v, %v", answer, err)
	}
	outsider := &Witness{Self: "ap-south-1", Dir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	for _, request := range [][]byte{one.outgoing("ap-south-1"), []byte("{"), nil} {
		if _, _, err := parse(request); err != nil && !errors.Is(err, ErrMessage) {
			t.Errorf("%q: %v", request, err)
		}
		if answer, _, _ := parse(outsider.Answer(request)); answer.Problem == "" {
			t.Errorf("%q is answered", request)
		}
	}
}

// Nodes with different configurations must not decide together.
func TestMismatchedSettingsAreRejected(t *testing.T) {
	p := newParties(t, "us-east-1", "us-east-2")
	make := func(self vote.PeerID) *Election {
		e, err := newElection(electionConfig{Self: self, Target: "master/us-east", Options: p.options, File: p.file(self), Clock: p, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		return e
	}
	one := make("us-east-1")
	p.options.Voters = append(p.options.Voters, "eu-west-1")
	two := make("us-east-2")
	if w, _, err := parse(two.Answer(one.outgoing("us-east-2"))); err != nil || !strings.Contains(w.Problem, "eu-west-1") {
		t.Errorf("reply: %+v, %v", w, err)
	}
}

// TestLateAnswersRenewTheLease: on an overloaded machine answers take most of a second, which the lease has room for.
func TestLateAnswersRenewTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newParties(t, "us-east-1", "us-east-2", "eu-west-1")
		defer p.end()
		master := p.launch("us-east-1")
		p.launch("us-east-2")
		p.launch("eu-west-1")
		master.Submit(vote.Claim{})
		p.await(10*time.Second, "us-east-1 serves", master.serves)
		p.delay.Store(int64(700 * time.Millisecond))
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(10 * time.Millisecond) {
			if !master.serves() {
				t.Fatalf("the lease lapsed after %v", time.Since(began))
			}
		}
	})
}

// A master of 0.5.0 changes the number of queues only if the messages of all voters have this field.
func TestMessagesAnnounceNotes(t *testing.T) {
	p := newParties(t, "us-east-1", "us-east-2")
	e, err := newElection(electionConfig{Self: "us-east-1", Target: "master/us-east", Options: p.options, File: p.file("us-east-1"), Clock: p, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	if request := string(e.outgoing("us-east-2")); !strings.Contains(request, `"notes":true`) {
		t.Errorf("the message is %s", request)
	}
}
