package view

import (
	"testing"
	"time"
)

func TestFewCheckpointsCoverTheSyncDelay(t *testing.T) {
	var points []checkpoint
	began := time.Unix(0, 0)
	for n := range 200 {
		at := began.Add(time.Duration(n) * checkpointInterval)
		points = addCheckpoint(points, checkpoint{At: at})
		if !points[len(points)-1].At.Equal(at) {
			t.Fatalf("after %s the newest point is of %s", at.Sub(began), points[len(points)-1].At.Sub(began))
		}
		if back := at.Sub(points[0].At); len(points) > 9 || at.Sub(began) > syncDelay+2*checkpointSpacing && (back < syncDelay || back > syncDelay+2*checkpointSpacing) {
			t.Fatalf("after %s there are %d points, back to %s", at.Sub(began), len(points), back)
		}
	}
}
