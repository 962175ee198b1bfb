package cluster

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker/server/jsapi"
	"geomq/internal/sys"
)

// The storage engine takes a broker that is not on its list for lost, and may then found a shard without it. The list must therefore
// shrink only by an operator's command. That command must work without a quorum, because it is how a cluster regains one.
//
// So the list has a counter for each name, which is odd while that broker is a member. Brokers announce their lists to each other, and
// keep the highest counter of each name. A broker increments its own counter if it is even, and Remove increments another one.

const (
	// rosterSubject is in the system account, which has no clients.
	rosterSubject = "$GEOMQ.BROKERS"
	// rosterInterval is the time between announcements, and joinInterval that of a broker without a list.
	rosterInterval = time.Second
	joinInterval   = 50 * time.Millisecond
	// rosterFile has the counters as JSON, a newline, and their CRC-32 in hexadecimal.
	rosterFile = "brokers"
)

// counters is a list of brokers. It is immutable, and empty if it is not known.
type counters map[string]uint64

func (c counters) isMember(broker string) bool { return c[broker]%2 == 1 }

func (c counters) members() (names []string) {
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if c.isMember(name) {
			names = append(names, name)
		}
	}
	return names
}

func (c counters) merge(other counters) counters {
	merged := counters{}
	maps.Copy(merged, c)
	for name, counter := range other {
		merged[name] = max(merged[name], counter)
	}
	return merged
}

// with returns a list in which a broker is a member, or is not.
func (c counters) with(broker string, isMember bool) counters {
	if c.isMember(broker) == isMember {
		return c
	}
	return c.merge(counters{broker: c[broker] + 1})
}

func (c counters) encode() []byte {
	text, _ := json.Marshal(c) // it is plain data
	return fmt.Appendf(text, "\n%08x\n", crc32.ChecksumIEEE(text))
}

func (c *counters) decode(file []byte) error {
	text, _, _ := bytes.Cut(file, []byte("\n"))
	var decoded counters
	if err := json.Unmarshal(text, &decoded); err != nil {
		return err
	}
	if !bytes.Equal(decoded.encode(), file) {
		return errors.New("its checksum does not match")
	}
	*c = decoded
	return nil
}

// announcement has a broker's stored list.
type announcement struct {
	Broker string
	List   counters
}

// Roster is a broker's durable list of the brokers of its cluster. It is safe for concurrent use.
//
// A broker without a list takes that of another one. If none has a list, they wait until the configured number of brokers is running.
// A broker adds itself whenever it runs, also after it was removed.
type Roster struct {
	name string
	size int
	path string

	list    atomic.Pointer[counters] // replaced under mu, once it is on the disk
	changed sys.Notifier
	// announce is signalled if another broker's list differs.
	announce sys.Signal

	mu    sync.Mutex          // held while the file is written; guards peers
	peers map[string]counters // the last announcement of each other broker
}

// OpenRoster reads the list of the named broker from its data directory. size is the configured number of brokers.
func OpenRoster(name, data string, size int, log *slog.Logger) (*Roster, error) {
	r := &Roster{name: name, size: size, path: filepath.Join(data, rosterFile), announce: sys.NewSignal(), peers: map[string]counters{}}
	var list counters
	err := sys.LoadFile(r.path, list.decode)
	if errors.Is(err, sys.ErrCorrupt) {
		log.Warn("the list of brokers is taken from the other brokers", "error", err)
	}
	if err != nil && !sys.IsMissingOrCorrupt(err) {
		return nil, fmt.Errorf("read the list of brokers: %w", err)
	}
	r.list.Store(&list)
	return r, r.update(list)
}

// Brokers returns the sorted names of the brokers, or nil while they are not known.
func (r *Roster) Brokers() []string { return r.list.Load().members() }

// Removed reports whether a broker is known to have been removed. One that has only just joined may be neither listed nor removed.
func (r *Roster) Removed(broker string) bool {
	list := *r.list.Load()
	return list[broker] > 0 && !list.isMember(broker)
}

