package replication

import (
	"sync"
	"time"

	"geomq/geo"
	"geomq/internal/node/service"
	"geomq/internal/node/service/logs"
)

// Queue is a log in its role as one of its region's queues.
type Queue interface {
	// Spread returns the log's current queue layout. Former reports whether this queue is no longer part of it.
	Spread() geo.Spread
	Former() bool
}

// LagLimiter tracks the replication backlog of one log.
type LagLimiter struct {
	*logs.Log
	queue      Queue
	controlLog service.ControlLog

	mu   sync.Mutex // guards the fields below
	text string     // the current problem, or ""
	// admitted is the time until which an operator has suspended the limit.
	admitted time.Time
	// delay is how long gateways delay the log's messages.
	delay time.Duration
}

// NewLagLimiter returns a Log that is ready to Watch.
func NewLagLimiter(log *logs.Log, queue Queue, controlLog service.ControlLog) *LagLimiter {
	return &LagLimiter{Log: log, queue: queue, controlLog: controlLog}
}

func (l *LagLimiter) setDelay(delay time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.delay = delay
}

// Delay returns how long gateways delay the log's messages; zero while an operator has suspended the limit.
func (l *LagLimiter) Delay() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().Before(l.admitted) {
		return 0
	}
	return l.delay
}

// refusal returns the Problem unless an operator has suspended the limit.
func (l *LagLimiter) refusal() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Now().Before(l.admitted) {
		return ""
	}
	return l.text
}

// admit suspends the limit until the given time.
func (l *LagLimiter) admit(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.admitted = until
}

// Problem describes an excessive backlog, or returns "".
func (l *LagLimiter) Problem() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text
}

// set stores the problem and reports whether it has just started or ended.
func (l *LagLimiter) set(text string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	before := l.text
	l.text = text
	return (before == "") != (text == "")
}
