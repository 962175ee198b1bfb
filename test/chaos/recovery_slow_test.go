//go:build slow

package chaos

import (
	"testing"

	"geomq/internal/testkit"
)

// An origin is restored from an old disk image. There is no power cut, so only the files reveal the rollback.
func TestSlowOriginRestoredFromOldImage(t *testing.T) {
	t.Parallel()
	r := StartRegions(t, Options{Configure: fastFailback})
	work := runningGroup(t, r)
	load := StartWorkload(t, r, 400, testkit.Seed(t))
	reached(t, load, "eu-west", "us-east", 100)
	image := r.Image(t, "us-east")
	reached(t, load, "eu-west", "us-east", 300)
	reached(t, load, "ap-south", "us-east", 300)
	lost := outageNow()
	r.Kill(t, "us-east")
	r.RestoreImage(t, "us-east", image)
	load.RecordDiskLoss("us-east", image.Taken)
	r.Restart(t, "us-east")
	reached(t, load, "ap-south", "us-east", 500)
	checkConverged(t, r, load)
	work.check(t, lost)
}
