package gateway

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"geomq/internal/sys"
)

// A client may be writing at any moment, so closing its connection can lose a publish or an acknowledgement. A client
// that leaves a working backend therefore keeps its connection, and the gateway replaces the backend behind it:
//
//  1. It logs in at the new backend with the client's CONNECT line.
//  2. It lets the client commit its batches. If it leaves its cluster, it also stops requests to it, and lets it answer.
//  3. It holds back the client's data, ends its pull requests, and waits for the replies to its requests.
//  4. It closes its side of the old connection, and forwards what the old backend still sends.
//  5. It repeats the subscriptions at the new backend, and releases the client's data.
//
// If the connection has state that would not continue there, the gateway stops its deliveries, waits for its
// acknowledgements and for the replies to its requests, and closes it.

const (
	// maxHold limits each wait during which a client's data is held back. Clients time out after 5 s.
	maxHold = 2 * time.Second
	// If the gateway cannot read a connection, it assumes that every request is answered once both sides have been quiet for
	// quietRTTs round trips, and at least minQuiet. A busy client is never quiet for that long, so the period is halved
	// after each of quietRounds.
	minQuiet    = 80 * time.Millisecond
	quietRTTs   = 4
	quietRounds = 4
	// settleInterval is how often the gateway checks whether a client has sent its answers.
	settleInterval = 10 * time.Millisecond
)

var errUnreadable = errors.New("its TLS is passed through, or it has not logged in yet")

// leave moves the client to another backend. If that is not possible, it closes the connection gracefully.
func (s *session) leave(cause Cause, rtt time.Duration) {
	// A move that has begun cannot be undone. If it would end in a reconnect that gains nothing, it must not begin.
	if t := s.tracker.Load(); t != nil && cause.optional() && t.isBoundToRegion() && s.gateway.keep(s) {
		return
	}
	err := s.move(cause, rtt)
	if err == nil || (cause.optional() && s.gateway.keep(s)) {
		return
	}
	if !errors.Is(err, errUnreadable) { // which applies to every client
		s.gateway.cfg.Log.Info("could not move a client, which will reconnect", "client", s.client.RemoteAddr(), "why", err)
	}
	s.closeGracefully(cause, rtt)
}

// closeGracefully lets the client acknowledge its messages and receive its outstanding replies, and ends the session.
// Otherwise those messages would be redelivered, and the client would resend its own to another region.
func (s *session) closeGracefully(cause Cause, rtt time.Duration) {
	defer s.end(cause)
	t := s.tracker.Load()
	if t == nil {
		s.closeWhenQuiet(cause, quietPeriod(rtt))
		return
	}
	if s.holdClient() == nil {
		s.closeHeld(t, cause, rtt)
	}
}

// closeHeld is like closeGracefully, for a client whose data is held back.
func (s *session) closeHeld(t *tracker, cause Cause, rtt time.Duration) {
	defer s.end(cause)
	if s.settle(t, t.settle(true), rtt) != nil {
		return
	}
	if s.awaitReplies(t) {
		_ = s.retire(s.upstream) // the client reconnects in any case
	} else if !s.isClosed() {
		s.gateway.cfg.Log.Info("a client leaves its backend with unanswered requests", "client", s.client.RemoteAddr(), "waited", maxHold)
	}
}

func quietPeriod(rtt time.Duration) time.Duration { return max(minQuiet, quietRTTs*rtt) }

// move continues the session at another backend. After an error, the session has either ended or is unchanged.
func (s *session) move(cause Cause, rtt time.Duration) error {
	t := s.tracker.Load()
	if t == nil {
		return errUnreadable
	}
	if why := t.obstacle(false); why != "" {
		return errors.New(why)
	}
	next, err := s.connectNext(t)
	if err != nil {
		return err
	}
	obstacle, err := s.prepare(next, t, rtt)
	if obstacle == "" && err == nil {
		err = s.switchTo(next, t)
	}
	if obstacle == "" && err == nil {
		s.gateway.moved(s, next.backend, cause)
		return nil
	}
	next.tcp.Close()
	s.gateway.step(Closed{Backend: next.backend.Name})
	if err != nil {
		s.end(cause)
		return err
	}
	s.closeHeld(t, cause, rtt)
	return errors.New(obstacle)
}

// connectNext logs in at the best other backend that accepts the client. The machine counts it as an open connection.
func (s *session) connectNext(t *tracker) (*backendConn, error) {
	g := s.gateway
	tried := []string{s.current().backend.Name}
	err := errNoBackend
	for !s.isClosed() {
		b, ok := g.reserveNext(s, tried)
		if !ok {
			break
		}
		var next *backendConn
		next, err = s.logIn(b, t)
		if err == nil {
			return next, nil
		}
		g.step(Closed{Backend: b.Name})
		tried = append(tried, b.Name)
	}
	return nil, err
}

// logIn connects to a backend on the client's behalf, and waits until it has accepted the client's CONNECT line.
func (s *session) logIn(b Backend, t *tracker) (f *backendConn, err error) {
	g := s.gateway
	f, err = g.dialer.dial(s.ctx, b)
	if err != nil {
		return nil, err
	}
	line, err := s.identify(quietConnect(t.connect), f)
	probe := probeConn{conn: f.stream, lines: f.lines}
	if err == nil {
		err = probe.write(slices.Concat(line, []byte("PING\r\n")), g.cfg.HandshakeTimeout)
	}
	if err == nil {
		err = probe.await(time.Now().Add(g.cfg.HandshakeTimeout))
	}
	if err == nil {
		err = f.stream.SetDeadline(time.Time{})
	}
	if err != nil {
		f.tcp.Close()
		return nil, fmt.Errorf("log in at %s: %w", b.Name, err)
	}
	f.lines = probe.lines
	f.counters = g.countersOf(b.Name)
	g.keepAlive(f.tcp)
	return f, nil
}

