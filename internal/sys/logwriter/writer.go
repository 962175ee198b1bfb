// Package logwriter keeps a blocked log output from blocking the process. The output may be a file on a stalled disk,
// and the goroutines that report that stall also log.
package logwriter

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// writeTimeout is how long a log line waits for the output before the caller continues without it.
	writeTimeout = 250 * time.Millisecond
	// flushTimeout limits the wait for buffered lines at exit.
	flushTimeout = 2 * time.Second
	// maxBuffer limits the bytes that are buffered while the output is blocked.
	maxBuffer = 1 << 20
)

// Writer writes log lines to an output that may block.
//
// While the output works, Write returns after the line is written, so a crash loses nothing. Otherwise lines are
// buffered, and those beyond maxBuffer are counted and dropped. It is safe for concurrent use.
type Writer struct {
	out io.Writer

	mu      sync.Mutex // guards the fields below
	buffer  []byte
	dropped int
	drained chan struct{} // closed when the goroutine that empties the buffer ends; nil if there is none
}

// New returns a Writer for out.
func New(out io.Writer) *Writer { return &Writer{out: out} }

// Write writes or buffers one line. It never fails.
func (w *Writer) Write(line []byte) (int, error) {
	w.mu.Lock()
	blocked := w.drained != nil
	if blocked && len(w.buffer)+len(line) > maxBuffer {
		w.dropped++
	} else {
		w.buffer = append(w.buffer, line...)
	}
	if !blocked {
		w.drained = make(chan struct{})
		go w.drain()
	}
	w.mu.Unlock()
	if !blocked {
		w.wait(writeTimeout)
	}
	return len(line), nil
}

// Flush waits briefly for the buffered lines to be written.
func (w *Writer) Flush() { w.wait(flushTimeout) }

func (w *Writer) wait(timeout time.Duration) {
	w.mu.Lock()
	drained := w.drained
	w.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(timeout):
	}
}

// drain writes the buffer until it stays empty.
func (w *Writer) drain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for len(w.buffer) > 0 || w.dropped > 0 {
		lines := w.buffer
		if w.dropped > 0 {
			// The notice is JSON, so that it is valid in both log formats.
			lines = fmt.Appendf(lines, `{"level":"WARN","msg":"dropped log lines while the output was blocked","lines":%d}`+"\n", w.dropped)
		}
		w.buffer = nil
		w.dropped = 0
		w.mu.Unlock()
		_, _ = w.out.Write(lines) // there is nowhere to report an error
		w.mu.Lock()
	}
	close(w.drained)
	w.drained = nil
}
