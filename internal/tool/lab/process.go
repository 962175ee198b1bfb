package lab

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

// Process is a child process.
type Process struct {
	Cmd    *exec.Cmd
	output tail
	done   chan struct{}
}

// Start runs program in its own process group, so that Ctrl-C reaches only the parent, which then stops its children.
func Start(program string, args ...string) (*Process, error) {
	cmd := exec.Command(program, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return Run(cmd)
}

// Run starts cmd and captures the tail of its output.
func Run(cmd *exec.Cmd) (*Process, error) {
	p := &Process{Cmd: cmd, done: make(chan struct{})}
	cmd.Stdout, cmd.Stderr = &p.output, &p.output
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	go func() {
		_ = cmd.Wait() // see ExitCode and Output
		close(p.done)
	}()
	return p, nil
}

// Kill sends SIGKILL and waits for the process to exit.
func (p *Process) Kill() { p.signal(syscall.SIGKILL) }

// Interrupt sends SIGINT and waits for the process to exit.
func (p *Process) Interrupt() { p.signal(syscall.SIGINT) }

func (p *Process) signal(s syscall.Signal) {
	_ = p.Cmd.Process.Signal(s) // fails only if the process has exited
	<-p.done
}

// Pause suspends the process with SIGSTOP until Resume. Its connections stay open. The signal is asynchronous, so Pause
// waits up to five seconds for it to take effect.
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

// Resume sends SIGCONT.
func (p *Process) Resume() { _ = p.Cmd.Process.Signal(syscall.SIGCONT) }

// Done returns a channel that is closed when the process exits.
func (p *Process) Done() <-chan struct{} { return p.done }

// Ended reports whether the process has exited.
func (p *Process) Ended() bool {
	select {
	case <-p.done:
		return true
	default:
		return false
	}
}

// ExitCode returns the exit code, or -1 if the process was killed by a signal.
func (p *Process) ExitCode() int { return p.Cmd.ProcessState.ExitCode() }

// Output returns the last 1 MiB of output.
func (p *Process) Output() string { return p.output.String() }

// ShortOutput returns a tail of the output that is short enough for an error message.
func (p *Process) ShortOutput() string {
	const maxLength = 2000
	text := p.Output()
	return text[max(0, len(text)-maxLength):]
}

// tail keeps the last part of what is written to it.
type tail struct {
	mu   sync.Mutex
	text bytes.Buffer
}

const tailSize = 1 << 20

func (t *tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.text.Write(b)
	if over := t.text.Len() - tailSize; over > 0 {
		t.text.Next(over)
	}
	return len(b), nil
}

func (t *tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.text.String()
}
