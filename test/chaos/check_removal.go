package chaos

import (
	"maps"
	"slices"
)

// Retention is what happened to a log with limits that are not hard, once all faults have ended.
type Retention struct {
	// Acknowledged and Processed have the bodies that producers were told are stored, and those that a durable group received.
	Acknowledged, Processed map[string]bool
	// Halted has the links that stopped because their source no longer had the next entry.
	Halted []string
}

// Check checks I19: retention has removed no message before the group had processed it, and all regions had replicated it.
func (r Retention) Check() error {
	found := violations{}
	for _, body := range slices.Sorted(maps.Keys(r.Acknowledged)) {
		if !r.Processed[body] {
			found.add("I19 group", "I19: the group never received the acknowledged message %s", body)
		}
	}
	for _, link := range r.Halted {
		found.add("I19 region", "I19: retention has overtaken the link %s", link)
	}
	return found.err()
}

// Erasure is what a purge with --wait has left.
type Erasure struct {
	// Outstanding has the regions that the command has named.
	Outstanding []string
	// Files has those in which the bytes of a purged message were found afterwards, by region.
	Files map[string][]string
}

// Check checks I20: only a region that was named as outstanding has the bytes of a purged message.
func (e Erasure) Check() error {
	found := violations{}
	for _, region := range slices.Sorted(maps.Keys(e.Files)) {
		if files := e.Files[region]; len(files) > 0 && !slices.Contains(e.Outstanding, region) {
			found.add("I20", "I20: %s has confirmed an erasure, but has a purged message in %q", region, files)
		}
	}
	return found.err()
}
