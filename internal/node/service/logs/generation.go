package logs

import (
	"encoding/json"
	"fmt"
	"slices"

	"geomq/geo"
)

// Generation is one version of the queue layout of a region's log.
type Generation struct {
	Log    geo.LogName `json:"log"`
	Number uint64      `json:"generation"`
	Spread geo.Spread  `json:"spread"`
	// Former lists the queues of earlier generations. Those that are not in Spread are closed.
	Former []geo.Queue `json:"former,omitempty"`
}

// Next returns the generation after g.
func (g Generation) Next(s geo.Spread) Generation {
	return Generation{Log: g.Log, Number: g.Number + 1, Spread: s, Former: g.Queues()}
}

// Queues returns all queues that the log has ever had. Later generations only append to the list, because RocketMQ
// clients identify a queue by its index.
func (g Generation) Queues() []geo.Queue {
	all := slices.Clone(g.Former)
	current := g.Spread.CommitLogs(g.Log, "")
	if slices.Contains(all, geo.SoleQueue) { // it has index 0, so queue 0 goes last and the others keep their numbers
		current = append(current[1:], current[0])
	}
	for _, id := range current {
		if !slices.Contains(all, id.Queue) {
			all = append(all, id.Queue)
		}
	}
	return all
}

// CommitLogs returns all CommitLogs that the log has ever had in region origin.
func (g Generation) CommitLogs(origin geo.Region) (all []geo.CommitLog) {
	for _, queue := range g.Queues() {
		all = append(all, geo.CommitLog{Log: g.Log, Queue: queue, Origin: origin})
	}
	return all
}

// Key returns the generation's key in the region's journal.
func (g Generation) Key() string { return fmt.Sprintf("%s/%d", g.Log, g.Number) }

// CompleteKey returns the key of the record that all queues have reached the generation.
func (g Generation) CompleteKey() string { return g.Key() + "/whole" }

// Encode returns the generation's stored and transmitted form.
func (g Generation) Encode() []byte {
	text, _ := json.Marshal(g) // strings and numbers: cannot fail
	return text
}
