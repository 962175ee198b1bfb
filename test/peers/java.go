package main

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"geomq/internal/tool/lab"
)

// clientHeap is large enough that garbage collection in a client does not limit a server.
const clientHeap = "1500m"

// A javaRuntime starts JVMs with the same class path and options.
type javaRuntime struct {
	session *session
	options []string
	heap    string // of servers
}

// installJava runs java/install for a product. The directories hold further classes and archives.
func (s *session) installJava(ctx context.Context, product string, dirs ...string) (javaRuntime, error) {
	if err := execute(exec.CommandContext(ctx, "java/install", product)); err != nil {
		return javaRuntime{}, err
	}
	var classPath []string
	for _, dir := range append(dirs, "java/.installed/"+product) {
		dir, err := filepath.Abs(dir)
		if err != nil {
			return javaRuntime{}, err
		}
		classPath = append(classPath, dir, filepath.Join(dir, "*"))
	}
	// Only throughput is compared, which is the purpose of the parallel collector.
	return javaRuntime{session: s, options: []string{"-XX:+UseParallelGC", "-cp", strings.Join(classPath, ":")}}, nil
}

// with returns a runtime that has further options.
func (j javaRuntime) with(options ...string) javaRuntime {
	j.options = slices.Concat(j.options, options)
	return j
}

// perHeap returns a runtime for each of the session's heap sizes.
func (j javaRuntime) perHeap() []javaRuntime {
	var all []javaRuntime
	for heap := range strings.SplitSeq(j.session.heap, ",") {
		j.heap = heap
		all = append(all, j)
	}
	return all
}

// systemName adds the heap size to the name of a system, if the session has several.
func (j javaRuntime) systemName(name string) string {
	if j.heap == j.session.heap {
		return name
	}
	return name + ", heap " + j.heap
}

// command prepares a JVM whose working and home directory is the session's subdirectory name.
func (j javaRuntime) command(ctx context.Context, name, heap string, classAndArgs ...string) (*exec.Cmd, error) {
	home := filepath.Join(j.session.dir, name)
	if err := os.MkdirAll(home, 0o755); err != nil {
		return nil, err
	}
	own := []string{"-Xms" + heap, "-Xmx" + heap, "-Duser.home=" + home, "-Djava.io.tmpdir=" + home, "-XX:-UsePerfData"}
	cmd := exec.CommandContext(ctx, "java", slices.Concat(j.options, own, classAndArgs)...)
	cmd.Dir = home
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd, nil
}

// startServer runs a class until the session ends.
func (j javaRuntime) startServer(ctx context.Context, name string, classAndArgs ...string) (*lab.Process, error) {
	cmd, err := j.command(ctx, name+j.heap, j.heap, classAndArgs...)
	if err != nil {
		return nil, err
	}
	return j.start(cmd)
}

func (j javaRuntime) start(cmd *exec.Cmd) (*lab.Process, error) {
	process, err := lab.Run(cmd)
	if err != nil {
		return nil, err
	}
	j.session.onClose(process.Kill)
	return process, nil
}

// A javaClient is a JVM that executes commands, as described in java/common/CommandLoop.java. It lives for a whole
// session, so that it is equally warm for every system.
type javaClient struct {
	process  *lab.Process
	commands io.Writer
	replies  *bufio.Reader
}

func (j javaRuntime) startClient(ctx context.Context, class string) (*javaClient, error) {
	events := filepath.Join(j.session.dir, "events.json")
	if err := os.WriteFile(events, bytes.Join(j.session.bodies, []byte("\n")), 0o644); err != nil {
		return nil, err
	}
	cmd, err := j.command(ctx, "client", clientHeap, class, events)
	if err != nil {
		return nil, err
	}
	commands, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	replies, childEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childEnd.Close()
	j.session.onClose(func() { replies.Close() })
	cmd.ExtraFiles = []*os.File{childEnd}
	process, err := j.start(cmd)
	if err != nil {
		return nil, err
	}
	return &javaClient{process, commands, bufio.NewReader(replies)}, nil
}

// call executes a command and returns its result. If ctx ends first, it kills the client.
func (c *javaClient) call(ctx context.Context, words ...any) (float64, error) {
	stop := context.AfterFunc(ctx, c.process.Kill)
	defer stop()
	_, _ = fmt.Fprintln(c.commands, words...) // if the client has exited, the read fails too
	reply, err := c.replies.ReadString('\n')
	if err != nil {
		c.process.Kill() // this also waits for the rest of its output
		return 0, fmt.Errorf("the Java client has failed or timed out in %v:\n%s", words, c.process.ShortOutput())
	}
	return strconv.ParseFloat(strings.TrimSpace(reply), 64)
}
