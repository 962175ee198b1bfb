package chaos

import (
	"context"
	"time"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/internal/sys"
)

const (
	// jobBatch is the number of messages that the resuming job reads in one run.
	jobBatch = 25
	// jobInterval is the pause before the job moves to another region.
	jobInterval = 500 * time.Millisecond
)

// sequenceSubjects are the subjects of all groupJobs. They are never purged.
var sequenceSubjects = []string{"shop.job.>", "shop.step.>", "shop.task.>"}

// sequenceReader is a reader whose only position is the highest stream sequence that it has received.
type sequenceReader struct {
	name     string
	received map[string]bool // by message id
	highest  uint64
	// setbacks are the deliveries whose sequence was not higher than all earlier ones.
	setbacks []setback
}

type setback struct {
	id, region      string
	sequence, after uint64
}

func newSequenceReader(name string) *sequenceReader {
	return &sequenceReader{name: name, received: map[string]bool{}}
}

// receive records a delivery.
func (r *sequenceReader) receive(id, region string, sequence uint64) {
	r.received[id] = true
	if sequence <= r.highest {
		r.setbacks = append(r.setbacks, setback{id: id, region: region, sequence: sequence, after: r.highest})
	}
	r.highest = max(r.highest, sequence)
}

// checkSequenceReaders checks I16. Repeats are allowed.
func (h *featureHistory) checkSequenceReaders(found violations) {
	for _, r := range h.sequenceReaders {
		for _, s := range r.setbacks {
			found.add("I16 advance", "I16: %s did not advance: in %s it received %s with the sequence %d after %d", r.name, s.region, s.id, s.sequence, s.after)
		}
		for _, j := range h.jobs {
			if !j.stored || r.received[j.id] || h.ledger[j.id] {
				continue
			}
			if _, reported := h.lossAt(j.publish.end); !reported {
				found.add("I16 skip "+r.name, "I16: %s skipped a message that the log holds: %s", r.name, j)
			}
		}
	}
}

// startSequenceReaders starts an ordered consumer in each region, and one resuming job.
func (w *featureWorkload) startSequenceReaders() {
	add := func(name string) *sequenceReader {
		r := newSequenceReader(name)
		w.locked(func() { w.history.sequenceReaders = append(w.history.sequenceReaders, r) })
		return r
	}
	for _, c := range w.clients {
		r := add("the ordered consumer in " + c.Name)
		w.keepRunning(func() { w.readOrdered(c, r) })
	}
	job := add("the resuming job")
	w.keepRunning(func() {
		// Each move repeats the section in which the two regions' orders differ. After a fault that is many batches long,
		// so the job stays in a region until it has reached the end or fails.
		c := w.anyClient()
		for {
			count, err := w.runJob(c, job)
			if err != nil || count < jobBatch {
				break
			}
		}
		sys.Sleep(w.ctx, jobInterval)
	})
}

// resumeAt returns the sequence at which a reader continues.
func (w *featureWorkload) resumeAt(r *sequenceReader) (sequence uint64) {
	w.locked(func() { sequence = r.highest + 1 })
	return sequence
}

func (w *featureWorkload) recordSequence(c *featureClient, r *sequenceReader, m jetstream.Msg) {
	meta, err := m.Metadata()
	if err != nil {
		return // the checker reports the message as skipped
	}
	w.locked(func() { r.receive(m.Headers().Get(jetstream.MsgIDHeader), c.Name, meta.Sequence.Stream) })
}

// readOrdered runs an ordered consumer, which nats.go recreates after a fault. If nats.go gives up, the next call resumes.
func (w *featureWorkload) readOrdered(c *featureClient, r *sequenceReader) {
	create, cancel := context.WithTimeout(w.ctx, 5*time.Second)
	defer cancel()
	consumer, err := c.js.OrderedConsumer(create, featureLog, jetstream.OrderedConsumerConfig{
		FilterSubjects: sequenceSubjects,
		DeliverPolicy:  jetstream.DeliverByStartSequencePolicy,
		OptStartSeq:    w.resumeAt(r),
	})
	if err != nil {
		return
	}
	// The client has no gateway to disconnect it from a frozen broker, so it relies on heartbeats.
	consuming, err := consumer.Consume(func(m jetstream.Msg) { w.recordSequence(c, r, m) }, jetstream.PullExpiry(10*time.Second))
	if err != nil {
		return
	}
	defer consuming.Stop()
	select {
	case <-consuming.Closed():
	case <-w.ctx.Done():
	}
}

// runJob reads one batch after the job's saved sequence, and returns the number of messages.
func (w *featureWorkload) runJob(c *featureClient, r *sequenceReader) (count int, err error) {
	ctx, cancel := context.WithTimeout(w.ctx, 3*time.Second)
	defer cancel()
	consumer, err := c.js.CreateConsumer(ctx, featureLog, jetstream.ConsumerConfig{
		AckPolicy:      jetstream.AckNonePolicy,
		FilterSubjects: sequenceSubjects,
		DeliverPolicy:  jetstream.DeliverByStartSequencePolicy,
		OptStartSeq:    w.resumeAt(r),
	})
	if err != nil {
		return 0, err
	}
	batch, err := consumer.Fetch(jobBatch, jetstream.FetchMaxWait(time.Second))
	if err != nil {
		return 0, err
	}
	for m := range batch.Messages() {
		w.recordSequence(c, r, m)
		count++
	}
	return count, batch.Error()
}
