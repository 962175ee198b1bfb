package children

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"time"
)

// Process is one run of a program as a child.
type Process struct {
	Cmd    *exec.Cmd
	output tail
	done   chan struct{}
}

// Start runs program with args, out of reach of a Ctrl-C: that is for the parent, who
// then ends its children.
func Start(program string, args ...string) (*Process, error) {
	cmd := exec.Command(program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return Run(cmd)
}

// Run starts cmd, and keeps the end of what it writes.
func Run(cmd *exec.Cmd) (*Process, error) {
	p := &Process{Cmd: cmd, done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = &p.output, &p.output
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = cmd.Wait() // how it ended shows in ExitCode and in what it wrote
		close(p.done)
	}()
	return p, nil
}

// Kill ends the process the hard way (SIGKILL) and returns when it is gone.
func (p *Process) Kill() { p.signal(syscall.SIGKILL) }

// Interrupt asks the process to end, as Ctrl-C does, and returns when it has.
func (p *Process) Interrupt() { p.signal(syscall.SIGINT) }

func (p *Process) signal(s syscall.Signal) {
	_ = p.Cmd.Process.Signal(s) // fails only on a process that is gone
	<-p.done
}

// Pause stops the process where it stands (SIGSTOP) until Resume; its connections
// stay open. The signal is asynchronous, so Pause waits up to five seconds for it to take effect.
func (p *Process) Pause() {
	_ = p.Cmd.Process.Signal(syscall.SIGSTOP)
	for deadline := time.Now().Add(5 * time.Second); p.hasActiveThread() && time.Now().Before(deadline); {
		time.Sleep(time.Millisecond)
	}
}

// hasActiveThread reports whether a thread has neither stopped nor exited. It returns false on systems without /proc.
func (p *Process) hasActiveThread() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/status", p.Cmd.Process.Pid)) // the pattern is valid
	return slices.ContainsFunc(threads, func(file string) bool {
		status, _ := os.ReadFile(file) // empty if the thread has exited
		return activeState.Match(status)
	})
}

var activeState = regexp.MustCompile(`(?m)^State:\s+[RSD]`)

// Resume lets a paused process go on (SIGCONT).
func (p *Process) Resume() { _ = p.Cmd.Process.Signal(syscall.SIGCONT) }

// Done is closed when the process has ended.
func (p *Process) Done() <-chan struct{} { return p.done }

// Ended tells whether the process is gone.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// ExitCode is that of a process that has ended, -1 if a signal ended it.
func (p *Process) ExitCode() int { return p.Cmd.ProcessState.ExitCode() }

// Output is the end of what the process has written so far, up to 1 MiB.
func (p *Process) Output() string { return p.output.String() }

// Words is the end of that, as an error has room for it.
func (p *Process) Words() string {
	const enough = 2000
	text := p.Output()
	return text[max(0, len(text)-enough):]
}

// tail keeps the last part of what is written to it.
type tail struct {
	mu   sync.Mutex
	text bytes.Buffer
}

const tailSize = 1 << 20

func (w *tail) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text.Write(b)
	if over := w.text.Len() - tailSize; over > 0 {
		w.text.Next(over)
	}
	return len(b), nil
}

func (w *tail) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.text.String()
}
