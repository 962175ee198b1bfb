package cluster

import (
	"slices"
	"testing"
)

func TestLeadershipsAreBalanced(t *testing.T) {
	leads := []leadership{
		{"s1", "", "a", []string{"b", "c"}}, {"s2", "", "a", []string{"b", "c"}}, {"s3", "", "a", []string{"b", "c"}},
		{"s4", "", "b", []string{"a", "c"}}, {"s5", "", "a", nil},
	}
	var to []string
	for _, m := range handOvers(leads, "a") {
		to = append(to, m.stream+" to "+m.to)
	}
	// c leads nothing at first, and s5 has no candidate.
	if want := []string{"s1 to c", "s2 to b", "s3 to c"}; !slices.Equal(to, want) {
		t.Errorf("a hands over %q, want %q", to, want)
	}
	if m, uneven := balancingMove(leads, "a", anyBroker); !uneven || m.stream != "s1" || m.to != "b" {
		t.Errorf("a, which leads four, transfers %+v", m)
	}
	if m, uneven := balancingMove(leads, "a", func(to string) bool { return to != "b" }); !uneven || m.to != "c" {
		t.Errorf("a transfers %+v although b is not eligible", m)
	}
	if m, uneven := balancingMove(leads, "b", func(string) bool { t.Error("fit was called unnecessarily"); return true }); uneven {
		t.Errorf("b, which leads one, transfers %+v", m)
	}
	if m, uneven := balancingMove([]leadership{{"s1", "", "a", []string{"b"}}, {"s2", "", "a", []string{"b"}}, {"s3", "", "b", []string{"a"}}}, "a", anyBroker); uneven {
		t.Errorf("with two and one, %+v would oscillate", m)
	}
}
