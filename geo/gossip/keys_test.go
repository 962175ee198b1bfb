package gossip

import (
	"errors"
	"testing"

	"geomq/internal/testkit/must"
)

// TestKeyRotation checks that nodes stay connected in every step of a rolling key change, and that the old key is
// rejected at the end.
func TestKeyRotation(t *testing.T) {
	a := start(t, keyed(config("us-east"), keyA))
	b := start(t, keyed(seeded("eu-west", a.Addr()), keyA))
	both := []*Members{a, b}
	awaitIncarnations(t, both, a, b)
	for _, keys := range [][][]byte{{keyA, keyB}, {keyB, keyA}, {keyB}} {
		for _, m := range both {
			if err := m.UseKeys(keys); err != nil {
				t.Fatal(err)
			}
			joiner := start(t, keyed(seeded("ap-south", a.Addr()), a.keys.GetPrimaryKey()))
			awaitIncarnations(t, []*Members{a, b, joiner}, a, b, joiner)
			if err := joiner.Leave(testTimeout); err != nil {
				t.Fatal(err)
			}
			joiner.Close()
			awaitIncarnations(t, both, a, b)
		}
	}
	old := start(t, keyed(seeded("ap-south", a.Addr()), keyA))
	must.WaitFor(t, testTimeout, "the old key to be refused", func() bool { host, _ := a.OtherKey(); return host != "" })
	awaitIncarnations(t, both, a, b)
	awaitIncarnations(t, []*Members{old}, old)
	if err := a.UseKeys(nil); !errors.Is(err, ErrConfig) {
		t.Errorf("encryption was turned off: %v", err)
	}
	if err := a.UseKeys([][]byte{[]byte("short")}); !errors.Is(err, ErrConfig) {
		t.Errorf("a short key: %v", err)
	}
}
