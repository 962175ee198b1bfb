//go:build slow

package chaos

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go/jetstream"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/testkit"
	"geomq/internal/testkit/natstest"
)

// TestSlowMigrationFromNATS runs the commands and server configuration in docs/from-nats.md: migrate a stream, abort,
// migrate again, attach, cut over and roll back. The publisher stays connected to the old server.
func TestSlowMigrationFromNATS(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/from-nats.md")
	if err != nil {
		t.Fatal(err)
	}
	_, chapter, _ := strings.Cut(string(guide), "# Migrating from NATS")
	quoted := func(pattern string) string {
		t.Helper()
		found := regexp.MustCompile(pattern).FindString(chapter)
		if found == "" {
			t.Fatalf("the chapter has nothing like %s", pattern)
		}
		return found
	}
	leaf, listen, dir := testkit.FreePort(t), testkit.FreePort(t), t.TempDir()
	r := StartRegions(t, Options{Regions: []string{"us-east", "eu-west"}, Configure: func(c *configs.Config) {
		if c.Logs = append(c.Logs, configs.Log{Name: "SALES", Topics: []geo.Topic{"sales.>"}}); c.Region == "us-east" {
			c.Listen.Leaf = leaf
		}
	}})
	geomq := func(pattern, more string) string {
		t.Helper()
		line := strings.NewReplacer("old:4222", listen, "OFFSET", "3").Replace(quoted(pattern)) + more
		out, code := testkit.Run(t, append(strings.Fields(line)[1:], "--admin", r.admin("us-east"))...)
		if code != 0 {
			t.Fatalf("%s ends with %d:\n%s", line, code, out)
		}
		return out
	}
	attached := regexp.MustCompile(`10\.0\.0\.\d:7422`).ReplaceAllString(quoted(`(?s)jetstream \{domain.*?\n\}`), leaf)
	alone, _, _ := strings.Cut(attached, "\n")
	file := filepath.Join(dir, "old.conf")
	configure := func(text string) {
		t.Helper()
		if err := os.WriteFile(file, fmt.Appendf(nil, "server_name: old\nlisten: %q\nstore_dir: %q\n%s\n", listen, dir, text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	startOld := func(text string) *server.Server {
		t.Helper()
		configure(text)
		options, err := server.ProcessConfigFile(file)
		if err != nil {
			t.Fatal(err)
		}
		return natstest.Start(t, options)
	}
	old := startOld(alone)
	there := dialTo(t, old.ClientURL())
	sales := jetstream.StreamConfig{Name: "SALES", Subjects: []string{"sales.>"}, AllowDirect: true}
	if _, err := there.CreateStream(t.Context(), sales); err != nil {
		t.Fatal(err)
	}
	publish := func(what, want string) {
		t.Helper()
		testkit.Await(t, time.Minute, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
			defer cancel()
			ack, err := there.Publish(ctx, "sales.new", []byte(what), jetstream.WithMsgID(what))
			if err == nil && fmt.Sprint(ack.Stream, "/", ack.Sequence) != want {
				t.Fatalf("%s are at %+v, not at %s", what, ack, want)
			}
			return err
		})
	}

	publish("apples", "SALES/1")
	geomq(`geomq log take SALES --from .* --dry-run`, "")
	geomq(`geomq log take SALES --from .* --yes`, "")
	geomq(`geomq log take SALES --abort`, " --yes")
	geomq(`geomq log take SALES --from .* --yes`, "")
	configure(attached)
	if err := old.Reload(); err != nil {
		t.Fatal(err)
	}
	testkit.Await(t, time.Minute, func(context.Context) error {
		if old.NumLeafNodes() == 0 {
			return fmt.Errorf("the server is not attached at %s", leaf)
		}
		return nil
	})
	publish("pears", "SALES/2")
	output := geomq(`geomq log take SALES --cut-over`, " --yes")
	publish("plums", "SALES@us-east/3")
	testkit.Await(t, time.Minute, func(ctx context.Context) error { return r.reaches(ctx, t, "eu-west", 3) })
	verified(t, r)

	if !strings.Contains(output, `stream edit SALES --subjects "sales.>"`) {
		t.Errorf("the cut-over shows no way back:\n%s", output)
	}
	old.Shutdown()
	old.WaitForShutdown()
	there = dialTo(t, startOld(alone).ClientURL())
	if _, err := there.UpdateStream(t.Context(), sales); err != nil { // as that command does
		t.Fatal(err)
	}
	if behind := geomq(`geomq sub SALES@us-east --from OFFSET --json`, " --count 1"); !strings.Contains(behind, "plums") {
		t.Errorf("message after the cut-over: %s", behind)
	}
	publish("plums", "SALES/3")
}
