package confirmations

import (
	"context"
	"fmt"
	"time"

	"geomq/broker/store/publish"
	"geomq/configs"
	"geomq/geo"
	"geomq/internal/node/service/logs"
)

// slaveTimeout is how long a master waits for its slave before it asks the voters to continue alone. They then have as long
// again before the held acknowledgements fail, which is within the timeout of RocketMQ's Java client (3 s).
const slaveTimeout = 1500 * time.Millisecond

// slaveConfirm makes a tracker wait for the slave. Its fallback applies only while tracker.async is set, as for any log.
var slaveConfirm = configs.Confirm{Regions: 1, Timeout: slaveTimeout, Fallback: configs.FallbackAsync}

// configureSlave applies the settings to the queue that waits for the slave. configuring must be held.
func (s *Service) configureSlave(q *queue, silence time.Duration) {
	name := q.id.Log
	log, known := s.Configured.Named(name)
	if !known { // the broker opens a dead-letter log before the node has read the definitions of its groups
		log, _ = s.Configured.Named(name.Base())
	}
	// A reload can list a dead-letter log with another mode, but the voters' record would still name it.
	if !s.doubled[name] && !s.Config.DoubleWrites(&log) {
		return
	}
	s.doubled[name] = true
	q.update(func(t *tracker, now time.Time) {
		if !t.Enabled() {
			t.waitingSince = now
		}
		t.policy = policy{Confirm: slaveConfirm, others: logs.Siblings(s.Config), flush: true, silence: silence}
		t.async = s.alone
	})
}

// setAlone stops or resumes the wait for the slave, in all logs.
func (s *Service) setAlone(alone bool) {
	s.configuring.Lock()
	defer s.configuring.Unlock()
	s.alone = alone
	for _, q := range s.allQueues() {
		q.slave.update(func(t *tracker, _ time.Time) { t.async = alone })
	}
}

// AwaitSlave is like Await, but does not wait for other regions.
func (s *Service) AwaitSlave(ctx context.Context, id geo.CommitLog, offset geo.Offset) error {
	if !s.isConfirmable(id) {
		return nil
	}
	q := s.queueOf(id).slave
	timeout := time.After(slaveTimeout)
	for q.Enabled() {
		ok, changed := q.mayAcknowledge(offset, false)
		if ok {
			break
		}
		select {
		case <-changed:
		case <-timeout: // as for a held acknowledgement, so that the master continues alone
			q.update(func(t *tracker, _ time.Time) { t.overdue = max(t.overdue, offset) })
		case <-ctx.Done():
			return fmt.Errorf("wait until the slave confirms offset %d of %s: %w", offset, id, context.Cause(ctx))
		}
	}
	return nil
}

// stages is the publish.Confirmer of a CommitLog. An acknowledgement waits for the slave, and then for the other regions. They all
// replicate concurrently, so it takes as long as the slower of the two.
type stages struct{ slave, regions *queue }

// Enabled implements publish.Confirmer.
func (c stages) Enabled() bool { return c.slave.Enabled() || c.regions.Enabled() }

// Refusal implements publish.Confirmer.
func (c stages) Refusal(messages int) []byte {
	if refusal := c.slave.Refusal(messages); refusal != nil {
		return refusal
	}
	return c.regions.Refusal(messages)
}

// Hold implements publish.Confirmer.
func (c stages) Hold(ack publish.HeldAck) bool { return c.slave.Hold(ack) || c.regions.Hold(ack) }
