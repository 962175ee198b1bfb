package recovery

import (
	"fmt"
	"time"

	"geomq/geo"
	"geomq/geo/control"
)

// epochEvent returns the event that reports a new epoch and the possible loss before it.
func epochEvent(l *Origin, epoch geo.Epoch, text string) control.Record {
	return control.Record{
		Kind: control.LogEpoch, Key: fmt.Sprintf("%s/%d", l.Key(control.LogEpoch), epoch.Number),
		Log: l.ID.Stream(), Epoch: epoch.Number, Offset: epoch.First - 1, Text: text,
	}
}

// restoreEpochEvent reports the epoch in which a recovery finds the log, unless the control log has its event. An event waits
// in memory while the control log is closed, so a restart can lose it.
func restoreEpochEvent(l *Origin, epoch geo.Epoch) {
	skipped := epoch.First - epoch.PrevEnd - 1
	if epoch.Number <= 1 || epoch.Generation != 0 || skipped == 0 || l.ID.Log.Internal() {
		return
	}
	text := fmt.Sprintf("%s began epoch %d at offset %d earlier, but no report of that was recorded. If messages were "+
		"acknowledged after offset %d and before that epoch, they are not in the log. The nodes' logs have the cause.",
		l.ID, epoch.Number, epoch.First, epoch.PrevEnd)
	event := epochEvent(l, epoch, text)
	event.Region = l.Region
	event.Node = l.manager.Config.Node
	event.At = time.Now().UTC()
	l.manager.ControlLog.PutReliable(event, func(_ control.Record, at geo.Offset) bool { return at == 0 })
}
