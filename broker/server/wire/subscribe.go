package wire

import (
	"strconv"
	"sync"
	"sync/atomic"
)

// Sub is a subscription.
type Sub struct {
	conn    *Conn
	sid     uint64
	handler func(*Msg)
}

// Subscribe calls handler for each message on subject, which may have wildcards, in order and on the read goroutine
// (see the package comment). A permission violation is reported to Config.OnError. The subscription applies to later
// messages from this Conn. Call Ping to be sure that it applies to those from other connections.
func (c *Conn) Subscribe(subject string, handler func(*Msg)) (*Sub, error) {
	if err := checkSubject(subject); err != nil {
		return nil, err
	}
	sub := &Sub{conn: c, handler: handler}
	c.subs.add(sub)
	if err := c.out.control("SUB " + subject + " " + strconv.FormatUint(sub.sid, 10) + "\r\n"); err != nil {
		c.subs.remove(sub.sid)
		return nil, err
	}
	return sub, nil
}

// Unsubscribe stops deliveries, although a running handler may finish afterwards. It is idempotent and may be called
// from the handler.
func (s *Sub) Unsubscribe() error {
	if !s.conn.subs.remove(s.sid) {
		return nil
	}
	return s.conn.out.control("UNSUB " + strconv.FormatUint(s.sid, 10) + "\r\n")
}

// subscriptions holds the subscriptions of a connection. A relay has one for each group and part.
type subscriptions struct {
	last  atomic.Uint64 // the last sid given out
	bySid sync.Map      // has a *Sub for each sid
}

func (s *subscriptions) find(sid uint64) *Sub {
	found, _ := s.bySid.Load(sid)
	sub, _ := found.(*Sub)
	return sub
}

func (s *subscriptions) add(sub *Sub) {
	sub.sid = s.last.Add(1)
	s.bySid.Store(sub.sid, sub)
}

func (s *subscriptions) remove(sid uint64) bool {
	_, found := s.bySid.LoadAndDelete(sid)
	return found
}
