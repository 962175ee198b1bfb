package publish

import (
	"bytes"
	"crypto/rand"
	"sync"
	"time"

	"geomq/broker/server/wire"
	"geomq/geo"
	"geomq/geo/batch"
)

// LocalParts connects the Splitter of a broker to the Servers in the same process. A share and its reply otherwise pass the embedded
// server and a socket each. It is safe for concurrent use, and a nil LocalParts connects nothing.
type LocalParts struct {
	inbox    []byte    // begins the reply subjects of these shares; it has no subscriber
	splitter *Splitter // set by NewSplitter, before any share exists

	// mu is held for reading while a share is passed on, so a Server receives none after remove has returned.
	mu    sync.RWMutex
	parts map[string]localPart // by the subject for its shares
}

type localPart struct {
	server *Server
	id     geo.CommitLog
}

// NewLocalParts returns a LocalParts for Broker.Local.
func NewLocalParts() *LocalParts {
	return &LocalParts{inbox: []byte(internalPrefix + rand.Text() + "."), parts: map[string]localPart{}}
}

func (l *LocalParts) add(s *Server, src source) {
	if l == nil || !src.shares {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.parts[src.subject] = localPart{s, src.part}
}

func (l *LocalParts) remove(s *Server, src source) {
	if l == nil || !src.shares {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.parts[src.subject].server == s { // otherwise the Server of a later term has the part
		delete(l.parts, src.subject)
	}
}

// publish reports whether a Server has taken a share. It refuses one that has core subscribers: their copies wait in an unbounded
// queue, so the reply must wait behind them to slow the producer down.
func (l *LocalParts) publish(subject string, number uint64, messages []batch.Message) bool {
	if l == nil {
		return false
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	p, found := l.parts[subject]
	if !found {
		return false
	}
	for range p.server.subscribed(p.id, messages) {
		return false
	}
	p.server.ingester.PublishShare(p.id, appendShareReply(bytes.Clone(l.inbox), number), messages, time.Now())
	return true
}

// complete reports whether a reply belongs to a share of publish, and then passes it to the Splitter.
func (l *LocalParts) complete(r Reply) bool {
	if l == nil || !bytes.HasPrefix(r.Subject, l.inbox) {
		return false
	}
	l.splitter.receiveResults(&wire.Msg{Subject: r.Subject, Header: r.Header, Body: r.Body})
	return true
}
