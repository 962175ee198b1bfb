//go:build slow && stores

package stores

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"geomq/internal/testkit"
	"geomq/internal/testkit/must"
	"geomq/internal/tool/lab"
)

var topologies = map[string]int{"single": single, "pair": pair, "cluster": cluster}

// lacks lists the features that early releases do not have. "revert" is the recovery of a cluster from older disks.
var lacks = map[string]string{
	"3ae2784":  "backups buckets compress cursors delayed durables hold_orphans own revert users",
	"673c428":  "compress cursors durables hold_orphans",
	"4e5b894c": "cursors hold_orphans",
	"350e47f1": "cursors hold_orphans",
	"e6413840": "hold_orphans",
}

// A recorder fills a deployment of a release, and keeps its own account of what that must contain.
type recorder struct {
	*deployment
	commit  string
	brokers int
	killed  bool
	dir     string // becomes the archive

	want      contents
	published map[string]map[uint64]message // by stream and offset, without deleted and orphaned messages
	deleted   []string                      // bodies
}

// recordRelease records each topology of a release with both endings. It never replaces a fixture.
func recordRelease(t *testing.T, commit string) {
	binary := testkit.Released(t, commit)
	for topology, brokers := range topologies {
		for _, ending := range []string{"stopped", "killed"} {
			name := commit + "-" + topology + "-" + ending
			fixture := filepath.Join("testdata", name)
			if _, err := os.Stat(fixture); err == nil {
				continue
			}
			t.Run(name+"-recording", func(t *testing.T) {
				r := &recorder{commit: commit, brokers: brokers, killed: ending == "killed"}
				must.NoError(t, os.CopyFS(fixture, os.DirFS(r.record(t, binary))))
			})
		}
	}
}

func (r *recorder) has(feature string) bool {
	return !slices.Contains(strings.Fields(lacks[r.commit]), feature)
}

// record returns a temporary directory with the fixture.
func (r *recorder) record(t *testing.T, binary string) string {
	fixture := t.TempDir()
	r.dir = t.TempDir()
	r.published = map[string]map[uint64]message{}
	r.want.Topics = []string{"orders", "events", "clicks", "archive"}
	r.writeConfigs(t, fixture)
	r.deployment = newDeployment(t, binary, fixture, r.dir, r.dir, 15*time.Second)
	if r.has("users") {
		r.writeUsers()
	}

	r.start(regions...)
	r.fillLogs()
	r.deleteEntries()
	r.fillOwnStreams()
	r.fillBuckets()
	r.fillConsumers()
	r.fillDelayed()
	r.verify()
	r.readContents()
	if r.killed {
		r.kill()
	} else {
		r.stop()
	}

	for _, n := range r.nodes {
		// These files have the addresses of the recording, which may be in other use later. A node writes them again.
		must.NoError(t, os.RemoveAll(filepath.Join(r.dir, n.name, "peers.json")))
		must.NoError(t, os.RemoveAll(filepath.Join(r.dir, n.name, "server.conf")))
	}
	must.NoError(t, pack(r.dir, fixture))
	var text bytes.Buffer
	encoder := json.NewEncoder(&text)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", " ")
	must.NoError(t, encoder.Encode(r.want))
	must.NoError(t, os.WriteFile(filepath.Join(fixture, contentsFile), joinNumbers(text.Bytes()), 0o644))
	return fixture
}

// stop takes the backups, and stops the nodes cleanly.
func (r *recorder) stop() {
	r.want.Backup = r.has("backups")
	r.want.BackupLacksGroupAcks = r.want.Backup && r.brokers == cluster && !r.has("cursors")
	for _, region := range regions {
		if !r.want.Backup {
			break
		}
		backup := filepath.Join(r.dir, backupsDir, region)
		must.NoError(r.t, os.MkdirAll(filepath.Dir(backup), 0o700))
		r.await("back up "+region, func(ctx context.Context) error {
			_, err := r.command(ctx, region, "backup "+backup+" --region "+region)
			return err
		})
	}
	for _, region := range regions {
		r.end(region, func(p *lab.Process) {
			p.Interrupt()
			if p.ExitCode() != 0 {
				r.t.Errorf("a node stopped with exit code %d:\n%s", p.ExitCode(), p.ShortOutput())
			}
		})
	}
}

