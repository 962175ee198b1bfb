package later

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/nats-io/nats.go"

	"geomq/broker"
	"geomq/geo"
	"geomq/geo/entry"
	"geomq/geo/later"
	"geomq/geo/refusals"
	"geomq/geo/sleep"
)

const (
	// wordPatience is how long a word of clients waits until its message is read here, and then to hear what has become
	// of that. Both fit into the 5 s for which clients wait.
	wordPatience = 2 * time.Second
	// mostWords is how many wait at once.
	mostWords = 10_000
	// moreHeader is what messages get more, in bytes, when they come into their log.
	moreHeader = 512
)

// serve hears clients until ctx ends.
func (w *work) serve(ctx context.Context) {
	log, _ := w.keeper.Named(w.name)
	w.acks = nats.NewInbox() + "."
	listen := func(subject string, hear nats.MsgHandler) (stop func()) {
		for {
			sub, err := w.keeper.Broker.Conn().QueueSubscribe(subject, "geomq", hear)
			if err == nil {
				return func() { _ = sub.Unsubscribe() } // fails only on a connection that is gone
			}
			w.Logger.Warn("clients can't have messages wait, trying again", "error", err)
			if !sleep.For(ctx, pause) {
				return func() {}
			}
		}
	}
	defer listen(w.acks+">", w.pass)()
	for _, topic := range log.Topics {
		topic = later.Before + topic
		w.keeper.Broker.Keep([]geo.Topic{topic})
		defer listen(string(topic), func(m *nats.Msg) { w.hear(ctx, m, log.Later) })()
	}
	<-ctx.Done()
	w.mu.Lock()
	defer w.mu.Unlock()
	w.deaf = true // callbacks may outlive their subscriptions
}

// pass hands what the log answers on to the client: the server lets nobody name the reply subject of a client in another
// account, as teams are.
func (w *work) pass(ack *nats.Msg) {
	m := &nats.Msg{Reply: ack.Subject[len(w.acks):], Sub: ack.Sub}
	if len(ack.Data) == 0 { // nobody listens
		respond(m, refusal(later.CodeClosed, 503, "%s takes nothing now: try again", w.ID))
		return
	}
	_ = m.Respond(ack.Data) // the client may be gone
}

// hear takes a message that is to wait, or a word about one.
func (w *work) hear(ctx context.Context, m *nats.Msg, most time.Duration) {
	if m.Header.Get(later.SayCommit) != "" && m.Header.Get(later.SayDrop) != "" {
		respond(m, refusal(later.CodeTerms, 400, "give it one of the headers %s and %s, not both", later.SayCommit, later.SayDrop))
		return
	}
	for header, word := range map[string]later.Word{later.SayCommit: later.Commit, later.SayDrop: later.Drop} {
		name := m.Header.Get(header)
		if name == "" {
			continue
		}
		select {
		case w.words <- struct{}{}:
			w.mu.Lock()
			defer w.mu.Unlock()
			if !w.deaf {
				w.beside.Go(func() {
					respond(m, w.said(ctx, word, name, m.Subject[len(later.Before):]))
					<-w.words
				})
			}
		default:
			respond(m, refusal(later.CodeTooMany, 503, "%d clients wait to hear what became of their messages: try again", mostWords))
		}
		return
	}
	if why := w.refuses(m, most); why != nil {
		respond(m, later.Answer{Error: why})
		return
	}
	held := &nats.Msg{Subject: later.Waits(w.name, m.Subject[len(later.Before):]), Header: m.Header, Data: m.Data}
	if m.Reply != "" {
		held.Reply = w.acks + m.Reply
	}
	_ = w.keeper.Broker.Conn().PublishMsg(held) // a client that hears nothing sends it again
}

func respond(m *nats.Msg, answer later.Answer) {
	if m.Reply == "" {
		return
	}
	text, _ := json.Marshal(answer) // strings and numbers: can't fail
	_ = m.Respond(text)             // the client may be gone
}

func refusal(code uint16, status int, text string, args ...any) later.Answer {
	return later.Answer{Error: &later.Refusal{Code: status, ErrCode: code, Description: fmt.Sprintf(text, args...)}}
}

// refuses says why a message can't wait, or nothing.
func (w *work) refuses(m *nats.Msg, most time.Duration) *later.Refusal {
	terms, err := later.ParseTerms(m.Header.Get)
	if err == nil {
		err = terms.Check(time.Now(), most)
	}
	if err != nil {
		return refusal(later.CodeTerms, 400, "%v", err).Error
	}
	if room := int(w.keeper.Broker.MaxPayload()) - broker.Reserve - moreHeader - len(m.Subject); m.Size()-len(m.Subject)-len(m.Reply) > room {
		return refusal(refusals.TooLarge, 400, "message size exceeds maximum allowed: one that waits may have %d bytes, headers included", room).Error
	}
	if n := w.count(); n >= Most {
		return refusal(later.CodeTooMany, 503, "%d messages wait for their time already, and no more may: publish again when some have come", n).Error
	}
	now := w.Now()
	why := w.Gate.Why()
	if why == "" {
		why = now.Fenced
	}
	if why == "" && !now.Open {
		why = "it is being opened"
	}
	if why != "" {
		return refusal(later.CodeClosed, 503, "%s takes nothing now: %s", w.ID, why).Error
	}
	return nil
}

