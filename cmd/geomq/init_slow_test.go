//go:build slow

package main

import (
	"strings"
	"testing"
)

// TestSlowEveryShapeStarts: each shape that the guide names comes out of `geomq init`, and carries messages.
func TestSlowEveryShapeStarts(t *testing.T) {
	for name, flags := range map[string]string{
		"one node":                  "--region us-east=@1",
		"three regions":             "--region us-east=@1 --region eu-west=@2 --region ap-south=@3",
		"two sites and a witness":   "--region shanghai=@1 --region hangzhou=@2 --witness office=@3",
		"a master and a slave":      "--region us-east=@1,@2 --region eu-west=@3",
		"three brokers in a region": "--region us-east=@1,@2,@3",
		"three brokers in each":     "--region us-east=@1,@2,@3 --region eu-west=@4,@5,@6",
	} {
		t.Run(name, func(t *testing.T) {
			s := startLayout(t, strings.Fields(flags)...)
			s.travels(t)
			if len(s.nodes) > 1 && strings.Count(flags, "--region") > 1 {
				s.await(t, "", "status")
			}
			if name == "a master and a slave" {
				s.await(t, `"slave": 2,`, "broker", "ls", "--json")
				if out := s.cli.run(t.Context(), "status").out; strings.Contains(out, "has stopped") {
					t.Error(out)
				}
			}
		})
	}
}
