package kv

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/broker/access/tenants"
	"geomq/geo"
	"geomq/internal/node/service/logs"
	"geomq/mirror"
)

const (
	// forwardTimeout limits a put, including the wait until this region serves it. Clients wait for five seconds.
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
	last map[string]chan struct{} // keyed by key: closed when the home has answered the newest put
}

// setEnabled starts or stops forwarding the puts of a bucket.
func (f *forwarder) setEnabled(b geo.Bucket, enabled bool) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	sub := f.subs[b]
	switch {
	case enabled == (sub != nil):
		return nil
	case enabled:
		topics := []geo.Topic{b.Topic()}
		if err := f.manager.Broker.Gate().Admit(topics); err != nil { // the topics were blocked while this region was the home
			return err
		}
		sub, err := f.manager.Broker.Conn().QueueSubscribe(string(b.Topic()), group, f.handle)
		if err == nil {
			f.subs[b] = sub
		}
		return err
	}
	delete(f.subs, b)
	return sub.Unsubscribe()
}

func (f *forwarder) stop() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for b, sub := range f.subs {
		_ = sub.Unsubscribe() // fails only on a closed connection
		delete(f.subs, b)
	}
}

// handle forwards one put after the home has answered the earlier puts of the same key.
func (f *forwarder) handle(m *nats.Msg) {
	f.slots <- struct{}{}
	ended := make(chan struct{})
	f.mu.Lock()
	before := f.last[m.Subject]
	f.last[m.Subject] = ended
	f.mu.Unlock()
	go func() {
		if before != nil {
			<-before
		}
		ctx, cancel := context.WithTimeout(context.Background(), forwardTimeout)
		defer cancel()
		answer := f.manager.forward(ctx, m)
		f.mu.Lock()
		if f.last[m.Subject] == ended {
			delete(f.last, m.Subject)
		}
		f.mu.Unlock()
		close(ended)
		if m.Reply != "" && answer != nil {
			_ = m.Respond(f.manager.awaitServed(ctx, m.Subject, answer)) // the client may be gone
		}
		<-f.slots
	}()
}

// awaitServed returns the home's reply to a put once this region's gets return that put, or an error reply if ctx ends first.
func (mgr *Manager) awaitServed(ctx context.Context, key string, answer []byte) []byte {
	var ack jetstream.PubAck
	_ = json.Unmarshal(answer, &ack) // anything but an acknowledgement has no sequence
	log, err := geo.ParseCommitLog(ack.Stream)
	if err != nil || ack.Sequence == 0 {
		return answer
	}
	bucket := bucketOf(key)
	if ack.Duplicate { // the first put with its ID may have had another key
		key = string(bucket.Topic())
	}
	if mgr.Broker.Buckets().AwaitRevision(ctx, log, key, geo.Offset(ack.Sequence)) {
		return answer
	}
	return tenants.BucketRefusal(fmt.Sprintf("bucket %s: its home %s has stored the put as revision %d, but reads in %s do not return it yet: see geomq link ls",
		bucket, log.Origin, ack.Sequence, mgr.Config.Region))
}

// forward returns the home region's reply, or an error reply.
func (mgr *Manager) forward(ctx context.Context, m *nats.Msg) []byte {
	d, known := mgr.Of(bucketOf(m.Subject))
	if !known || d.Deleted {
		return tenants.BucketRefusal(fmt.Sprintf("bucket %s no longer exists", bucketOf(m.Subject)))
	}
	if d.Home == mgr.Config.Region {
		return nil // the bucket has just moved here, and its log replies
	}
	if mgr.lost(d.Home) {
		return mgr.readOnly(d, nil)
	}
	answer, err := mgr.Network.Put(ctx, d.Home, &nats.Msg{Subject: m.Subject, Header: m.Header, Data: m.Data})
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		return tenants.BucketRefusal(fmt.Sprintf("%s, the home of bucket %s, timed out: the put may or may not have been stored; read the key before you retry", d.Home, d.Bucket))
	case err != nil:
		return mgr.readOnly(d, err)
	}
	return answer
}

// lost reports whether a region is unreachable or has left the deployment.
func (mgr *Manager) lost(home geo.Region) bool {
	return !slices.Contains(mgr.Settings.Current().Regions, home) || slices.Contains(mgr.Regions.Silent(), home)
}

// drained reports whether a drain has closed this region's logs.
func (mgr *Manager) drained() bool { return mgr.Gate.For(logs.GateDrained) != "" }

// readOnly returns the reply for a put that was not stored.
func (mgr *Manager) readOnly(d Definition, err error) []byte {
	if err != nil && !errors.Is(err, mirror.ErrNoSource) {
		mgr.Log.Debug("could not forward a put to the home region", "bucket", d.Bucket, "error", err)
	}
	return tenants.BucketRefusal(fmt.Sprintf("bucket %s is read-only in %s: its home %s is unreachable. Nothing was stored", d.Bucket, mgr.Config.Region, d.Home))
}

// Store writes a put that another region has forwarded, and returns JetStream's reply.
func (mgr *Manager) Store(ctx context.Context, m *nats.Msg) []byte {
	if strings.HasPrefix(m.Subject, closing) {
		return mgr.close(ctx, m)
	}
	d, known := mgr.Of(bucketOf(m.Subject))
	switch {
	case !known || d.Deleted:
		return tenants.BucketRefusal(fmt.Sprintf("%s has no bucket %s", mgr.Config.Region, bucketOf(m.Subject)))
	case d.Home != mgr.Config.Region: // forwarding it again could loop
		return tenants.BucketRefusal(fmt.Sprintf("bucket %s has moved to %s: try again", d.Bucket, d.Home))
	}
	ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
	defer cancel()
	answer, err := mgr.Broker.Conn().RequestMsgWithContext(ctx, m)
	if errors.Is(err, nats.ErrNoResponders) && mgr.drained() {
		return tenants.BucketRefusal(fmt.Sprintf("bucket %[1]s is read-only while its home %[2]s is drained: run geomq failback %[2]s, or geomq bucket move %[1]s --home REGION", d.Bucket, d.Home))
	}
	if errors.Is(err, nats.ErrNoResponders) {
		why := "its log is recovering"
		if log := mgr.Workers.Find(d.Log()); log != nil {
			why = cmp.Or(log.Gate.Why(), log.State().Fenced, why)
		}
		return tenants.BucketRefusal(fmt.Sprintf("bucket %s is not accepting writes in its home %s: %s", d.Bucket, d.Home, why))
	}
	if err != nil {
		return tenants.BucketRefusal(fmt.Sprintf("bucket %s: its home %s may or may not have stored the put: read the key before you retry", d.Bucket, d.Home))
	}
	return answer.Data
}

// IsForwarded reports whether a request from another region is one for Store.
func IsForwarded(subject string) bool {
	return strings.HasPrefix(subject, "$KV.") || strings.HasPrefix(subject, closing)
}

// bucketOf returns the bucket of a subject $KV.<bucket>.<key>.
func bucketOf(subject string) geo.Bucket {
	_, rest, _ := strings.Cut(subject, ".")
	name, _, _ := strings.Cut(rest, ".")
	return geo.Bucket(name)
}
