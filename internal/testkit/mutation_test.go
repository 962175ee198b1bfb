package testkit

import "testing"

func TestFirstFailureDistinguishesTimeoutsFromMessages(t *testing.T) {
	for out, want := range map[string]string{
		"--- FAIL: TestLink (0.00s)\n    link_test.go:42: a gap\nFAIL\n":           "link_test.go:42: a gap",
		"--- FAIL: TestScripts (0.00s)\n    script.go:54: line 3 differs\nFAIL\n":  "script.go:54: line 3 differs",
		"panic: test timed out after 50s\n\ngoroutine 1:\n\tlink_test.go:9 +0x5\n": "panic: test timed out after 50s",
		"flag provided but not defined: -runs\n":                                   "flag provided but not defined: -runs\n",
	} {
		if got := firstFailure(out); got != want {
			t.Errorf("firstFailure(%q) = %q, want %q", out, got, want)
		}
	}
}
