package sys

import (
	"fmt"
	"io"
	"sync"
	"time"
)

const (
	// logWriteTimeout is how long a log line waits for the output before the caller continues without it.
	logWriteTimeout = 250 * time.Millisecond
	// logFlushTimeout limits the wait for buffered lines at exit.
	logFlushTimeout = 2 * time.Second
	// maxLogBuffer limits the bytes that are buffered while the output is blocked.
	maxLogBuffer = 1 << 20
)

// LogWriter writes log lines to an output that may block. The output may be a file on a stalled disk, and the goroutines
// that report that stall also log.
//
// While the output works, Write returns after the line is written, so a crash loses nothing. Otherwise lines are
// buffered, and those beyond maxLogBuffer are counted and dropped. It is safe for concurrent use.
type LogWriter struct {
	out io.Writer

	mu      sync.Mutex // guards the fields below
	buffer  []byte
	dropped int
	drained chan struct{} // closed when the goroutine that empties the buffer ends; nil if there is none
}

// NewLogWriter returns a Writer for out.
func NewLogWriter(out io.Writer) *LogWriter { return &LogWriter{out: out} }

// Write writes or buffers one line. It never fails.
func (w *LogWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	blocked := w.drained != nil
	if blocked && len(w.buffer)+len(line) > maxLogBuffer {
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
		w.wait(logWriteTimeout)
	}
	return len(line), nil
}

// Flush waits briefly for the buffered lines to be written.
func (w *LogWriter) Flush() { w.wait(logFlushTimeout) }

func (w *LogWriter) wait(timeout time.Duration) {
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
func (w *LogWriter) drain() {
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
