//go:build unix

package docs

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/internal/testkit"
)

// commandTimeout limits one command.
const commandTimeout = 3 * time.Minute

// session is a bash in its own directory, with geomq available as ./geomq and on the PATH.
type session struct {
	dir   string
	in    io.Writer
	lines chan string
	count int
	// regions are those of the last geomq dev that the session has started.
	regions []region
}

func openSession(t *testing.T) *session {
	t.Helper()
	bash, err := exec.LookPath("bash")
	if err != nil {
		t.Skip("there is no bash to run the documents' commands with")
	}
	s := &session{dir: t.TempDir(), lines: make(chan string, 64)}
	program := fmt.Sprintf("#!/bin/sh\n[ \"$1\" = dev ] && { shift; set -- dev --ports random \"$@\"; }\nexec '%s' \"$@\"\n", testkit.Binary(t))
	if err := writeProgram(filepath.Join(s.dir, "geomq"), program); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command(bash, "--noprofile", "--norc")
	cmd.Dir = s.dir
	cmd.Env = append(os.Environ(), "PATH="+s.dir+":"+os.Getenv("PATH"), "GEOMQ_ADMIN=")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.Stdout, cmd.Stderr = w, w
	if s.in, err = cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	w.Close()
	go s.read(r)
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) // kill leftover processes
		_ = cmd.Wait()                                      // it was killed
		for range s.lines {
		}
	})
	return s
}

// writeProgram writes an executable that can be run immediately. It holds ForkLock, because a concurrently forked child
// would inherit the open file and cause ETXTBSY.
func writeProgram(path, text string) error {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return os.WriteFile(path, []byte(text), 0o755)
}

func (s *session) read(r io.ReadCloser) {
	defer close(s.lines)
	defer r.Close()
	in := bufio.NewReader(r)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}
		s.lines <- line
	}
}

// run runs a command and returns its output and exit code.
func (s *session) run(t *testing.T, command string) (output string, code int) {
	t.Helper()
	s.count++
	mark := fmt.Sprintf("--- command %d ended with ", s.count)
	if _, err := fmt.Fprintf(s.in, "%s\nprintf '\\n%s%%d\\n' $?\n", command, mark); err != nil {
		t.Fatalf("the shell has ended before %q: %v", command, err)
	}
	deadline := time.After(commandTimeout)
	for {
		select {
		case line, ok := <-s.lines:
			if !ok {
				t.Fatalf("the shell ended in %q:\n%s", command, output)
			}
			if rest, ended := strings.CutPrefix(line, mark); ended {
				code, err := strconv.Atoi(strings.TrimSpace(rest))
				if err != nil {
					t.Fatal(err)
				}
				return strings.TrimSuffix(output, "\n"), code
			}
			output += line
		case <-deadline:
			t.Fatalf("%q has not ended after %s:\n%s\n%s", command, commandTimeout, output, s.diagnostics())
		}
	}
}

// diagnostics returns the status and log tails of the running deployments.
func (s *session) diagnostics() string {
	cmd := exec.Command("sh", "-c", `for d in */dev.json; do ./geomq status --dev "${d%/dev.json}"; done; grep -h -A 25 -e "^panic" -e "^fatal error" -e "DATA RACE" ./*.log; tail -n 20 ./*.log`)
	cmd.Dir, cmd.WaitDelay = s.dir, 10*time.Second
	text, _ := cmd.CombinedOutput()
	return string(text)
}

// region has the addresses of a `geomq dev` region.
type region struct{ NATS, Admin string }

// follow waits for the `geomq dev` with the given data directory, sets GEOMQ_ADMIN and returns its regions.
func (s *session) follow(t *testing.T, data string) []region {
	t.Helper()
	var dev struct{ Regions []region }
	deadline := time.Now().Add(commandTimeout)
	for {
		text, err := os.ReadFile(filepath.Join(s.dir, data, "dev.json"))
		if err == nil && json.Unmarshal(text, &dev) == nil {
			break
		}
		if time.Now().After(deadline) {
			log, _ := s.run(t, "tail -n 30 *.log")
			t.Fatalf("geomq dev --data %s does not come up:\n%s", data, log)
		}
		<-time.After(20 * time.Millisecond)
	}
	s.run(t, "export GEOMQ_ADMIN="+dev.Regions[0].Admin)
	return dev.Regions
}
