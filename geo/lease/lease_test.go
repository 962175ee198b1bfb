package lease

import (
	"errors"
	"testing"
	"time"

	"pgregory.net/rapid"
)

var terms = Options{Length: 2 * time.Second, Drift: 0.05}

func majorityOf(voters ...string) Quorum {
	return func(has func(string) bool) bool {
		n := 0
		for _, v := range voters {
			if has(v) {
				n++
			}
		}
		return n > len(voters)/2
	}
}

// TestHolderExpiresBeforeVoter checks one request and grant with random clock rates and network delay.
func TestHolderExpiresBeforeVoter(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		rate := rapid.Float64Range(1-terms.Drift, 1+terms.Drift)
		holderRate, voterRate := rate.Draw(t, "holder's rate"), rate.Draw(t, "voter's rate")
		sent := time.Duration(rapid.Int64Range(0, int64(time.Hour)).Draw(t, "sent"))
		way := time.Duration(rapid.Int64Range(0, int64(10*time.Second)).Draw(t, "on the way"))
		clockOf := func(rate float64, at time.Duration) time.Duration { return time.Duration(float64(at) * rate) }

		h := NewHolder(terms)
		number := h.Request(clockOf(holderRate, sent), 1)
		g := NewGranter(terms, -terms.Wait())
		g.Grant(clockOf(voterRate, sent+way), "holder")
		h.Granted(Grant{Voter: "a", ConfigVersion: 1, Number: number})

		ends := time.Duration(float64(h.Until(1, majorityOf("a"))) / holderRate)
		if early := ends - time.Microsecond; g.Expired(clockOf(voterRate, early), "another") {
			t.Fatalf("the grant expires at the voter at %v, but the holder serves until %v", early, ends)
		}
		late := sent + way + time.Duration(float64(terms.Wait())/(1-terms.Drift)) + time.Microsecond
		if !g.Expired(clockOf(voterRate, late), "another") {
			t.Fatalf("the grant has not expired at the voter by %v", late)
		}
	})
}

func TestLeaseLastsWhileQuorumGrantsAreValid(t *testing.T) {
	h, enough := NewHolder(terms), majorityOf("a", "b", "c")
	grant := func(voter string, number, under uint64) {
		h.Granted(Grant{Voter: voter, ConfigVersion: under, Number: number})
	}
	first := h.Request(100*time.Millisecond, 1)
	grant("a", first, 1)
	if h.Until(1, enough) != 0 {
		t.Error("one of three is enough")
	}
	second := h.Request(500*time.Millisecond, 2)
	grant("b", second, 1)
	if got := h.Until(1, enough); got != 2100*time.Millisecond {
		t.Errorf("the lease expires at %v, but the older of two grants applies", got)
	}
	grant("a", second, 1)
	grant("a", first, 1) // late, and twice
	if got := h.Until(1, enough); got != 2500*time.Millisecond {
		t.Errorf("the lease expires at %v", got)
	}
	if h.Scope(1, enough) != 2 {
		t.Errorf("scope %d", h.Scope(1, enough))
	}
	grant("c", 77, 1)
	grant("c", 0, 1)
	if got := h.Until(1, majorityOf("c")); got != 0 {
		t.Errorf("a grant for an unknown request is valid until %v", got)
	}
	grant("c", second, 2)
	if got := h.Until(2, enough); got != 0 {
		t.Errorf("grants of two configurations count together, until %v", got)
	}
	grant("c", second, 3)
	if got := h.Until(1, enough); got != 0 {
		t.Errorf("grants of an old configuration are kept, until %v", got)
	}
}

func TestGrantsForForgottenRequestsAreIgnored(t *testing.T) {
	h := NewHolder(terms)
	first := h.Request(time.Second, 1)
	for range history {
		h.Request(2*time.Second, 1)
	}
	h.Granted(Grant{Voter: "a", ConfigVersion: 1, Number: first})
	if got := h.Until(1, majorityOf("a")); got != 0 {
		t.Errorf("the lease expires at %v", got)
	}
}

func TestRestartedVoterWaits(t *testing.T) {
	g := NewGranter(terms, 10*time.Second)
	if g.Expired(10*time.Second+terms.Wait()-1, "a") {
		t.Error("the voter may vote before all possible earlier grants have expired")
	}
	if !g.Expired(10*time.Second+terms.Wait(), "a") {
		t.Error("the voter waits forever")
	}
	g.Grant(20*time.Second, "a")
	if !g.Expired(20*time.Second, "a") || g.Expired(20*time.Second, "b") {
		t.Error("only the holder itself may claim again")
	}
	if left, holder := g.Remaining(21 * time.Second); left != terms.Wait()-time.Second || holder != "a" {
		t.Errorf("%v of %s", left, holder)
	}
	if g.Release(21*time.Second, "b"); g.Expired(21*time.Second, "b") {
		t.Error("a release by another node freed the grant")
	}
	if g.Release(21*time.Second, "a"); !g.Expired(21*time.Second, "b") {
		t.Error("a released grant is still held")
	}
}

func TestInvalidOptions(t *testing.T) {
	for _, bad := range []Options{{Length: -1}, {Drift: -0.1}, {Drift: 0.5}} {
		if err := bad.Validate(); !errors.Is(err, ErrOptions) {
			t.Errorf("%+v: %v", bad, err)
		}
	}
	if (Options{}).Wait() != 0 || terms.Validate() != nil || terms.Wait() <= terms.Length {
		t.Error("terms")
	}
}
