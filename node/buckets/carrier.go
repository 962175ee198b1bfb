package buckets

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/geo"
	"geomq/mirror"
)

const (
	// carryPatience is how long a put may take: clients wait for five seconds.
	carryPatience = 4 * time.Second
	// mostCarried is how many are under way at most; the others wait.
	mostCarried = 1000
	// group has one broker of a region carry each put.
	group = "geomq"
)

// carrier brings what clients put into buckets to their homes.
type carrier struct {
	keeper *Keeper
	room   chan struct{}

	mu   sync.Mutex // guards what follows
	subs map[geo.Bucket]*nats.Subscription
	last map[string]chan struct{} // the newest put of each key, closed when it has ended
}

// carry begins or ends to carry what is put into a bucket.
func (c *carrier) carry(b geo.Bucket, does bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	sub := c.subs[b]
	switch {
	case does == (sub != nil):
		return nil
	case does:
		topics := []geo.Topic{b.Topic()}
		if err := c.keeper.Broker.Admit(topics); err != nil { // they were shut while the home was here
			return err
		}
		sub, err := c.keeper.Broker.Conn().QueueSubscribe(string(b.Topic()), group, c.take)
		if err == nil {
			c.subs[b] = sub
		}
		return err
	}
	delete(c.subs, b)
	return sub.Unsubscribe()
}

func (c *carrier) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for b, sub := range c.subs {
		_ = sub.Unsubscribe() // fails only on a connection that is gone
		delete(c.subs, b)
	}
}

// take carries one put, when those before of the same key have ended.
func (c *carrier) take(m *nats.Msg) {
	c.room <- struct{}{}
	ended := make(chan struct{})
	c.mu.Lock()
	before := c.last[m.Subject]
	c.last[m.Subject] = ended
	c.mu.Unlock()
	go func() {
		if before != nil {
			<-before
		}
		answer := c.keeper.carryHome(m)
		if m.Reply != "" && answer != nil {
			_ = m.Respond(answer) // the client may be gone
		}
		c.mu.Lock()
		if c.last[m.Subject] == ended {
			delete(c.last, m.Subject)
		}
		c.mu.Unlock()
		close(ended)
		<-c.room
	}()
}

// carryHome returns the home's answer, or says why there is none.
func (k *Keeper) carryHome(m *nats.Msg) []byte {
	d, known := k.Of(bucketOf(m.Subject))
	if !known || d.Deleted {
		return broker.PutRefusal(fmt.Sprintf("there is no bucket %s any more", bucketOf(m.Subject)))
	}
	if d.Home == k.Config.Region {
		return nil // since a moment ago: its log answers
	}
	if k.lost(d.Home) {
		return k.readOnly(d, nil)
	}
	ctx, cancel := context.WithTimeout(context.Background(), carryPatience)
	defer cancel()
	answer, err := k.Put(ctx, d.Home, &nats.Msg{Subject: m.Subject, Header: m.Header, Data: m.Data})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return broker.PutRefusal(fmt.Sprintf("%s, the home of bucket %s, did not answer in time: whether this was stored is not known; read the key before you try again", d.Home, d.Bucket))
	case err != nil:
		return k.readOnly(d, err)
	}
	return answer
}

// lost tells whether a region doesn't answer, or is no part of the deployment any more.
func (k *Keeper) lost(home geo.Region) bool {
	return !slices.Contains(k.Config.Regions, home) || slices.Contains(k.Silent(), home)
}

// readOnly says that nothing was stored, and what to do.
func (k *Keeper) readOnly(d Definition, err error) []byte {
	if err != nil && !errors.Is(err, mirror.ErrNoSource) {
		k.Log.Debug("a put could not be carried home", "bucket", d.Bucket, "error", err)
	}
	return broker.PutRefusal(fmt.Sprintf("bucket %s can only be read in %s now: its home %s does not answer. Nothing was stored", d.Bucket, k.Config.Region, d.Home))
}

// Store puts what another region has carried here into a bucket of this one, and returns JetStream's answer.
func (k *Keeper) Store(ctx context.Context, m *nats.Msg) []byte {
	if strings.HasPrefix(m.Subject, closing) {
		return k.close(ctx, m)
	}
	d, known := k.Of(bucketOf(m.Subject))
	switch {
	case !known || d.Deleted:
		return broker.PutRefusal(fmt.Sprintf("%s knows of no bucket %s", k.Config.Region, bucketOf(m.Subject)))
	case d.Home != k.Config.Region: // it may be carried on from here, and back
		return broker.PutRefusal(fmt.Sprintf("bucket %s has its home in %s now: try again", d.Bucket, d.Home))
	}
	ctx, cancel := context.WithTimeout(ctx, carryPatience)
	defer cancel()
	answer, err := k.Broker.Conn().RequestMsgWithContext(ctx, m)
	if errors.Is(err, nats.ErrNoResponders) {
		why := "its log is being opened"
		if log := k.Node.Worked(d.Log()); log != nil {
			why = cmp.Or(log.Gate.Why(), log.Now().Fenced, why)
		}
		return broker.PutRefusal(fmt.Sprintf("bucket %s takes nothing now in %s, its home: %s", d.Bucket, d.Home, why))
	}
	if err != nil {
		return broker.PutRefusal(fmt.Sprintf("bucket %s: %s, its home, can't tell whether this was stored: read the key before you try again", d.Bucket, d.Home))
	}
	return answer.Data
}

// bucketOf is the one that a subject $KV.<bucket>.<key> belongs to.
func bucketOf(subject string) geo.Bucket {
	_, rest, _ := strings.Cut(subject, ".")
	name, _, _ := strings.Cut(rest, ".")
	return geo.Bucket(name)
}
