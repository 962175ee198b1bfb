package upgrade

import (
	"errors"
	"testing"

	"geomq/internal/testkit/must"
)

// A fourth broker has been added, and only its own configuration says so.
func TestRoundWaitsForTheLargestConfiguredCluster(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	store := newStore(t.TempDir())
	must.NoError(t, store.Start(ctx))
	defer store.Stop()
	start := func(broker string, brokers int) *rounds {
		return must.Get(openRounds(ctx, &Config{Broker: broker, Brokers: brokers, Conversion: Conversion{Log: discard}}, store))(t)
	}
	start("a", 5) // a mistake, which its next start corrects
	all := []*rounds{start("d", 4), start("a", 3), start("b", 3), start("c", 3)}
	for i, r := range all {
		must.NoError(t, r.refresh(ctx))
		must.NoError(t, r.write(ctx, record{Step: prepared, Round: r.current.number}))
		if committed := errors.Is(r.refresh(ctx), errCommitted); committed != (i == 3) {
			t.Fatalf("with %d prepared brokers, committed is %t", i+1, committed)
		}
	}
}