// count is how many messages wait in all regions.
func (w *work) count() (n int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, r := range w.Config.Regions {
		n += w.machine.Count(r)
	}
	return n
}

// said has a client's word count for a message that is to come under a subject, and answers what has become of it.
func (w *work) said(ctx context.Context, word later.Word, name, subject string) later.Answer {
	place, err := later.ParsePlace(name, w.ID.Log)
	if err != nil {
		return refusal(later.CodeTerms, 400, "%v", err)
	}
	answer := w.say(ctx, word, place, subject)
	answer.Message = w.called(place)
	return answer
}

// say is said's. Without a subject it counts whatever the message's is.
func (w *work) say(ctx context.Context, word later.Word, p later.Place, subject string) later.Answer {
	reading, stop := context.WithTimeout(ctx, wordPatience)
	read := w.reach(reading, p.Origin, p.Offset, wordPatience) // it may be on its way here
	stop()
	ctx, cancel := context.WithTimeout(ctx, wordPatience)
	defer cancel()
	m, err := w.published(ctx, p)
	if err != nil && !read && p.Origin != w.Region && slices.Contains(w.Config.Regions, p.Origin) { // it may wait there, and come
		return refusal(later.CodeUnheard, 504, "%s has no such message of %s yet: say it there, or again when that region is back", w.Region, p.Origin)
	}
	if err != nil || subject != "" && string(m.Subject) != subject {
		return refusal(later.CodeUnknown, 404, "%s knows of no message to %s that waits there", w.Region, cmp.Or(subject, "any subject"))
	}
	if !read { // a node that has just started reads for a while
		return refusal(later.CodeUnheard, 504, "%s has yet to read what waits: say it again", w.Region)
	}
	if word == later.Commit && len(entry.Value(m.Header, later.DeliverOn)) == 0 {
		return refusal(later.CodeTerms, 400, "the message waits for its time, and not for a commit")
	}
	outcome, told := w.await(p)
	if told == nil && outcome == "" {
		return refusal(later.CodeUnknown, 404, "the message does not wait any more: it was sent or dropped a while ago")
	}
	if told == nil {
		return later.Answer{Outcome: outcome}
	}
	defer w.forget(p, told)
	if _, err := w.write(ctx, later.About(word, p)); err != nil {
		return refusal(later.CodeClosed, 503, "%s takes nothing now: %v", w.ID, err)
	}
	select {
	case outcome := <-told:
		return later.Answer{Outcome: outcome}
	case <-ctx.Done():
		return refusal(later.CodeUnheard, 504, "it is written down that you said %s, which counts unless something else was said before; the region that publishes the message has not answered yet: say it again to hear what came of it", word)
	}
}

// await is what has become of a message, or a channel that tells; neither where it was too long ago.
func (w *work) await(p later.Place) (outcome later.Word, told chan later.Word) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if _, waits := w.machine.Find(p); waits {
		told = make(chan later.Word, 1)
		w.awaited[p] = append(w.awaited[p], told)
	}
	return w.ended[p], told
}

func (w *work) forget(p later.Place, told chan later.Word) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.awaited[p] = slices.DeleteFunc(w.awaited[p], func(c chan later.Word) bool { return c == told })
	if len(w.awaited[p]) == 0 {
		delete(w.awaited, p)
	}
}

// ask has producers say what is to become of a message, who are connected in this region.
func (w *work) ask(ctx context.Context, p later.Place) {
	select {
	case w.words <- struct{}{}:
	default:
		return // it is asked again
	}
	w.beside.Go(func() {
		defer func() { <-w.words }()
		m, err := w.published(ctx, p)
		if err != nil {
			return
		}
		w.mu.Lock()
		waiting, _ := w.machine.Find(p)
		w.mu.Unlock()
		question, _ := json.Marshal(later.Question{ // strings and numbers: can't fail
			Message: w.called(p), Subject: string(m.Subject), ID: string(entry.Value(m.Header, entry.MessageID)), Times: max(0, waiting.Asked-1), // this question counts already
		})
		short, cancel := context.WithTimeout(ctx, later.AskPause/2)
		defer cancel()
		answer, err := w.keeper.Broker.AskProducer(short, string(entry.Value(m.Header, later.Producer)), string(m.Subject), question)
		if word := later.Word(answer); err == nil && (word == later.Commit || word == later.Drop) {
			w.say(ctx, word, p, "")
		}
	})
}
