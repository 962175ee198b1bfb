package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// interruptible returns a context that the first SIGINT or SIGTERM cancels. A second signal terminates the process.
// stop restores the default handling.
func interruptible(parent context.Context, notice io.Writer) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	signals := make(chan os.Signal, 2)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	done := make(chan struct{})
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		watchSignals(signals, done, cancel, func() {
			fmt.Fprintln(notice, "geomq: terminated")
			os.Exit(exitKilled)
		})
	}()
	return ctx, func() {
		signal.Stop(signals)
		close(done)
		<-ended
		cancel()
	}
}

// signalDebounce is how long further signals are treated as duplicates of the first. A Ctrl-C often arrives twice, from
// the terminal and from the parent process.
const signalDebounce = 300 * time.Millisecond

// watchSignals calls first on the first signal, and second on the next one after signalDebounce.
func watchSignals(signals <-chan os.Signal, done <-chan struct{}, first, second func()) {
	select {
	case <-done:
		return
	case <-signals:
		first()
	}
	same := time.NewTimer(signalDebounce)
	defer same.Stop()
	for settled := false; ; {
		select {
		case <-done:
			return
		case <-same.C:
			settled = true
		case <-signals:
			if settled {
				second()
				return
			}
		}
	}
}

// onHangup calls f for each SIGHUP, instead of terminating the process, until stop returns.
func onHangup(f func()) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGHUP)
	done, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			select {
			case <-signals:
				f()
			case <-done:
				return
			}
		}
	}()
	return func() {
		signal.Stop(signals)
		close(done)
		<-ended
	}
}

// ignoreBrokenPipes lets a service outlive the reader of its output, such as a log shipper. Go would end the process at the
// next write to descriptor 1 or 2, even if the parent process had SIGPIPE ignored.
func ignoreBrokenPipes() { signal.Ignore(syscall.SIGPIPE) }

// duplicateStderr returns another descriptor for standard error, on which a broken pipe is an ordinary write error. A
// backup or an import therefore continues without its progress lines, while "geomq sub | head" still ends.
func duplicateStderr() *os.File {
	fd, err := syscall.Dup(syscall.Stderr)
	if err != nil {
		return os.Stderr
	}
	syscall.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), os.Stderr.Name())
}

// cancelOnHangup returns a context that is cancelled when the terminal closes or the output pipe breaks, as with "|
// head". Commands that start nodes use it to shut them down. Under nohup, SIGHUP stays ignored.
func (a *app) cancelOnHangup(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(parent)
	out, err := a.out.Writer, a.err.Writer
	a.out.Writer, a.err.Writer = pipeWatcher{out, cancel}, pipeWatcher{err, cancel}
	signal.Ignore(syscall.SIGPIPE) // it would terminate the process without cleanup
	release := func() {}
	if !signal.Ignored(syscall.SIGHUP) {
		release = onHangup(func() {
			a.notice("geomq: received SIGHUP (terminal closed?); shutting down")
			cancel()
		})
	}
	return ctx, func() {
		cancel()
		release()
		signal.Reset(syscall.SIGPIPE)
		a.out.Writer, a.err.Writer = out, err
	}
}

// pipeWatcher is a writer that reports a broken pipe.
type pipeWatcher struct {
	io.Writer
	onBrokenPipe func()
}

func (w pipeWatcher) Write(b []byte) (int, error) {
	n, err := w.Writer.Write(b)
	if errors.Is(err, syscall.EPIPE) {
		w.onBrokenPipe()
	}
	return n, err
}
