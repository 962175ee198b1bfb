package storage

import (
	"geomq/broker/server/jsapi"
	"geomq/broker/server/wire"
)

// The connection's goroutine fills segments, and the caller borrows one at a time.

// swap releases the borrowed segment and returns the oldest buffered one.
func (r *Reader) swap() (*segment, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.release()
	switch {
	case len(r.full) > 0:
		r.borrowed = r.full[0]
		r.full = append(r.full[:0], r.full[1:]...)
	case len(r.filling.entries) > 0:
		r.borrowed, r.filling = r.filling, r.empty()
	default:
		r.waiting = true
		return nil, r.err
	}
	return r.borrowed, nil
}

// release frees the borrowed segment and requests more entries. The caller must hold r.mu.
func (r *Reader) release() {
	if r.borrowed == nil {
		return
	}
	r.buffered -= r.borrowed.size
	r.borrowed.reset()
	r.free, r.borrowed = append(r.free, r.borrowed), nil
	r.renew()
}

// add buffers a delivery. The caller must hold r.mu.
func (r *Reader) add(d jsapi.Delivery, m *wire.Msg, size int) {
	r.buffered += size
	r.filling.add(d, m.Subject, m.Header, m.Body, size)
	if r.filling.size >= r.segment {
		r.full = append(r.full, r.filling)
		r.filling = r.empty()
	}
	r.notify()
}

func (r *Reader) empty() *segment {
	if n := len(r.free); n > 0 {
		s := r.free[n-1]
		r.free = r.free[:n-1]
		return s
	}
	return &segment{}
}

// notify wakes a waiting Next. The caller must hold r.mu.
func (r *Reader) notify() {
	if r.waiting {
		r.waiting = false
		r.wake.Notify()
	}
}
