package publish

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/nats-io/nats-server/v2/server"

	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/internal/sys"
)

const (
	// connTimeout is the ping interval and the write timeout. It is long because the server is in the same process, so a dead
	// connection is always closed.
	connTimeout = 10 * time.Minute
	redialDelay = 100 * time.Millisecond

	// internalPrefix begins the subjects of shares and their results. Clients may neither publish nor subscribe below "geomq.".
	// They can make JetStream publish there, so each subject also contains a secret.
	internalPrefix = "geomq.batch."
)

// Broker gives access to the embedded server.
type Broker struct {
	// Wire returns the settings for the Splitter's connection to the logs' account with geomq's own rights.
	Wire func() wire.Config
	// Token returns a secret subject token for a purpose, as in gate.Config.
	Token func(purpose string) string
	// SendQueue returns the queue of the running server. While it fails, a Server receives no publishes.
	SendQueue func() (SendQueue, error)
	// Backlog, if not nil, counts the bytes that the broker's Servers have received, and not yet passed to their Writers.
	Backlog *atomic.Int64
	// Local is shared by the broker's Servers and its Splitter. It may be nil.
	Local *LocalParts
}

// SendQueue sends messages in order and receives them, in the logs' account of one server. It is implemented by embedded.Sender.
//
// A connection would do, but the server compares each of its messages with all subject mappings. With a single log, that is a tenth
// of the cost of a publish, and each further log adds mappings. It would also have to parse each publish again.
type SendQueue interface {
	Send(inbox, subject, reply string, header, body []byte)
	// Subscribe calls handler on the goroutine of each publisher. A call may begin shortly after unsubscribe has returned.
	Subscribe(subject string, handler func(subject, reply, header, body []byte)) (unsubscribe func(), err error)
	// HasSubscriber reports whether a subscription matches subject, other than those of Subscribe.
	HasSubscriber(subject []byte) bool
}

// awaitSent returns once the server has taken all earlier messages from the queue.
func (b Broker) awaitSent(ctx context.Context, queue SendQueue) error {
	inbox := internalPrefix + rand.Text()
	var received atomic.Bool
	unsubscribe, err := queue.Subscribe(inbox, func(_, _, _, _ []byte) { received.Store(true) })
	if err != nil {
		return err
	}
	defer unsubscribe()
	queue.Send(inbox, "", "", nil, nil)
	for !received.Load() {
		if current, _ := b.SendQueue(); current != queue {
			return server.ErrServerNotRunning
		}
		if !sys.Sleep(ctx, time.Millisecond) {
			return context.Cause(ctx)
		}
	}
	return nil
}

// shareSubject returns where a part's leader receives shares. Like the subjects of a queue, it depends on the queue assignment,
// so a broker with an outdated one reaches no queue instead of the wrong one.
func (b Broker) shareSubject(id geo.CommitLog, spread geo.Spread) string {
	return internalPrefix + b.Token(fmt.Sprintf("shares of %s over %s", id, spread))
}

// stayConnected calls serve with a new connection whenever it has returned, until ctx is cancelled.
func (b Broker) stayConnected(ctx context.Context, task sys.Task, serve func(context.Context, *wire.Conn) error) {
	for ctx.Err() == nil {
		cfg := b.Wire()
		cfg.Name = "geomq: " + task.Name
		cfg.AnySubject = true // producers choose their reply subjects
		cfg.PingInterval = connTimeout
		cfg.WriteTimeout = connTimeout
		conn, err := wire.Dial(ctx, cfg)
		if err == nil {
			disconnected := task.Connected(ctx)
			err = serve(ctx, conn)
			disconnected()
			_ = conn.Close() // producers retry if their replies were not written
		}
		task.Report(ctx, err)
		sys.Sleep(ctx, redialDelay)
	}
}
