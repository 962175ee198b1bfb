//go:build slow

package chaos

import (
	"context"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/store/storetest"
	"geomq/geo"
	"geomq/geo/schedule"
)

// The kinds of acknowledgements.
const (
	syncAck        = "sync"
	asyncAck       = "async"
	duplicateAck   = "duplicate"
	rocketMQAck    = "rocketmq"
	delayedAck     = "delayed"
	transactionAck = "transaction"
	commitAck      = "commit"
)

var ackKinds = []string{syncAck, asyncAck, duplicateAck, rocketMQAck, delayedAck, transactionAck, commitAck}

// lostDelayedStream has the lost region's delayed messages and transactions.
const lostDelayedStream = Log + "-LATER@" + lostRegion

// rpoAck is an acknowledgement of the lost region. That of a commit has the position of its transaction.
type rpoAck struct {
	kind, id, subject string
	stream            string
	offset            geo.Offset
}

func (a rpoAck) String() string {
	return fmt.Sprintf("%s (%s, %s)", a.id, a.kind, placeName(a.stream, a.offset))
}

// isScheduled reports whether the message reaches the log only later, at an offset that its producer does not learn.
func (a rpoAck) isScheduled() bool { return a.stream == lostDelayedStream }

func countByKind(acks []rpoAck) map[string]int {
	counts := map[string]int{}
	for _, ack := range acks {
		counts[ack.kind]++
	}
	return counts
}

// regionContent has the bodies of a region's messages by stream and offset.
type regionContent map[string]map[geo.Offset]string

// read adds a stream.
func (c regionContent) read(ctx context.Context, js jetstream.JetStream, name string) error {
	s, err := js.Stream(ctx, name)
	if err != nil {
		return err
	}
	c[name] = map[geo.Offset]string{}
	if s.CachedInfo().State.Msgs == 0 {
		return nil
	}
	consumer, err := s.OrderedConsumer(ctx, jetstream.OrderedConsumerConfig{})
	if err != nil {
		return err
	}
	messages, err := consumer.Messages()
	if err != nil {
		return err
	}
	defer messages.Stop()
	for {
		m, err := messages.Next(jetstream.NextContext(ctx))
		if err != nil {
			return err
		}
		meta, err := m.Metadata()
		if err != nil {
			return err
		}
		c[name][geo.Offset(meta.Sequence.Stream)] = string(m.Data())
		if meta.NumPending == 0 {
			return nil
		}
	}
}

// has reports whether a message is at its acknowledged offset. While the lost region refuses publishes, it forwards RocketMQ
// sends. Their results name its broker, but have an offset in another origin's log.
func (c regionContent) has(ack rpoAck) bool {
	for stream, bodies := range c {
		forwarded := ack.kind == rocketMQAck && !strings.HasSuffix(stream, "@"+lostRegion)
		if (stream == ack.stream || forwarded) && bodies[ack.offset] == ack.id {
			return true
		}
	}
	return false
}

// end returns the last offset of a stream.
func (c regionContent) end(stream string) (last geo.Offset) {
	for offset := range c[stream] {
		last = max(last, offset)
	}
	return last
}

// delivered returns the set of messages in the log of any origin.
func (c regionContent) delivered() map[string]bool {
	ids := map[string]bool{}
	for stream, bodies := range c {
		if stream == lostDelayedStream {
			continue
		}
		for _, id := range bodies {
			ids[id] = true
		}
	}
	return ids
}

// asyncPeriods has the offsets that each stream acknowledged without a confirmation.
type asyncPeriods map[string][]geo.Range

// stillAsync is the last offset of a period that has not ended.
const stillAsync = geo.Offset(math.MaxInt64)

var (
	asyncBegan = regexp.MustCompile(`([\w.-]+@[\w-]+) acknowledges messages without a confirmation, from offset (\d+) on`)
	asyncEnded = regexp.MustCompile(`([\w.-]+@[\w-]+) (?:has RPO 0|waits for confirmations|refuses publishes, because)(?:.*offsets (?:\d+…)?(\d+) were written during asynchronous)?`)
)

// parse adds the periods in a node's output.
func (p asyncPeriods) parse(output string) {
	open := map[string]geo.Offset{} // the first offsets
	for line := range strings.Lines(output) {
		if match := asyncBegan.FindStringSubmatch(line); match != nil && open[match[1]] == 0 {
			open[match[1]] = offsetOf(match[2])
		}
		if match := asyncEnded.FindStringSubmatch(line); match != nil && open[match[1]] > 0 {
			p[match[1]] = append(p[match[1]], geo.Range{First: open[match[1]], Last: offsetOf(match[2])})
			delete(open, match[1])
		}
	}
	for stream, first := range open {
		p[stream] = append(p[stream], geo.Range{First: first, Last: stillAsync})
	}
}

