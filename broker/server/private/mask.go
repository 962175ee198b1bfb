package private

import (
	"sync"
	"time"
)

// When a consumer is deleted, its waiting pull requests get a status after which clients stop for good. JetStream has no way to
// end those requests first, unless the consumer is replicated.
const (
	statusDeleted          = "NATS/1.0 409 Consumer Deleted\r\n\r\n"
	statusLeadershipChange = "NATS/1.0 409 Leadership Change\r\n\r\n"

	maskTimeout = 10 * time.Second
)

// masks has a *mask as the key for each consumer that is being replaced.
var masks sync.Map

type mask struct {
	queue    outboundQueue
	consumer *consumer
}

// MaskDeletion makes the deletion of a consumer in the next ten seconds look like a change of its leader, so that its clients
// pull again. It returns ErrNotLeader if another server leads the consumer.
func (c StoredConsumer) MaskDeletion() error {
	mu, _, err := c.Stream.outboundHook()
	if err != nil {
		return err
	}
	if err := c.Stream.hookOutbound(); err != nil {
		return err
	}
	r, err := c.lockLeader()
	if err != nil {
		return err
	}
	defer r.mu.Unlock()
	m := &mask{outboundQueue{mu}, r.consumer}
	masks.Store(m, nil)
	time.AfterFunc(maskTimeout, func() { masks.Delete(m) })
	return nil
}

// maskDeletion replaces the status that a masked consumer sends. A status does not name its consumer, but that holds its lock
// while it sends one.
func (q outboundQueue) maskDeletion(status *Message) {
	if string(status.Header) != statusDeleted {
		return
	}
	for key := range masks.Range {
		m := key.(*mask)
		if m.queue != q {
			continue
		}
		if m.consumer.mu.TryRLock() {
			m.consumer.mu.RUnlock()
			continue
		}
		status.Buffer = []byte(statusLeadershipChange)
		status.Header = status.Buffer
		return
	}
}
