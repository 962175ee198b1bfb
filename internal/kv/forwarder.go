package kv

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
	// forwardTimeout limits a put. Clients wait for five seconds.
	forwardTimeout = 4 * time.Second
	// maxInFlight limits concurrently forwarded puts. Further ones wait.
	maxInFlight = 1000
	// group is the queue group that makes one broker per region forward each put.
	group = "geomq"
)

// forwarder forwards clients' puts to the home regions of their buckets.
type forwarder struct {
	manager *Manager
	slots   chan struct{}

	mu   sync.Mutex // guards the fields below
	subs map[geo.Bucket]*nats.Subscription
	last map[string]chan struct{} // by key: closed when the newest put has finished
}

// setEnabled starts or stops forwarding the puts of a bucket.
func (c *forwarder) setEnabled(b geo.Bucket, enabled bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	sub := c.subs[b]
	switch {
	case enabled == (sub != nil):
		return nil
	case enabled:
		topics := []geo.Topic{b.Topic()}
		if err := c.manager.Broker.Admit(topics); err != nil { // the topics were blocked while this region was the home
			return err
		}
		sub, err := c.manager.Broker.Conn().QueueSubscribe(string(b.Topic()), group, c.handle)
		if err == nil {
			c.subs[b] = sub
		}
		return err
	}
	delete(c.subs, b)
	return sub.Unsubscribe()
}

func (c *forwarder) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for b, sub := range c.subs {
		_ = sub.Unsubscribe() // fails only on a closed connection
		delete(c.subs, b)
	}
}

// handle forwards one put after earlier puts of the same key have finished.
func (c *forwarder) handle(m *nats.Msg) {
	c.slots <- struct{}{}
	ended := make(chan struct{})
	c.mu.Lock()
	before := c.last[m.Subject]
	c.last[m.Subject] = ended
	c.mu.Unlock()
	go func() {
		if before != nil {
			<-before
		}
		answer := c.manager.forward(m)
		if m.Reply != "" && answer != nil {
			_ = m.Respond(answer) // the client may be gone
		}
		c.mu.Lock()
		if c.last[m.Subject] == ended {
			delete(c.last, m.Subject)
		}
		c.mu.Unlock()
		close(ended)
		<-c.slots
	}()
}

// forward returns the home region's reply, or an error reply.
func (k *Manager) forward(m *nats.Msg) []byte {
	d, known := k.Of(bucketOf(m.Subject))
	if !known || d.Deleted {
		return broker.PutRefusal(fmt.Sprintf("bucket %s no longer exists", bucketOf(m.Subject)))
	}
	if d.Home == k.Config.Region {
		return nil // the bucket has just moved here, and its log replies
	}
	if k.lost(d.Home) {
		return k.readOnly(d, nil)
	}
	ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
	defer cancel()
	answer, err := k.Network.Put(ctx, d.Home, &nats.Msg{Subject: m.Subject, Header: m.Header, Data: m.Data})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return broker.PutRefusal(fmt.Sprintf("%s, the home of bucket %s, timed out: the put may or may not have been stored; read the key before you retry", d.Home, d.Bucket))
	case err != nil:
		return k.readOnly(d, err)
	}
	return answer
}

// lost reports whether a region is unreachable or has left the deployment.
func (k *Manager) lost(home geo.Region) bool {
	return !slices.Contains(k.Config.Regions, home) || slices.Contains(k.Regions.Silent(), home)
}

// readOnly returns the reply for a put that was not stored.
func (k *Manager) readOnly(d Definition, err error) []byte {
	if err != nil && !errors.Is(err, mirror.ErrNoSource) {
		k.Log.Debug("could not forward a put to the home region", "bucket", d.Bucket, "error", err)
	}
	return broker.PutRefusal(fmt.Sprintf("bucket %s is read-only in %s: its home %s is unreachable. Nothing was stored", d.Bucket, k.Config.Region, d.Home))
}

// Store writes a put that another region has forwarded, and returns JetStream's reply.
func (k *Manager) Store(ctx context.Context, m *nats.Msg) []byte {
	if strings.HasPrefix(m.Subject, closing) {
		return k.close(ctx, m)
	}
	d, known := k.Of(bucketOf(m.Subject))
	switch {
	case !known || d.Deleted:
		return broker.PutRefusal(fmt.Sprintf("%s has no bucket %s", k.Config.Region, bucketOf(m.Subject)))
	case d.Home != k.Config.Region: // forwarding it again could loop
		return broker.PutRefusal(fmt.Sprintf("bucket %s has moved to %s: try again", d.Bucket, d.Home))
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	answer, err := k.Broker.Conn().RequestMsgWithContext(ctx, m)
	if errors.Is(err, nats.ErrNoResponders) {
		why := "its log is recovering"
		if log := k.Workers.Find(d.Log()); log != nil {
			why = cmp.Or(log.Gate.Why(), log.State().Fenced, why)
		}
		return broker.PutRefusal(fmt.Sprintf("bucket %s is not accepting writes in its home %s: %s", d.Bucket, d.Home, why))
	}
	if err != nil {
		return broker.PutRefusal(fmt.Sprintf("bucket %s: its home %s may or may not have stored the put: read the key before you retry", d.Bucket, d.Home))
	}
	return answer.Data
}

// bucketOf returns the bucket of a subject $KV.<bucket>.<key>.
func bucketOf(subject string) geo.Bucket {
	_, rest, _ := strings.Cut(subject, ".")
	name, _, _ := strings.Cut(rest, ".")
	return geo.Bucket(name)
}