// prepare holds back the client's data, and ends the state that cannot continue at next. It returns an obstacle if some
// remains. After an error the session must be ended.
func (s *session) prepare(next *backendConn, t *tracker, rtt time.Duration) (obstacle string, err error) {
	if err := s.holdClient(); err != nil {
		return "", err
	}
	old := s.upstream
	sameCluster := old.info.Cluster != "" && old.info.Cluster == next.info.Cluster && old.backend.Region == next.backend.Region
	var stop []byte
	if !sameCluster { // otherwise the client's replies are routed to their requesters
		stop = t.settle(false)
	}
	if err := s.settle(t, stop, rtt); err != nil {
		return "", err
	}
	if err := writeWithin(old.stream, t.cancellations(), maxHold); err != nil {
		return "", err
	}
	if !s.awaitReplies(t) {
		t.abandonRequests()
		return "the backend has not answered its requests", nil
	}
	if !sameCluster && t.usesLocalStream() {
		return "it uses a stream that is not replicated", nil
	}
	return t.obstacle(true), nil
}

// settle sends operations that stop messages to the client, and lets the client continue until it has answered the earlier
// ones. The client's data must be held back, and is held back again unless there is an error.
func (s *session) settle(t *tracker, stop []byte, rtt time.Duration) error {
	if len(stop) == 0 && t.settled() {
		return nil
	}
	if err := writeWithin(s.upstream.stream, stop, maxHold); err != nil {
		return err
	}
	s.releaseClient()
	if len(stop) > 0 {
		sys.Sleep(s.ctx, min(quietPeriod(rtt), maxHold)) // messages may be in flight, and a server does not confirm an UNSUB
	}
	ctx, cancel := context.WithTimeout(s.ctx, answerTimeout)
	defer cancel()
	sys.Poll(ctx, settleInterval, t.settled)
	return s.holdClient()
}

// switchTo replaces the backend connection of a prepared session. After an error the session must be ended.
func (s *session) switchTo(next *backendConn, t *tracker) error {
	if err := s.retire(s.upstream); err != nil {
		return err
	}
	if why := t.obstacle(true); why != "" { // the backend's last messages have revealed a consumer
		return errors.New(why)
	}
	subscriptions, complete := t.restart()
	if !complete {
		return errors.New("the backend has not completed its message")
	}
	var info []byte
	if t.options.Protocol > 0 { // the client accepts a new INFO, which names its server and region
		var err error
		if info, err = s.clientGreeting(next); err != nil {
			return err
		}
	}
	rest := bytes.Clone(next.lines.rest())
	next.greeting, next.lines = nil, lines{}
	if err := s.writeClient(append(info, rest...)); err != nil {
		return err
	}
	t.observeBackend(rest)
	if !s.attach(next) {
		return errEnded
	}
	s.next <- next
	if err := writeWithin(next.stream, subscriptions, s.gateway.cfg.HandshakeTimeout); err != nil {
		return err
	}
	s.releaseClient()
	return nil
}

// holdClient takes the session's turn, which stops the client's data between two operations. It fails if the client does
// not reach the end of one in time.
func (s *session) holdClient() error {
	s.leaving.Store(true)
	select {
	case s.turn <- struct{}{}:
		return nil
	case <-time.After(maxHold):
		return errors.New("it has not completed its message")
	case <-s.ctx.Done():
		return errEnded
	}
}

// releaseClient undoes holdClient.
func (s *session) releaseClient() {
	s.leaving.Store(false)
	<-s.turn
}

// awaitReplies waits for at most maxHold until the client's requests are answered, and reports whether they are.
func (s *session) awaitReplies(t *tracker) bool {
	timeout := time.After(maxHold)
	for !t.idle() {
		select {
		case <-t.answered:
		case <-timeout:
			return false
		case <-s.ctx.Done():
			return false
		}
	}
	return true
}

// retire closes a backend connection after the client has received everything from it. A server that reads the end of
// its input has processed all acknowledgements, and flushes its output before it closes its side.
func (s *session) retire(old *backendConn) error {
	defer old.tcp.Close()
	old.retired.Store(true)
	if err := old.stream.(halfCloser).CloseWrite(); err != nil {
		return err
	}
	select {
	case <-old.relayed:
		return nil
	case <-time.After(maxHold):
		return errors.New("it is not reading, or the backend has not closed its connection")
	case <-s.ctx.Done():
		return errEnded
	}
}

// closeWhenQuiet closes the client's side of a connection that the gateway cannot read, at a moment without traffic. Until the
// client has noticed, its acknowledgements still reach the backend.
func (s *session) closeWhenQuiet(cause Cause, period time.Duration) {
	for round := 0; round < quietRounds && !s.awaitQuiet(period); round++ {
		period /= 2
	}
	s.setCause(cause)
	if s.client.CloseWrite() == nil {
		sys.Sleep(s.ctx, maxHold/quietRounds) // the session ends as soon as the client has closed its side
	}
}

// awaitQuiet waits until neither side has sent anything for one period, and reports whether that has happened within one round.
func (s *session) awaitQuiet(period time.Duration) bool {
	ctx, cancel := context.WithTimeout(s.ctx, maxHold/quietRounds)
	defer cancel()
	for {
		last := s.lastTraffic.Load()
		if last == nil || time.Since(*last) >= period {
			return true
		}
		if !sys.Sleep(ctx, period-time.Since(*last)) {
			return false
		}
	}
}
