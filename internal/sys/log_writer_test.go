package sys

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// gatedOutput blocks writes until open is closed.
type gatedOutput struct {
	open chan struct{}
	text bytes.Buffer
}

func (o *gatedOutput) Write(p []byte) (int, error) {
	<-o.open
	return o.text.Write(p)
}

func TestBlockedLogOutputDoesNotBlockLogging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		out := &gatedOutput{open: make(chan struct{})}
		w := NewLogWriter(out)
		line := strings.Repeat("x", 1023) + "\n"
		const buffered = maxLogBuffer / 1024

		began := time.Now()
		for range 1 + buffered + 7 { // the first is in flight
			fmt.Fprint(w, line)
		}
		if took := time.Since(began); took > logWriteTimeout {
			t.Errorf("logging waited for %s", took)
		}

		close(out.open)
		w.Flush()
		fmt.Fprint(w, "afterwards\n") // it is written before Write returns
		rest, complete := strings.CutPrefix(out.text.String(), strings.Repeat(line, 1+buffered))
		if !complete || !strings.HasSuffix(rest, `"lines":7}`+"\nafterwards\n") {
			t.Errorf("the buffered lines are complete: %t; they are followed by %.200q", complete, rest)
		}
	})
}
