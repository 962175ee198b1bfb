package private

import (
	"errors"
	"reflect"
	"strings"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"
)

// A consumer stores the number of redeliveries of each message, and increments it for every redelivery. To take a
// redelivery back, we decrement that number. For a first delivery it is 0, and cannot be decremented. We therefore remember
// the message, and correct its next delivery as that enters the stream's outbound queue. The consumer's state is valid at
// all times, so a restart or a new leader can only lose the correction.

// Delivery identifies one delivery of a message. Count is 1 for the first.
type Delivery struct{ Offset, Count uint64 }

// corrections maps the address of a consumer to its *returns, while that has offsets.
var corrections sync.Map

// returns is the state of a consumer that Return and Snapshot use. All fields but leader are guarded by the consumer's lock.
type returns struct {
	*consumer
	at           unsafe.Pointer
	leader       *atomic.Bool
	sequence     *uint64 // the consumer sequence of the next delivery
	redeliveries *map[uint64]uint64
	running      *chan struct{} // nil unless the consumer is the leader, and has loaded its state
	timerEnd     *time.Time     // when the consumer next looks for expired ack waits
	// offsets are the messages whose first delivery was returned, and that have not been delivered again.
	offsets map[uint64]bool
}

// Return queues messages for redelivery, and takes back their deliveries: the next ones have the same counts, and the same
// backoff. It ignores a delivery whose message has been acknowledged or redelivered since. It returns ErrNotLeader if
// another server leads the consumer.
//
// It must not be used if MaxDeliver is 1, because the consumer would give up on the message before the correction.
func (c GroupConsumer) Return(deliveries []Delivery) error {
	r, err := c.lockLeader()
	if err != nil {
		return err
	}
	defer r.mu.Unlock()
	for _, d := range deliveries {
		r.takeBack(d)
	}
	r.keepCorrections()
	r.signal()
	return nil
}

// lockLeader returns a consumer with its lock held, or ErrNotLeader if another server leads it.
func (c GroupConsumer) lockLeader() (*returns, error) {
	r, err := returnsOf(c.Stream, c.Name)
	if err != nil {
		return nil, err
	}
	if err := installCorrection(c.Stream); err != nil {
		return nil, err
	}
	pruneCorrections()

	r.mu.Lock()
	if !r.leader.Load() {
		r.mu.Unlock()
		return nil, ErrNotLeader
	}
	if existing, ok := corrections.Load(r.at); ok {
		r = existing.(*returns)
	}
	return r, nil
}

// keepCorrections makes r's offsets known to correctCount.
func (r *returns) keepCorrections() {
	if len(r.offsets) > 0 {
		corrections.Store(r.at, r)
	}
}

func returnsOf(s Stream, name string) (*returns, error) {
	v, err := lockedField(s.at, "consumers", name)
	if err != nil {
		return nil, err
	}
	c, err := consumerOf(v)
	if err != nil {
		return nil, err
	}
	r := &returns{consumer: c, at: v.UnsafePointer(), offsets: map[uint64]bool{}}
	fields := v.Elem()
	return r, errors.Join(fieldPtr(fields, "leader", &r.leader), fieldPtr(fields, "rdc", &r.redeliveries), fieldPtr(fields, "ptmrEnd", &r.timerEnd),
		fieldPtr(fields, "qch", &r.running), fieldPtr(fields, "dseq", &r.sequence))
}

func (r *returns) takeBack(d Delivery) {
	redeliveries := *r.redeliveries
	if (*r.pending)[d.Offset] == nil || redeliveries[d.Offset]+1 != d.Count {
		return
	}
	switch d.Count {
	case 1:
		r.offsets[d.Offset] = true
	case 2:
		delete(redeliveries, d.Offset) // the server takes any entry for a redelivery, even 0
	default:
		redeliveries[d.Offset]--
	}
	if !awaitsRedelivery(r.at, d.Offset) {
		queueRedeliveries(r.at, d.Offset)
	}
}

// pruneCorrections forgets the messages that will not be delivered again, such as those of a deleted consumer.
func pruneCorrections() {
	for _, value := range corrections.Range {
		r := value.(*returns)
		if !r.mu.TryLock() { // it may be loading a block
			continue
		}
		for offset := range r.offsets {
			if !r.leader.Load() || (*r.pending)[offset] == nil {
				r.forget(offset)
			}
		}
		r.mu.Unlock()
	}
}

func (r *returns) forget(offset uint64) {
	delete(r.offsets, offset)
	if len(r.offsets) == 0 {
		corrections.Delete(r.at)
	}
}

// installCorrection makes the stream's outbound queue call outboundQueue.correct. A Tap does so too.
func installCorrection(s Stream) error {
	mu, size, err := s.outboundHook()
	if err != nil {
		return err
	}
	mu.Lock()
	defer mu.Unlock()
	if *size == nil {
		*size = outboundQueue{mu}.correct
	}
	return nil
}

// isTapped reports whether an outbound queue's size function is that of a Tap. The server sets none.
func isTapped(size func(*outbound) uint64) bool {
	return size != nil && reflect.ValueOf(size).Pointer() != reflect.ValueOf(outboundQueue{}.correct).Pointer()
}

// outboundQueue identifies a stream's outbound queue by its lock.
type outboundQueue struct{ mu *sync.Mutex }

// correct is the size function of the queue.
func (q outboundQueue) correct(m *outbound) (size uint64) {
	if m.Consumer == nil {
		q.maskDeletion(AsMessage(&m.Message))
	} else {
		correctCount(m)
	}
	q.pace(m)
	return 0
}

// correctCount turns the redelivery of a returned message into its first delivery. A consumer
// holds its lock while it adds a delivery to the outbound queue.
func correctCount(m *outbound) {
	value, ok := corrections.Load(m.Consumer)
	if !ok {
		return
	}
	r := value.(*returns)
	offset := AsMessage(&m.Message).Sequence
	if !r.offsets[offset] {
		return
	}
	r.forget(offset)
	if (*r.redeliveries)[offset] != 1 { // the consumer has been reset
		return
	}
	delete(*r.redeliveries, offset)
	m.Reply = asFirstDelivery(m.Reply)
	// The consumer has set its timer for the second step of the backoff.
	if backoff := r.cfg.BackOff; len(backoff) > 0 && time.Until(*r.timerEnd) > backoff[0] {
		resetAckTimer(r.at, backoff[0])
	}
}

// asFirstDelivery sets the count in an ack subject, which ends with the count, two sequences, the time and the backlog.
func asFirstDelivery(reply string) string {
	tokens := strings.Split(reply, ".")
	tokens[len(tokens)-5] = "1"
	return strings.Join(tokens, ".")
}
