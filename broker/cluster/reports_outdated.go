package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"geomq/internal/sys"
)

// generation increases with each release that cannot share a cluster with its predecessor. Up to 0.5.0, reports have none.
const generation = 1

// Outdated returns the running brokers whose release is 0.5.0 or earlier, in alphabetical order.
func (r *Reports) Outdated() (names []string) {
	for _, m := range r.latest() {
		if m.Generation < generation && time.Since(m.at) < stallTimeout {
			names = append(names, m.Broker)
		}
	}
	slices.Sort(names)
	return names
}

// CheckReleases waits briefly for the reports of a cluster of that size, and returns an error if a broker is outdated.
func (r *Reports) CheckReleases(ctx context.Context, brokers int) error {
	ctx, cancel := context.WithTimeout(ctx, 3*ReportInterval)
	defer cancel()
	sys.Poll(ctx, ReportInterval/10, func() bool { return r.AllReported(brokers) })
	outdated := r.Outdated()
	if len(outdated) == 0 {
		return nil
	}
	return fmt.Errorf("this version cannot share a cluster with 0.5.0 or earlier, which still runs on %s: "+
		"drain the region, stop all its brokers, and then start them with this version", strings.Join(outdated, ", "))
}
