package vote

import (
	"fmt"
	"slices"
	"strings"
)

// Voters is a versioned voter configuration.
type Voters struct {
	// Version starts at 1.
	Version uint64   `json:"version"`
	Members []PeerID `json:"members"`
	// Before are the members of the previous version, if any.
	Before []PeerID `json:"before,omitempty"`
}

// FirstVoters returns version 1 with the given members.
func FirstVoters(members ...PeerID) Voters {
	return Voters{Version: 1, Members: sorted(members)}
}

// With returns the next version, with p added. The error wraps ErrVoters.
func (v Voters) With(p PeerID) (Voters, error) {
	return v.next(append(slices.Clone(v.Members), p))
}

// Without returns the next version, with p removed. The error wraps ErrVoters.
func (v Voters) Without(p PeerID) (Voters, error) {
	return v.next(slices.DeleteFunc(slices.Clone(v.Members), func(m PeerID) bool { return m == p }))
}

func (v Voters) next(members []PeerID) (Voters, error) {
	next := Voters{Version: v.Version + 1, Members: sorted(members), Before: v.Members}
	if problem := checkVoters(next); problem != "" {
		return v, fmt.Errorf("%w: %s", ErrVoters, problem)
	}
	return next, nil
}

// Same reports whether v and w are the same configuration.
func (v Voters) Same(w Voters) bool {
	return v.Version == w.Version && slices.Equal(v.Members, w.Members)
}

// follows reports whether v is the successor of w.
func (v Voters) follows(w Voters) bool {
	return v.Version == w.Version+1 && slices.Equal(v.Before, w.Members)
}

// Has reports whether p is a member.
func (v Voters) Has(p PeerID) bool { return slices.Contains(v.Members, p) }

// Majority reports whether has is true for more than half of the members.
func (v Voters) Majority(has func(PeerID) bool) bool { return majority(v.Members, has) }

// Needed returns the size of a majority.
func (v Voters) Needed() int { return len(v.Members)/2 + 1 }

// String writes v as "version 2 of the voters (a, b, c)".
func (v Voters) String() string {
	return fmt.Sprintf("version %d of the voters (%s)", v.Version, list(v.Members))
}

func majority(members []PeerID, has func(PeerID) bool) bool {
	return count(members, has) > len(members)/2
}

func count(members []PeerID, has func(PeerID) bool) (n int) {
	for _, p := range members {
		if has(p) {
			n++
		}
	}
	return n
}

// checkVoters returns why v is invalid, or "". The zero Voters is valid.
func checkVoters(v Voters) string {
	if len(v.Members) == 0 && v.Version == 0 && len(v.Before) == 0 {
		return ""
	}
	switch {
	case len(v.Members) == 0 || len(v.Members) > maxVoters:
		return fmt.Sprintf("there are %d voters, 1 to %d are allowed", len(v.Members), maxVoters)
	case v.Version == 0 || v.Version >= maxNumber || (v.Version == 1) != (len(v.Before) == 0):
		return "the version of the voters is invalid"
	case !slices.Equal(v.Members, sorted(v.Members)) || !slices.Equal(v.Before, sorted(v.Before)):
		return "the voters are not sorted, or one is listed twice"
	case slices.ContainsFunc(append(slices.Clone(v.Members), v.Before...), func(p PeerID) bool { return !validName(string(p)) }):
		return "a voter has an invalid name"
	case v.Version > 1 && changes(v.Members, v.Before) != 1:
		return fmt.Sprintf("(%s) and (%s) do not differ by exactly one voter: change one at a time", list(v.Before), list(v.Members))
	}
	return ""
}

// changes returns the size of the symmetric difference of a and b.
func changes(a, b []PeerID) int {
	in := func(set []PeerID) func(PeerID) bool { return func(p PeerID) bool { return !slices.Contains(set, p) } }
	return count(a, in(b)) + count(b, in(a))
}

func sorted(members []PeerID) []PeerID {
	members = slices.Clone(members)
	slices.Sort(members)
	return slices.Compact(members)
}

func list(peerIDs []PeerID) string {
	names := make([]string, len(peerIDs))
	for i, p := range peerIDs {
		names[i] = string(p)
	}
	return strings.Join(names, ", ")
}
