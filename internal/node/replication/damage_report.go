package replication

import (
	"encoding/json"
	"fmt"
	"slices"
	"sync"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/geo/entry"
	"geomq/internal/node/service/logs"
)

// corruptionReason marks an origin as unclean, so that its recovery records the loss of corrupt entries.
const corruptionReason = "a corrupt file has destroyed entries that no other region has"

// repairResult is the outcome of an attempt to restore a copy's entries in place.
type repairResult struct {
	restored geo.Ranges
	left     geo.Ranges // the offsets that are still missing or corrupt
	remedy   remedy
	err      error // why they are left, or why that is unknown
}

// repairState is the state of the repair of one copy.
type repairState struct {
	running sync.Mutex // held during a repair; locked before mu

	mu   sync.Mutex // guards last
	last repairResult
}

func (b *repairState) lastResult() repairResult {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.last
}

// maxEventRanges keeps an event below the size limit of a control record.
const maxEventRanges = 1000

// recordRepaired records the event of a repair, with its offsets as data.
func (c *Copy) recordRepaired(text string, offsets geo.Ranges) {
	if n := maxEventRanges - 1; len(offsets) > maxEventRanges {
		offsets = append(offsets[:n:n], geo.Range{First: offsets[n].First, Last: offsets[len(offsets)-1].Last})
	}
	data, _ := json.Marshal(map[string]geo.Ranges{"offsets": offsets}) // cannot fail: only numbers
	c.Events.Record(control.Record{Kind: control.LogRepaired, Key: c.Key(control.LogRepaired), Log: c.ID.Stream(), Text: text, Payload: control.Payload(data)})
}

// recordResult publishes the result of a repair. If it has changed, it records an event, and has the origin record a loss.
func (c *Copy) recordResult(result repairResult) {
	b := &c.repairs
	b.mu.Lock()
	before := b.last
	b.last = result
	b.mu.Unlock()
	changed := !slices.Equal(before.left, result.left)
	if changed && len(result.left) > 0 {
		c.Logger.Error("damaged entries could not be repaired, retrying", "error", result.err)
		c.Event(control.LogDamaged, result.err.Error())
	}
	if scrubber := c.lastScrubber(); changed && len(result.left) == 0 && scrubber != nil { // their loss may have been recorded
		scrubber.Recheck()
	}
	if result.remedy == remedyWriteOff && (changed || before.remedy != remedyWriteOff) {
		if err := c.manager.Workers.Reopen(c.ID, corruptionReason); err != nil {
			c.Logger.Error("could not start the recovery that records the loss; restart the node", "error", err)
		}
	}
}

// holderName names this broker's copy in messages.
func (c *Copy) holderName() string {
	if c.manager.Role.Alone() {
		return string(c.Region)
	}
	return c.manager.Config.Node
}

// reportRestored records that entries have been restored from some sources.
func (c *Copy) reportRestored(restored geo.Ranges, sources string) {
	n := restored.Len()
	text := fmt.Sprintf("%s of %s, missing or corrupt in %s, %s restored from %s: %s", geo.Entries(n), c.ID, c.holderName(), geo.Are(n), sources, restored.Offsets())
	c.Logger.Warn("damaged entries were repaired", "what", text)
	c.recordRepaired(text, restored)
	if scrubber := c.lastScrubber(); scrubber != nil {
		scrubber.Recheck()
	}
}

func (c *Copy) reportReplaced(entries []entry.Entry) {
	restored, n := logs.OffsetsOf(entries), len(entries)
	c.recordRepaired(fmt.Sprintf("%s of %s did not match the seal in %s, and %s restored: %s", geo.Entries(n), c.ID, c.holderName(), geo.Are(n), restored.Offsets()), restored)
}
