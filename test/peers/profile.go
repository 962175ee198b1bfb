package main

import (
	"bufio"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

// A profile is a CPU profile that a node is recording.
type profile struct {
	conn halfCloser
	file string
}

// A halfCloser is a TCP or TLS connection.
type halfCloser interface {
	net.Conn
	CloseWrite() error
}

var nonWord = regexp.MustCompile(`\W+`)

// startProfiles starts a profile on each of the system's nodes, if the flags ask for them.
func (t turn) startProfiles(measurement string) ([]profile, error) {
	if t.session.profiles == "" || t.round < 1 {
		return nil, nil
	}
	if err := os.MkdirAll(t.session.profiles, 0o755); err != nil {
		return nil, err
	}
	measurement = nonWord.ReplaceAllString(strings.ToLower(measurement), "-")
	measurement = strings.Trim(measurement, "-")
	var started []profile
	for _, node := range t.system.profiled {
		conn, err := dial(node.Config.Listen.Admin, t.system.adminTLS)
		if errors.Is(err, syscall.ECONNREFUSED) { // the comparison has killed the node
			continue
		}
		if err != nil {
			return nil, err
		}
		_, err = fmt.Fprintf(conn, "GET /debug/pprof/profile?seconds=%.0f HTTP/1.1\r\nHost: localhost\r\n\r\n", turnTimeout.Seconds())
		if err != nil {
			conn.Close()
			return nil, err
		}
		name := fmt.Sprintf("%s.%s.%s.%d.pprof", t.session.name, measurement, node.Config.Node, t.round)
		started = append(started, profile{conn.(halfCloser), filepath.Join(t.session.profiles, name)})
	}
	return started, nil
}

// dial uses TLS unless config is nil.
func dial(address string, config *tls.Config) (net.Conn, error) {
	if config == nil {
		return net.Dial("tcp", address)
	}
	return tls.Dial("tcp", address, config)
}

// finish ends the recording and saves it. The duration of a measurement is not known in advance, so we close our half of
// the connection. That cancels the request, and the node still sends what it has recorded.
func (p profile) finish() error {
	defer p.conn.Close()
	if err := p.conn.CloseWrite(); err != nil {
		return err
	}
	if err := p.conn.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
		return err
	}
	response, err := http.ReadResponse(bufio.NewReader(p.conn), nil)
	if err != nil {
		return fmt.Errorf("read a profile: %w", err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return fmt.Errorf("read a profile: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("the node refused a profile: %s: %s", response.Status, body)
	}
	return os.WriteFile(p.file, body, 0o644)
}