// kill kills eu-west, publishes messages that only us-east has, and kills us-east.
func (r *recorder) kill() {
	r.end(west, (*lab.Process).Kill)
	for i := range keys {
		r.store(east, "", newMessage(fmt.Sprintf("clicks.%d", i), fmt.Sprint("last-", i), "unreplicated"))
		r.store(east, "", newMessage(fmt.Sprintf("archive.%d", i), fmt.Sprint("last-", i), "unreplicated"))
	}
	for i, s := range r.want.Streams {
		if strings.HasPrefix(s.Name, "CLICKS") || strings.HasPrefix(s.Name, "ARCHIVE") {
			r.want.Streams[i] = r.readBack(s, east)
		}
	}
	r.end(east, (*lab.Process).Kill)
}

// object is a mapping in a configuration file.
type object = map[string]any

func (r *recorder) writeConfigs(t *testing.T, fixture string) {
	var eastNodes, routes, seeds []string
	for i := range r.brokers {
		name := fmt.Sprintf("%s-%d", east, i+1)
		eastNodes = append(eastNodes, name)
		routes = append(routes, "${"+name+".cluster}")
	}
	names := append(slices.Clone(eastNodes), west+"-1")
	for _, name := range names {
		seeds = append(seeds, "${"+name+".gossip}")
	}
	key := base64.StdEncoding.EncodeToString([]byte(rand.Text()[:16]))
	for i, name := range names {
		region := name[:strings.LastIndex(name, "-")]
		listen := object{}
		for _, port := range []string{"nats", "cluster", "gossip", "admin"} {
			listen[port] = "${" + name + "." + port + "}"
		}
		broker := object{"open_wait": "${open_wait}"}
		config := object{
			"region": region, "node": name, "regions": regions, "data": "${data}/" + name, "listen": listen, "broker": broker,
			"gossip": object{"key": key, "join": slices.Delete(slices.Clone(seeds), i, i+1)},
			"logs":   r.logs(region),
		}
		if r.has("users") {
			config["users_file"] = "${files}/" + usersFile
		}
		switch {
		case region == east && r.brokers == cluster:
			broker["brokers"] = cluster
			broker["routes"] = routes
		case region == east && r.brokers == pair:
			broker["nodes"] = eastNodes
			broker["witness"] = west + "-1"
			listen["gateway"] = "${" + name + ".gateway}"
			config["gateway"] = object{"elsewhere": false}
		}
		must.NoError(t, os.WriteFile(filepath.Join(fixture, name+".yaml"), must.Get(yaml.Marshal(config))(t), 0o644))
	}
}

func (r *recorder) logs(region string) []object {
	orders := object{"name": "ORDERS", "topics": []string{"orders.>"}, "queues": 2, "key": object{"token": 2}}
	events := object{"name": "EVENTS", "topics": []string{"events.>"}, "view": true, "flush": "sync"}
	clicks := object{"name": "CLICKS", "topics": []string{"clicks.>"}, "queues": 3}
	archive := object{"name": "ARCHIVE", "topics": []string{"archive.>"}}
	if region == east && r.brokers == cluster {
		clicks["mode"] = "multi-master"
	}
	if r.has("compress") {
		archive["compress"] = true
	}
	if r.has("hold_orphans") { // the fixture must keep an open ledger
		orders["hold_orphans"] = true
	}
	logs := []object{orders, events, clicks, archive}
	if r.has("delayed") {
		// Without max_age, the records of delivered and dropped messages would expire a week after the longest delay.
		logs = append(logs, object{
			"name": delayedLog, "topics": []string{"reminders.>"}, "later": year.String(), "retention": object{"max_age": (200 * year).String()},
		})
	}
	return logs
}