func offsetOf(digits string) geo.Offset {
	n, _ := strconv.ParseUint(digits, 10, 64) // 0 without digits, which ends a period that has no offsets
	return geo.Offset(n)
}

func (p asyncPeriods) contains(stream string, offset geo.Offset) bool {
	return slices.ContainsFunc(p[stream], func(r geo.Range) bool { return r.Contains(offset) })
}

// deliveryHeader is in a stored message that was scheduled in the lost region, and has been delivered.
var deliveryHeader = regexp.MustCompile(schedule.Origin + ": " + lostRegion + `/(\d+)\r\n`)

// findDeliveries adds the offsets of the scheduled messages whose deliveries are in a data directory. A consumer could not
// tell, because it may miss the last messages before a kill.
func findDeliveries(t testing.TB, dir string, found map[geo.Offset]bool) {
	for _, match := range deliveryHeader.FindAllSubmatch(storetest.Headers(t, dir), -1) {
		found[offsetOf(string(match[1]))] = true
	}
}

// rpoHistory is the input of the checker for I17.
type rpoHistory struct {
	spread       geo.Spread
	acks         []rpoAck
	asyncPeriods asyncPeriods
	// deliveredByOrigin has the offsets of the scheduled messages that the lost region had published to its log.
	deliveredByOrigin map[geo.Offset]bool
	copies            map[string]regionContent // by surviving region
	processed         map[string]int           // the group's deliveries by ID
}

// rpoFindings is the result of a check.
type rpoFindings struct {
	violations []rpoAck
	first      string // explains the first violation
	// unprocessed counts the violations whose message the group has not processed.
	unprocessed int
	// excused counts the messages that were lost in recorded asynchronous operation.
	excused int
}

func (f *rpoFindings) add(ack rpoAck, problem string) {
	if len(f.violations) == 0 {
		f.first = fmt.Sprintf("%s %s", ack, problem)
	}
	f.violations = append(f.violations, ack)
}

func (f *rpoFindings) err() error {
	if len(f.violations) == 0 {
		return nil
	}
	return fmt.Errorf("I17: %d acknowledgements were not honoured %v; the first: %s", len(f.violations), countByKind(f.violations), f.first)
}

// missingIn returns the surviving regions that do not have a message at its acknowledged offset.
func (h *rpoHistory) missingIn(ack rpoAck) (regions []string) {
	for _, region := range survivingRegions {
		if !h.copies[region].has(ack) {
			regions = append(regions, region)
		}
	}
	return regions
}

// lostWhileAsync reports whether an acknowledged offset is in a recorded period, and no surviving region has reached it.
func (h *rpoHistory) lostWhileAsync(ack rpoAck) bool {
	return h.asyncPeriods.contains(ack.stream, ack.offset) && ack.offset > h.replicatedEnd(ack.stream)
}

// deliveryLostWhileAsync reports whether the lost region has delivered a scheduled message in a recorded period. The
// offset of a lost delivery is unknown, but it follows the end of its queue's replicas, so the period must reach that far.
func (h *rpoHistory) deliveryLostWhileAsync(ack rpoAck) bool {
	if !ack.isScheduled() || !h.deliveredByOrigin[ack.offset] {
		return false
	}
	queue, _ := h.spread.Of(strings.TrimPrefix(ack.subject, schedule.Before)) // every subject has a key
	stream := geo.CommitLog{Log: Log, Queue: queue, Origin: lostRegion}.Stream()
	return h.asyncPeriods.contains(stream, h.replicatedEnd(stream)+1)
}

func (h *rpoHistory) replicatedEnd(stream string) (last geo.Offset) {
	for _, content := range h.copies {
		last = max(last, content.end(stream))
	}
	return last
}

// checkStored verifies that every surviving region has each acknowledged message at its offset.
func (h *rpoHistory) checkStored() (found rpoFindings) {
	for _, ack := range h.acks {
		missing := h.missingIn(ack)
		if len(missing) > 0 && !h.lostWhileAsync(ack) {
			found.add(ack, fmt.Sprintf("is missing in %v", missing))
		}
	}
	return found
}

// openTransactions returns the stored transactions whose commit was not acknowledged.
func (h *rpoHistory) openTransactions() (open []rpoAck) {
	committed := map[string]bool{}
	for _, ack := range h.acks {
		if ack.kind == commitAck {
			committed[ack.id] = true
		}
	}
	for _, ack := range h.acks {
		if ack.kind == transactionAck && !committed[ack.id] && len(h.missingIn(ack)) == 0 {
			open = append(open, ack)
		}
	}
	return open
}

