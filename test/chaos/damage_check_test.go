//go:build slow

package chaos

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/tool/lab"
)

// purgedSubject is the subject of every 50th message.
const purgedSubject = "orders.private"

// expectedLog is the content that a log must have after the publishes and purges so far.
type expectedLog struct {
	origin  string
	history *History
	limit   int // retention.max_entries, or 0

	published int
	last      uint64   // the highest acknowledged offset
	live      []uint64 // the offsets that every copy must hold, in ascending order
	private   []uint64 // the offsets with purgedSubject
	purged    []uint64 // the offsets that no copy may hold
	trimmed   uint64   // retention may have removed the offsets up to this one
}

// acknowledged adds an offset, and applies retention.
func (e *expectedLog) acknowledged(offset uint64) {
	e.last = max(e.last, offset)
	e.live = append(e.live, offset)
	slices.Sort(e.live)
	// The placeholder that begins an epoch counts towards the limit until it is removed.
	const placeholders = 4
	if e.limit > 0 && len(e.live) > e.limit-placeholders {
		e.trimmed = e.live[0]
		e.live = e.live[1:]
	}
}

// evaluate runs the checker on the copies. It ignores the entries that retention may have removed, except purged ones.
func (e *expectedLog) evaluate(copies []LogCopy) (LossSummary, error) {
	holes := ranges(e.purged)
	if e.trimmed > 0 {
		holes = holes.Add(geo.Range{First: 1, Last: geo.Offset(e.trimmed)})
	}
	maps.DeleteFunc(e.history.acked, func(_ string, offset uint64) bool { return holes.Contains(geo.Offset(offset)) })
	maps.DeleteFunc(e.history.seen, func(offset uint64, _ observation) bool { return holes.Contains(geo.Offset(offset)) })
	for i := range copies {
		copies[i].Entries = slices.DeleteFunc(copies[i].Entries, func(entry StoredEntry) bool {
			return entry.Offset <= e.trimmed && !slices.Contains(e.purged, entry.Offset)
		})
	}
	summary, err := e.history.Evaluate(copies, CheckOptions{Holes: holes})
	if err == nil && summary.Lost.Len() > 0 {
		err = fmt.Errorf("I1: the acknowledged offsets %v are lost", summary.Lost)
	}
	return summary, err
}

// publish appends n messages to a log, and retries each until it is acknowledged.
func (l *damageLab) publish(log *expectedLog, n, size int) {
	l.t.Helper()
	random := rand.NewChaCha8([32]byte{byte(log.published), byte(log.published >> 8)})
	var waiting []*nats.Msg
	for range n {
		log.published++
		m := nats.NewMsg("orders.created")
		if log.published%50 == 10 {
			m.Subject = purgedSubject
		}
		m.Data = make([]byte, size)
		random.Read(m.Data[:size/2]) // compresses to a half
		key := log.origin + "-" + strconv.Itoa(log.published)
		m.Header.Set(nats.MsgIdHdr, key)
		log.history.Sent(key)
		waiting = append(waiting, m)
	}
	before := log.last
	l.await(stream(log.origin)+" accepts messages", func(ctx context.Context) error {
		acks, err := publishAll(ctx, l.load.clients[log.origin], waiting)
		for m, offset := range acks {
			if offset <= before {
				l.require(fmt.Errorf("I4: %s acknowledged offset %d again; it had reached %d", stream(log.origin), offset, before))
			}
			log.history.Acked(m.Header.Get(nats.MsgIdHdr), offset)
			log.acknowledged(offset)
			if m.Subject == purgedSubject {
				log.private = append(log.private, offset)
			}
		}
		waiting = slices.DeleteFunc(waiting, func(m *nats.Msg) bool { return acks[m] > 0 })
		return err
	})
}

// publishAll publishes the messages concurrently, and returns the offsets of those that were acknowledged.
func publishAll(ctx context.Context, js jetstream.JetStream, messages []*nats.Msg) (map[*nats.Msg]uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	var futures []jetstream.PubAckFuture
	for _, m := range messages {
		future, err := js.PublishMsgAsync(&nats.Msg{Subject: m.Subject, Header: m.Header, Data: m.Data})
		if err != nil {
			return nil, err
		}
		futures = append(futures, future)
	}
	acks := map[*nats.Msg]uint64{}
	var failure error
	for i, future := range futures {
		select {
		case ack := <-future.Ok():
			acks[messages[i]] = ack.Sequence
		case failure = <-future.Err():
		case <-ctx.Done():
			failure = ctx.Err()
		}
	}
	return acks, failure
}

func (l *damageLab) purge(log *expectedLog) {
	l.operate(log.origin, "log purge "+stream(log.origin)+" --subject "+purgedSubject+" --yes")
	// Only the offsets that retention has not removed are certain to be purged.
	for _, offset := range log.private {
		if offset > log.trimmed {
			log.purged = append(log.purged, offset)
		}
	}
	log.live = slices.DeleteFunc(log.live, func(offset uint64) bool { return slices.Contains(log.purged, offset) })
}