// writeUsers writes a users file with one team, and a user for each role. Clients need not log in.
func (r *recorder) writeUsers() {
	file := filepath.Join(r.dir, usersFile)
	must.NoError(r.t, os.WriteFile(file, []byte("unlisted: allow\n"), 0o600))
	r.run("user", "team", "add", "shop", "--publish", "orders.created.>", "--read", "ORDERS", "--file", file)
	users := [][]string{{teamUser, "--team", "shop"}, {"operate", "--admin", "operate"}, {"admin", "--admin", "admin"}, {"view", "--admin", "view"}}
	for _, args := range users {
		cmd := exec.Command(r.binary, append([]string{"user", "add", "--password-stdin", "--file", file}, args...)...)
		cmd.Stdin = strings.NewReader(password + "\n")
		if out, err := cmd.CombinedOutput(); err != nil {
			r.t.Fatalf("add user %s: %v\n%s", args[0], err, out)
		}
	}
}

// readContents completes the contents with what the release reports, and compares that with the recorder's account.
func (r *recorder) readContents() {
	r.await("epochs", func(ctx context.Context) (err error) {
		r.want.Epochs, err = r.readEpochs(ctx)
		return err
	})
	for _, part := range []string{"ORDERS-0@us-east", "ORDERS-0@eu-west"} {
		if len(r.want.Epochs[part]) < 2 {
			r.t.Fatalf("%s has the epochs %v, want several", part, r.want.Epochs[part])
		}
	}
	for _, part := range slices.Sorted(maps.Keys(r.want.Epochs)) {
		if !strings.HasPrefix(part, "KV") { // the log of a bucket is not for clients
			r.want.Streams = append(r.want.Streams, stream{Name: part, Regions: regions})
		}
	}
	for _, region := range regions {
		r.want.Streams = append(r.want.Streams, stream{Name: "EVENTS@all", Regions: []string{region}})
	}
	for i, s := range r.want.Streams {
		r.want.Streams[i] = r.readBack(s, s.Regions[0])
	}
	for name := range r.published {
		if !slices.ContainsFunc(r.want.Streams, func(s stream) bool { return s.Name == name }) {
			r.t.Fatalf("the release does not list %s", name)
		}
	}
	r.await("backlogs", func(ctx context.Context) error { return r.want.checkBacklogs(ctx, r.deployment) })
	r.await("buckets", func(ctx context.Context) error { return r.want.checkBuckets(ctx, r.deployment) })
}

// readBack sets the entries of a stream to those in a region, once they are what the recorder has published.
func (r *recorder) readBack(s stream, region string) stream {
	r.await("read "+s.Name, func(ctx context.Context) error {
		messages, err := readEntries(ctx, r.client(region, s.User), s.Name)
		if err != nil {
			return err
		}
		if len(messages) > 0 {
			s.Last = messages[len(messages)-1].offset
		}
		if r.commit == "3ae2784" && s.Name == "EVENTS@all" {
			// That release keeps deleted messages in the view. Later ones must remove them.
			messages = slices.DeleteFunc(messages, func(m message) bool { return slices.Contains(r.deleted, string(m.body)) })
		}
		s.Entries = describe(messages)
		published, known := r.published[s.Name]
		if !known {
			return nil // geomq writes this stream itself
		}
		var got, want []string
		for _, m := range messages {
			got = append(got, fmt.Sprint(m.offset, " ", m.content()))
		}
		for _, offset := range slices.Sorted(maps.Keys(published)) {
			want = append(want, fmt.Sprint(offset, " ", published[offset].content()))
		}
		return compareLines(got, want)
	})
	return s
}

// joinNumbers puts each list of numbers in indented JSON on one line.
func joinNumbers(text []byte) []byte {
	return regexp.MustCompile(`\[(\n +\d+,?)+\n +\]`).ReplaceAllFunc(text, func(list []byte) []byte {
		return bytes.Join(bytes.Fields(list), nil)
	})
}
