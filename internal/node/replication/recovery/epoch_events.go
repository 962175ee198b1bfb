package recovery

import (
	"fmt"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/geo/control"
	"geomq/internal/node/replication/recovery/machine"
	"geomq/internal/node/service/logs"
)

// reportEpoch records the event of a new epoch, with the possible loss before it.
func (rec *recovery) reportEpoch(step machine.NewEpoch) {
	event := logs.EpochEvent(rec.origin.ID, step.Epoch, step.String(), step.Used...)
	if rec.mayHaveLostMessages(step) {
		event.Payload = control.PossibleLoss
	}
	putEvent(rec.origin, event, nil)
}

// mayHaveLostMessages reports whether messages that were acknowledged to clients may be missing before a new epoch.
func (rec *recovery) mayHaveLostMessages(step machine.NewEpoch) bool {
	l := rec.origin
	switch {
	case step.Lost.Known && step.Lost.AtMost == 0, rec.machine.IsNew():
		return false
	case l.ID.Control():
		// Other regions had records that this one lacked entirely, so it has lost its disks. That is the only trace of
		// clients' streams, and of logs that were never replicated.
		return rec.fresh && step.Epoch.PrevEnd > 0 && l.manager.Config.Role != configs.RoleWitness
	}
	return !l.ID.Log.Internal()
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
	event := logs.EpochEvent(l.ID, epoch, text)
	event.Payload = control.PossibleLoss
	putEvent(l, event, func(_ control.Record, at geo.Offset) bool { return at == 0 })
}

// putEvent queues an event that must not be dropped. permit may be nil.
func putEvent(l *Origin, event control.Record, permit func(control.Record, geo.Offset) bool) {
	event.Region = l.Region
	event.Node = l.manager.Config.Node
	event.At = time.Now().UTC()
	l.manager.ControlLog.PutReliable(event, permit)
}