// checkDelivered verifies that the group has processed each acknowledged message, and that every surviving region has it in
// the log. That includes the scheduled messages, so the open transactions must have been committed.
func (h *rpoHistory) checkDelivered() (found rpoFindings) {
	var delivered []map[string]bool
	for _, content := range h.copies {
		delivered = append(delivered, content.delivered())
	}
	excused := map[string]bool{}
	for _, ack := range h.acks {
		holders := 0
		for _, ids := range delivered {
			if ids[ack.id] {
				holders++
			}
		}
		switch {
		case holders == 0 && (h.lostWhileAsync(ack) || h.deliveryLostWhileAsync(ack)):
			excused[ack.id] = true
		case h.processed[ack.id] == 0:
			found.add(ack, fmt.Sprintf("was not processed; %d surviving regions had it in the log", holders))
			found.unprocessed++
		case holders < len(survivingRegions):
			found.add(ack, fmt.Sprintf("is in the log in only %d surviving regions", holders))
		}
	}
	found.excused = len(excused)
	return found
}

func TestRPOCheckerDetectsEachViolation(t *testing.T) {
	const (
		log   = Log + "@" + lostRegion
		began = "WARN " + log + " acknowledges messages without a confirmation, from offset %d on, because it has no link\n"
		ended = "INFO " + log + " has RPO 0: every acknowledged message is in 1 other region; offsets 1…2 were written during asynchronous operation\n"
	)
	remove := func(stream string, offset geo.Offset, regions ...string) func(*rpoHistory) {
		return func(h *rpoHistory) {
			for _, region := range regions {
				delete(h.copies[region][stream], offset)
			}
		}
	}
	loseLast := remove(log, 3, survivingRegions...)
	loseDelivery := remove(stream("eu-west"), 1, survivingRegions...)
	loseDeliveryWithOrigin := func(h *rpoHistory) {
		loseDelivery(h)
		h.deliveredByOrigin = map[geo.Offset]bool{1: true}
	}
	forward := func(body string, offset geo.Offset) func(*rpoHistory) {
		return func(h *rpoHistory) {
			remove(log, offset, survivingRegions...)(h)
			for _, region := range survivingRegions {
				h.copies[region][stream("eu-west")][offset] = body
			}
		}
	}
	for _, c := range []struct {
		name, output string
		change       func(*rpoHistory)
		violated     bool
	}{
		{"intact", "", func(*rpoHistory) {}, false},
		{"lost", "", loseLast, true},
		{"forwarded RocketMQ send", "", forward("c", 3), false},
		{"another message at a RocketMQ send's offset", "", forward("x", 3), true},
		{"NATS publish in another log", "", forward("b", 2), true},
		{"missing in one region", "", remove(log, 3, "ap-south"), true},
		{"not processed", "", func(h *rpoHistory) { delete(h.processed, "b") }, true},
		{"transaction lost", "", remove(lostDelayedStream, 1, survivingRegions...), true},
		{"commit not delivered", "", loseDelivery, true},
		{"lost in a period", fmt.Sprintf(began, 3), loseLast, false},
		{"lost before a period", fmt.Sprintf(began, 4), loseLast, true},
		{"lost after a period", fmt.Sprintf(began, 1) + ended, loseLast, true},
		{"missing in one region in a period", fmt.Sprintf(began, 1), remove(log, 3, "ap-south"), true},
		{"commit not delivered in a period", fmt.Sprintf(began, 4), loseDelivery, true},
		{"delivery lost in a period", fmt.Sprintf(began, 4), loseDeliveryWithOrigin, false},
		{"delivery lost after a period", fmt.Sprintf(began, 1) + ended, loseDeliveryWithOrigin, true},
	} {
		h := &rpoHistory{
			acks: []rpoAck{
				{kind: syncAck, id: "b", stream: log, offset: 2},
				{kind: rocketMQAck, id: "c", stream: log, offset: 3},
				{kind: commitAck, id: "paid", subject: "later.orders.paid", stream: lostDelayedStream, offset: 1},
			},
			asyncPeriods: asyncPeriods{},
			copies:       map[string]regionContent{},
			processed:    map[string]int{"b": 1, "c": 1, "paid": 1},
		}
		for _, region := range survivingRegions {
			h.copies[region] = regionContent{log: {1: "a", 2: "b", 3: "c"}, lostDelayedStream: {1: "paid"}, stream("eu-west"): {1: "paid"}}
		}
		h.asyncPeriods.parse(c.output)
		c.change(h)
		violations := append(h.checkStored().violations, h.checkDelivered().violations...)
		if c.violated != (len(violations) > 0) {
			t.Errorf("%s: the violations are %v", c.name, violations)
		}
	}
}
