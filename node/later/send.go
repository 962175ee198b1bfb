package later

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/later"
	"geomq/geo/refusals"
	"geomq/geo/sleep"
)

const (
	// sendPatience is how long messages may take to be read, and then to be acknowledged.
	sendPatience = 5 * time.Second
	// againPause is before one is sent again that wasn't.
	againPause = time.Second
	// readers is how many messages are read at once.
	readers = 8
	// markEvery is how old the last record may be when something is published.
	markEvery = time.Second
)

// do carries tasks out, and writes down what came of them. What has been published is written down in any case,
// unless the node dies.
func (w *work) do(ctx context.Context, tasks []later.Task) {
	if time.Since(w.wrote) > markEvery {
		if _, err := w.write(ctx, later.About(later.Sent)); err != nil {
			w.back(tasks, err)
			return
		}
	}
	done := map[later.Word][]later.Place{}
	var sending []later.Place
	for _, t := range tasks {
		if t.Word == later.Sent {
			sending = append(sending, t.Place)
		} else {
			done[t.Word] = append(done[t.Word], t.Place)
		}
	}
	lapsed := done[later.Lapsed]
	done[later.Lapsed] = nil
	if len(sending) > 0 {
		for i, err := range w.send(ctx, sending) {
			switch {
			case err == nil:
				done[later.Sent] = append(done[later.Sent], sending[i])
			case final(err): // it will never come into the log
				w.Logger.Warn("a message that waited can't be published", "message", w.called(sending[i]), "error", err)
				lapsed = append(lapsed, sending[i])
			default:
				w.back([]later.Task{{Place: sending[i]}}, err)
			}
		}
	}
	for _, p := range lapsed {
		if err := w.bury(ctx, p); err != nil {
			w.back([]later.Task{{Place: p}}, err)
			continue
		}
		done[later.Lapsed] = append(done[later.Lapsed], p)
	}
	for _, word := range []later.Word{later.Sent, later.Dropped, later.Lapsed, later.Ask} {
		if len(done[word]) > 0 {
			w.insist(ctx, later.About(word, done[word]...))
		}
	}
}

// back has tasks come again that could not be done.
func (w *work) back(tasks []later.Task, err error) {
	w.tell(err)
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, t := range tasks {
		w.machine.Again(t.Place, time.Now().Add(againPause))
	}
}

// tell keeps why something that is due can't be done.
func (w *work) tell(err error) {
	w.mu.Lock()
	news := w.trouble.meet(err, time.Now())
	w.mu.Unlock()
	if news {
		w.Logger.Warn("messages that waited are late, trying again", "error", err)
	}
}

// final tells whether a refusal would be the same again.
func final(err error) bool {
	var answer *jetstream.APIError
	return errors.As(err, &answer) && refusals.Of(answer.Code, uint16(answer.ErrorCode), answer.Description) == refusals.Final ||
		errors.Is(err, nats.ErrMaxPayload) || errors.Is(err, errGone)
}

// send publishes messages into the log, and returns what became of each.
func (w *work) send(ctx context.Context, places []later.Place) []error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sendPatience)
	defer cancel()
	messages, failed := make([]*nats.Msg, len(places)), make([]error, len(places))
	var reading sync.WaitGroup
	for first := range min(readers, len(places)) {
		reading.Go(func() {
			for i := first; i < len(places); i += readers {
				messages[i], failed[i] = w.message(ctx, places[i])
			}
		})
	}
	reading.Wait()
	js, err := jetstream.New(w.keeper.Broker.Conn(), jetstream.WithPublishAsyncTimeout(sendPatience))
	if err != nil {
		return slices.Repeat([]error{err}, len(places))
	}
	defer js.CleanupPublisher()
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), sendPatience) // reading may have used it up
	defer cancel()
	acks := make([]jetstream.PubAckFuture, len(places))
	for i, m := range messages {
		if failed[i] == nil {
			acks[i], failed[i] = js.PublishMsgAsync(m)
		}
	}
	for i, ack := range acks {
		if ack == nil {
			continue
		}
		select {
		case <-ack.Ok():
		case failed[i] = <-ack.Err():
		case <-ctx.Done():
			failed[i] = context.Cause(ctx)
		}
	}
	return failed
}

// message is one that waited, as it comes into the log: under its producer's id, or under one that is the same wherever
// it is sent.
func (w *work) message(ctx context.Context, p later.Place) (*nats.Msg, error) {
	e, err := w.published(ctx, p)
	if err != nil {
		return nil, err
	}
	m := nats.NewMsg(string(e.Subject))
	m.Data = e.Body
	if len(e.Header) > 0 {
		if m.Header, err = nats.DecodeHeadersMsg(e.Header); err != nil {
			return nil, err
		}
	}
	for name := range m.Header {
		if strings.HasPrefix(strings.ToLower(name), "nats-") && name != entry.MessageID { // said to the log where it waited
			delete(m.Header, name)
		}
	}
	if m.Header.Get(entry.MessageID) == "" {
		m.Header.Set(entry.MessageID, w.called(p))
	}
	m.Header.Set(later.Origin, p.String())
	return m, nil
}

// write brings a record into the region's own log, and returns where it stands.
func (w *work) write(ctx context.Context, r later.Record) (geo.Offset, error) {
	js, err := jetstream.New(w.keeper.Broker.Conn())
	if err != nil {
		return 0, err
	}
	ctx, cancel := context.WithTimeout(ctx, sendPatience)
	defer cancel()
	ack, err := js.Publish(ctx, later.Records(w.name), r.Encode())
	if err != nil {
		return 0, err
	}
	if r.Word.Ends() {
		w.wrote = time.Now()
	}
	return geo.Offset(ack.Sequence), nil
}

// insist writes a record of what has happened, however long that takes. A node that stops tries once more.
func (w *work) insist(ctx context.Context, r later.Record) {
	for {
		_, err := w.write(context.WithoutCancel(ctx), r)
		if err == nil {
			return
		}
		w.tell(err)
		if !sleep.For(ctx, pause) {
			return
		}
	}
}

// bury makes a dead letter of a message.
func (w *work) bury(ctx context.Context, p later.Place) error {
	e, err := w.published(ctx, p)
	if errors.Is(err, errGone) {
		return nil
	}
	if err != nil {
		return err
	}
	return w.keeper.Bury(ctx, w.name, string(entry.Value(e.Header, later.Producer)), w.called(p), &e)
}
