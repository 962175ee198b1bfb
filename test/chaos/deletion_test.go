package chaos

import (
	"context"
	"fmt"
	"testing"
	"time"

	"geomq/geo"
	"geomq/internal/testkit"
)

// Messages are deleted while a replica is down, and the origin is killed right afterwards. When both return, every
// region has exactly the requested holes.
func TestDeletedEntriesAreGoneEverywhere(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{})
	publish(t, r, "us-east", 2100)
	h := NewHistory()
	for _, region := range r.All() {
		holds(t, r, h, region.Name, 2100)
	}
	r.Kill(t, "ap-south")
	runOperation(t, r, "log", "delete", stream("us-east"), "5,7-9,2000", "--reason", "asked to forget them")
	r.Kill(t, "us-east")
	r.Restart(t, "us-east")
	r.Restart(t, "ap-south")
	holes := geo.Ranges{{First: 5, Last: 5}, {First: 7, Last: 9}, {First: 2000, Last: 2000}}
	for _, region := range r.All() {
		testkit.Await(t, 30*time.Second, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
			defer cancel()
			logCopy, err := h.ReadCopy(ctx, region, stream("us-east"))
			if err == nil && len(logCopy.Entries) != 2100-int(holes.Len()) {
				err = fmt.Errorf("%s holds %d entries", region.Name, len(logCopy.Entries))
			}
			if err == nil {
				_, err = NewHistory().Evaluate([]LogCopy{logCopy}, CheckOptions{Holes: holes})
			}
			return err
		})
	}
	verified(t, r)
}
