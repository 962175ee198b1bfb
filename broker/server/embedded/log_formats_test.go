package embedded

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"geomq/internal/testkit/must"
)

// serverSource returns the source code of the nats-server that is linked into this test.
func serverSource(t *testing.T) string {
	dir := must.Get(exec.Command("go", "list", "-f", "{{.Dir}}", "github.com/nats-io/nats-server/v2/server").Output())(t)
	files := must.Get(filepath.Glob(filepath.Join(strings.TrimSpace(string(dir)), "*.go")))(t)
	var source strings.Builder
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source.Write(text)
	}
	return source.String()
}

// If this fails after an upgrade of nats-server, update the formats in log.go.
func TestLogFormatsMatchServerSource(t *testing.T) {
	source := serverSource(t)
	for _, code := range []string{
		"Noticef(" + strconv.Quote(recoveredNotice),
		"Noticef(" + strconv.Quote(leaderNotice) + ", account, streamName)",
		"Noticef(" + strconv.Quote(slowConsumerNotice),
		"Warnf(" + strconv.Quote(plaintextWarning),
		"clusterTLSInsecureWarning = " + strconv.Quote(unverifiedRoutesWarning),
		"Errorf(" + strconv.Quote(streamWriteError) + ", mset.acc.Name, mset.cfg.Name, err)",
		// These add the prefixes below.
		`Errorf(fmt.Sprintf("Filestore [%s] %s", fs.cfg.Name, format), args...)`,
		`Warnf(fmt.Sprintf("Filestore [%s] %s", fs.cfg.Name, format), args...)`,
		`fmt.Sprintf("RAFT [%s - %s] %s", n.id, n.group, format)`,
		`fmt.Sprintf("%s - %s", s, format)`,
	} {
		if !strings.Contains(source, code) {
			t.Errorf("the server no longer has %s", code)
		}
	}
	const store, client = "Filestore [ORDERS@us-east] ", "127.0.0.1:4000 - cid:7 - "
	prefixes := map[string]string{
		"fs.error": store, "mb.fs.warn": store, "n.error": "RAFT [yrzKKRBu - S-R3F-a1] ", "c.Errorf": client, "logf": client,
	}
	args := []any{"/data/ORDERS@us-east/msgs/1.blk"}
	for _, c := range []struct {
		words      string
		calls      int
		recognized func(format string) bool
	}{
		{"critical write error", 5, isWriteError},
		{"handshake error", 3, func(format string) bool { return isHandshakeError(format, args) }},
	} {
		call := regexp.MustCompile(fmt.Sprintf(`(?i)([\w.]+)\("([^"]*%s[^"]*)"`, c.words))
		calls := 0
		for line := range strings.Lines(source) {
			if !strings.Contains(strings.ToLower(line), strings.ToLower(c.words)) || strings.Contains(line, "websocket") {
				continue
			}
			if match := call.FindStringSubmatch(line); match != nil {
				calls++
				if !c.recognized(prefixes[match[1]] + match[2]) {
					t.Errorf("not recognized: %s", line)
				}
			}
		}
		if calls != c.calls {
			t.Errorf("the server logs %q in %d places, want %d", c.words, calls, c.calls)
		}
	}
}