// Changed returns a channel that is closed at the next change of the list.
func (r *Roster) Changed() <-chan struct{} { return r.changed.Receive() }

// Check returns a temporary error while the brokers are not known.
func (r *Roster) Check() error {
	if len(*r.list.Load()) > 0 {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	running := append(slices.Sorted(maps.Keys(r.peers)), r.name)
	return fmt.Errorf("%w: a new cluster needs all %d brokers, and only %q are running", jsapi.ErrNotYet, r.size, running)
}

// Remove declares the disk of another broker lost for good, and waits until a majority of the remaining brokers has stored that. It
// is idempotent. Evacuate and stop the broker first, or its only copies are lost.
func (r *Roster) Remove(ctx context.Context, broker string) error {
	if broker == r.name {
		return fmt.Errorf("broker %s cannot remove itself; stop it, and use another one", broker)
	}
	r.mu.Lock()
	err := r.update(r.list.Load().with(broker, false))
	r.mu.Unlock()
	if err != nil {
		return err
	}
	if !sys.Poll(ctx, joinInterval, func() bool { return !r.Removed(broker) || r.majorityAgrees(broker) }) {
		return fmt.Errorf("most brokers have yet to confirm the removal of %s: %w", broker, context.Cause(ctx))
	}
	if r.list.Load().isMember(broker) {
		return fmt.Errorf("broker %s has joined again; stop it first", broker)
	}
	return nil
}

// majorityAgrees reports whether most brokers have announced this one's counter for a broker.
func (r *Roster) majorityAgrees(broker string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	list := *r.list.Load()
	agreeing := 1
	for name, theirs := range r.peers {
		if list.isMember(name) && theirs[broker] == list[broker] {
			agreeing++
		}
	}
	return agreeing > len(list.members())/2
}

// Run exchanges lists over a connection in the system account, until ctx is cancelled.
func (r *Roster) Run(ctx context.Context, conn *nats.Conn) {
	task := sys.Task{Name: "maintain the list of brokers"}
	received := make(chan *nats.Msg, 256) // the next announcement replaces one that is dropped
	var sub *nats.Subscription
	subscribed := task.Retry(ctx, joinInterval, func() (err error) {
		sub, err = conn.ChanSubscribe(rosterSubject, received)
		return err
	})
	if !subscribed {
		return
	}
	defer sub.Unsubscribe() // fails only with the connection

	next := time.NewTimer(0)
	defer next.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case m := <-received:
			var a announcement
			if json.Unmarshal(m.Data, &a) == nil && a.Broker != r.name {
				task.Report(ctx, r.receive(a))
			}
			continue
		case <-r.announce:
		case <-next.C:
		}
		list := *r.list.Load()
		body, _ := json.Marshal(announcement{r.name, list}) // it is plain data
		_ = conn.Publish(rosterSubject, body)               // the next announcement replaces a lost one
		if len(list) == 0 {
			next.Reset(joinInterval)
		} else {
			next.Reset(rosterInterval)
		}
	}
}

func (r *Roster) receive(a announcement) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	previous, known := r.peers[a.Broker]
	r.peers[a.Broker] = a.List
	list := r.list.Load().merge(a.List)
	if len(list) == 0 && len(r.peers)+1 >= r.size {
		for name := range r.peers {
			list[name] = 1
		}
	}
	// Answering a repetition could go on without end, if the other broker cannot store the list.
	if isNews := !known || !maps.Equal(previous, a.List); isNews && !maps.Equal(list, a.List) {
		r.announce.Notify()
	}
	return r.update(list)
}

// update adds this broker to a list unless that is empty, and stores it. The caller holds r.mu.
func (r *Roster) update(list counters) error {
	if len(list) == 0 {
		return nil
	}
	list = list.with(r.name, true)
	if maps.Equal(list, *r.list.Load()) {
		return nil
	}
	if err := sys.ReplaceFileDurably(r.path, list.encode()); err != nil {
		return fmt.Errorf("store the list of brokers: %w", err)
	}
	r.list.Store(&list)
	r.changed.Notify()
	r.announce.Notify()
	return nil
}
