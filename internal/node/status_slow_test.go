//go:build slow

package node_test

import (
	"fmt"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
)

func init() { startTimeout = 5 * time.Minute } // two nodes with 400 streams on one machine

// BenchmarkStatusOf200Logs measures the slowest of five status requests. Each log takes several
// requests to the broker.
func BenchmarkStatusOf200Logs(b *testing.B) {
	w := newDeployment(b, func(c *configs.Config) {
		c.Logs = nil
		for i := range 100 {
			c.Logs = append(c.Logs, configs.Log{Name: geo.LogName(fmt.Sprintf("L%d", i)), Topics: []geo.Topic{geo.Topic(fmt.Sprintf("l%d.>", i))}})
		}
	}, "us-east", "eu-west")
	var slowest time.Duration
	for range 5 {
		began := time.Now()
		s := w.nodes["us-east"].Backend().Local()
		took := time.Since(began)
		slowest = max(slowest, took)
		if took > time.Second || len(s.Logs) != 202 || len(s.Problems) > 0 {
			b.Errorf("a status of %d logs took %v: %v", len(s.Logs), took, s.Problems)
		}
		<-time.After(1100 * time.Millisecond) // the status is cached for a second
	}
	b.ReportMetric(slowest.Seconds()*1000, "max-ms")
}
