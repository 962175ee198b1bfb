package checkpoint

import "testing"

func TestReasonsOfEarlierReleasesAreDecoded(t *testing.T) {
	for reason, want := range map[string]Cause{
		"its master is a new one": HandedOver,
		"it is being made anew from other regions, since offsets were lacking in its middle": Rebuilding,
		"it was restored from a backup": OtherCause,
		"":                              OtherCause,
	} {
		if got := CauseOf(reason); got != want {
			t.Errorf("the cause of %q is %d, want %d", reason, got, want)
		}
		if want != OtherCause && want.Reason() != reason {
			t.Errorf("cause %d is stored as %q, want %q", want, want.Reason(), reason)
		}
	}
}