// checkCopies reads both logs in both regions, and on masters and slaves. Each copy has its own timeout, because a busy
// machine needs seconds to read a large one.
func (l *damageLab) checkCopies(context.Context) error {
	var total LossSummary
	for _, log := range l.logs {
		var copies []LogCopy
		for _, region := range l.load.regions {
			ctx, cancel := context.WithTimeout(l.t.Context(), attemptTimeout)
			logCopy, err := log.history.ReadCopy(ctx, region, stream(log.origin))
			cancel()
			if err != nil {
				return fmt.Errorf("read %s in %s: %w", stream(log.origin), region.Name, err)
			}
			copies = append(copies, logCopy)
		}
		summary, err := log.evaluate(copies)
		if err != nil {
			return fmt.Errorf("%s: %w", stream(log.origin), err)
		}
		total.Add(summary)
	}
	l.result.account(l.load, total)
	return nil
}

// checkStarted checks that the victim's logs are open. A master or slave only has to be live.
func (l *damageLab) checkStarted(ctx context.Context) error {
	site := l.regions.site(l.t, l.victim)
	path := "/readyz"
	if site.direct != nil {
		path = "/healthz"
	}
	_, err := lab.Get(ctx, insecureClient, site.Admin+path)
	return err
}

// checkSeals checks that both regions have sealed the first two blocks of the longer log.
func (l *damageLab) checkSeals(context.Context) error {
	var list struct{ Logs []api.Log }
	if err := l.regions.view(l.t, l.plan.region, &list, "log", "ls"); err != nil {
		return err
	}
	sealed := map[geo.Region]bool{}
	for _, held := range list.Logs {
		if held.Stream == stream(l.logs[0].origin) && held.SealedTo >= 2048 {
			sealed[held.Region] = true
		}
	}
	if len(sealed) < len(damageRegions) {
		return fmt.Errorf("only %v have them", sealed)
	}
	return nil
}

// checkedConsumer is a durable consumer in the victim's region, or a group in the origin of its log.
type checkedConsumer struct {
	name     string
	region   string
	log      *expectedLog
	received map[uint64]bool
}

func (l *damageLab) addConsumers(log *expectedLog) {
	l.consumers = append(l.consumers, &checkedConsumer{name: damageGroup, region: log.origin, log: log, received: map[uint64]bool{}})
	if l.hasSlave(l.plan.region) {
		return // only groups move to a new master
	}
	l.await("a durable consumer can be created", func(ctx context.Context) error {
		_, err := l.client.CreateConsumer(ctx, stream(log.origin), jetstream.ConsumerConfig{Durable: damageDurable, AckWait: 2 * time.Second})
		return err
	})
	l.consumers = append(l.consumers, &checkedConsumer{name: damageDurable, region: l.plan.region, log: log, received: map[uint64]bool{}})
}

// consume waits until every consumer has received all messages of its log. Redeliveries are counted.
func (l *damageLab) consume() {
	l.t.Helper()
	for _, c := range l.consumers {
		l.await(c.name+" receives all of "+stream(c.log.origin), func(ctx context.Context) error {
			for {
				missing := slices.DeleteFunc(slices.Clone(c.log.live), func(offset uint64) bool { return c.received[offset] })
				if len(missing) == 0 {
					return nil
				}
				if err := l.fetch(ctx, c, len(missing)); err != nil {
					return fmt.Errorf("I14: offsets %s were not delivered: %w", spans(missing), err)
				}
			}
		})
	}
}

// fetch receives and acknowledges up to n messages. It fails if there is none.
func (l *damageLab) fetch(ctx context.Context, c *checkedConsumer, n int) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	consumer, err := l.load.clients[c.region].Consumer(ctx, stream(c.log.origin), c.name)
	if err != nil {
		return err
	}
	batch, err := consumer.Fetch(n, jetstream.FetchMaxWait(time.Second))
	if err != nil {
		return err
	}
	result := errors.New("the consumer has no more messages")
	for m := range batch.Messages() {
		entry, err := c.log.history.parseEntry(m)
		if err != nil {
			return err
		}
		if slices.Contains(c.log.purged, entry.Offset) {
			l.require(fmt.Errorf("I11: %s received the purged offset %d of %s", c.name, entry.Offset, stream(c.log.origin)))
		}
		c.log.history.RecordRead(c.region, entry.Offset, entry.What)
		if c.received[entry.Offset] {
			l.result.Twice++
		} else {
			l.result.Worked++
		}
		c.received[entry.Offset] = true
		result = m.Ack()
	}
	return result
}

// putKeys adds a key to the bucket, and overwrites another.
func (l *damageLab) putKeys() {
	l.t.Helper()
	value := strconv.Itoa(len(l.keys))
	for _, key := range []string{"key-" + value, "latest"} {
		l.await("the bucket accepts a put", func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, bucketTimeout)
			defer cancel()
			bucket, err := l.client.KeyValue(ctx, featureBucket)
			if err == nil {
				_, err = bucket.PutString(ctx, key, value)
			}
			return err
		})
		l.keys[key] = value
	}
}

func (l *damageLab) checkBucket(ctx context.Context) error {
	for _, region := range damageRegions {
		bucket, err := l.load.clients[region].KeyValue(ctx, featureBucket)
		if err != nil {
			return fmt.Errorf("open the bucket in %s: %w", region, err)
		}
		for key, want := range l.keys {
			entry, err := bucket.Get(ctx, key)
			if err != nil {
				return fmt.Errorf("I12: get %s in %s: %w", key, region, err)
			}
			if string(entry.Value()) != want {
				return fmt.Errorf("I12: %s is %q in %s, not %q", key, entry.Value(), region, want)
			}
		}
	}
	return nil
}
