package replication

import (
	"encoding/json"
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

// silentAfter is the age of an origin's last reply at which the backlog of its replica is stored.
const silentAfter = 2*lagInterval + lagTimeout

// originEnd is the last offset of an origin's log at a time.
type originEnd struct {
	Last geo.Offset `json:"last"`
	At   time.Time  `json:"at"`
}

// backlogRecord stores the last known offset of an unreachable origin in the region's control log, if the replica lacks
// some of its entries. The backlog is then still known after a restart or a change of the replica's leader. A
// backlogRecord lasts while this node leads the replica.
type backlogRecord struct {
	log        *logs.Log
	node       string
	controlLog service.ControlLog
	current    <-chan struct{} // closed once controlLog has the records of earlier leaders, and the last one of this node
}

// update passes a stored offset to the link, or stores a higher one that the link's status has.
func (b *backlogRecord) update(s *mirror.LinkStatus) {
	select {
	case <-b.current:
	default:
		return
	}
	var stored originEnd
	if r, _ := b.controlLog.Last(b.log.Key(control.ReplicaEnds)); r.Payload != "" {
		_ = json.Unmarshal([]byte(r.Payload), &stored) // without a valid record, the backlog is unknown
	}
	seen := originEnd{s.End, s.EndAt}
	if s.Heard.Last > s.End {
		seen = originEnd{s.Heard.Last, s.Heard.At}
	}
	connected := s.Origin && s.Fresh
	switch {
	case connected && stored.Last > 0: // the record would be outdated at the next outage
		b.write(fmt.Sprintf("the origin of %s responds again", b.log.ID), nil)
	case connected:
	case seen.Last < stored.Last:
		b.log.Link.RestoreEnd(stored.Last, stored.At)
	case seen.Last > max(stored.Last, s.Applied) && time.Since(seen.At) > silentAfter:
		payload, _ := json.Marshal(seen) // plain data
		b.write(fmt.Sprintf("%s had reached offset %d when its origin stopped responding", b.log.ID, seen.Last), payload)
	}
}

func (b *backlogRecord) write(text string, payload []byte) {
	b.current = b.controlLog.PutReliable(control.Record{
		Kind: control.ReplicaEnds, Key: b.log.Key(control.ReplicaEnds), Region: b.log.Region, Node: b.node, At: time.Now().UTC(),
		Text: text, Payload: control.Payload(payload),
	}, nil)
}

// recordBacklog updates the backlogRecord of a replica that this node leads. catchUp makes the control log read the
// records of other nodes.
func (c *Copy) recordBacklog(s *mirror.LinkStatus, catchUp func() <-chan struct{}) {
	if c.IsOwn() || c.ID.Control() {
		return // the status shows no backlog for these
	}
	if c.backlog == nil {
		c.backlog = &backlogRecord{log: c.Log, node: c.manager.Config.Node, controlLog: c.manager.ControlLog, current: catchUp()}
	}
	c.backlog.update(s)
}
