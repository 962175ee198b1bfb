package master

import (
	"fmt"
	"time"
)

// withhold blocks a slave's clients from logs without slave_reads, where they would read stale data without knowing. A
// master serves all logs.
func (o *ownLogs) withhold(master bool) error {
	var streams []string
	for _, l := range o.all() {
		if !master && !l.ID.Control() && !l.Log.Config.SlaveReads {
			streams = append(streams, l.ID.Stream())
		}
	}
	return o.Broker.Gate().Withhold(streams, fmt.Sprintf("%s is a slave, and this log can only be read on its master (slave_reads): connect through a gateway", o.Config.Node))
}

// Metadata keys that a slave adds to stream info.
const (
	metaServedBy = "geomq.served_by"
	metaBehind   = "geomq.behind"
)

// served returns the stream metadata that identifies a slave and its lag.
func (o *ownLogs) served(stream string) map[string]string {
	for _, l := range o.all() {
		if l.ID.Stream() != stream || l.IsOrigin() {
			continue
		}
		s, behind := l.Link.Status(), "unknown"
		if entries, _, fresh := s.Lag(); fresh && !s.Asked.IsZero() {
			behind = fmt.Sprintf("%d entries, %s", entries, s.Age.Round(time.Millisecond))
		}
		return map[string]string{metaServedBy: "slave " + o.Config.Node, metaBehind: behind}
	}
	return nil
}
