package publish

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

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
	// Wire returns the settings for connecting to the logs' account with geomq's own rights.
	Wire func() wire.Config
	// Connected, if not nil, prepares each such connection before it subscribes.
	Connected func(*wire.Conn) error
	// Token returns a secret subject token for a purpose, as in gate.Config.
	Token func(purpose string) string
	// SendQueue returns the queue for a Server's replies. While it fails, the Server receives no publishes.
	SendQueue func() (SendQueue, error)
	// Local is shared by the broker's Servers and its Splitter. It may be nil.
	Local *LocalParts
}

// SendQueue sends messages in order, in the logs' account. It is implemented by embedded.Sender.
//
// A connection would do, but the server compares each of its messages with all subject mappings. With a single log, that is a tenth
// of the cost of a publish, and each further log adds mappings.
type SendQueue interface {
	Send(inbox, subject, reply string, header, body []byte)
	// HasSubscriber reports whether a subscription matches subject, other than those of one connection.
	HasSubscriber(subject []byte, except uint64) bool
}

// awaitSent returns once conn's handlers have received all earlier messages, and the server has taken all replies from the queue.
func awaitSent(ctx context.Context, conn *wire.Conn, queue SendQueue) error {
	inbox := internalPrefix + rand.Text()
	received := sys.NewSignal()
	if _, err := conn.Subscribe(inbox, func(*wire.Msg) { received.Notify() }); err != nil {
		return err
	}
	if err := conn.Ping(ctx); err != nil {
		return err
	}
	queue.Send(inbox, "", "", nil, nil)
	select {
	case <-received:
		return nil
	case <-conn.Done():
		return conn.Err()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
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
			if b.Connected != nil {
				err = b.Connected(conn)
			}
			if err == nil {
				err = serve(ctx, conn)
			}
			disconnected()
			_ = conn.Close() // producers retry if their replies were not written
		}
		task.Report(ctx, err)
		sys.Sleep(ctx, redialDelay)
	}
}
