package doctor

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"geomq/configs"
	"geomq/geo"
	"geomq/internal/admin/api"
	"geomq/internal/node/service/diskspace"
)

// Permissions are evaluated for another user, and the topmost inaccessible directory is reported.
func TestBlockedReportsTopmostDirectory(t *testing.T) {
	owner := Account{ID: os.Getuid()}
	root := t.TempDir()
	if err := os.Chmod(filepath.Dir(root), 0o755); err != nil { // the test's own directory, private by default
		t.Fatal(err)
	}
	if at, err := unprivileged.Blocked(root, toEnter); err != nil || at != "" {
		t.Skipf("test directories are not accessible to other users: %s, %v", at, err)
	}
	closed := filepath.Join(root, "closed")
	inner := filepath.Join(closed, "inner", "node.key")
	if err := os.MkdirAll(filepath.Dir(inner), 0o755); err != nil {
		t.Fatal(err)
	}
	for file, mode := range map[string]os.FileMode{inner: 0o644, filepath.Join(root, "open"): 0o644, filepath.Join(root, "secret"): 0o640} {
		if err := os.WriteFile(file, nil, mode); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Chmod(closed, 0o700); err != nil {
		t.Fatal(err)
	}
	group := Account{ID: -1, Groups: []int{os.Getgid()}}
	for _, c := range []struct {
		who  Account
		file string
		at   string
	}{
		{owner, inner, ""}, {unprivileged, inner, closed}, {unprivileged, filepath.Join(root, "open"), ""},
		{unprivileged, filepath.Join(root, "secret"), filepath.Join(root, "secret")}, {group, filepath.Join(root, "secret"), ""},
	} {
		if at, err := c.who.Blocked(c.file, toRead); err != nil || at != c.at {
			t.Errorf("%+v and %s: blocked at %q, not %q (%v)", c.who, c.file, at, c.at, err)
		}
	}
	if _, err := owner.Blocked(filepath.Join(root, "none"), toRead); !os.IsNotExist(err) {
		t.Errorf("missing file: %v", err)
	}
}

func node() *configs.Config {
	c := configs.Defaults()
	c.Region, c.Regions = "us-east", []geo.Region{"us-east", "eu-west"}
	c.Logs = []configs.Log{{Name: "ORDERS", Topics: []geo.Topic{"orders.>"}, Retention: configs.Retention{MaxBytes: 40 << 30}}}
	c.FillDefaults()
	return &c
}

// summary joins the findings' states and texts.
func summary(found ...Finding) string {
	var all []string
	for _, f := range found {
		all = append(all, string(f.State)+" "+f.Text)
	}
	return strings.Join(all, "; ")
}

func TestFindings(t *testing.T) {
	const gib = 1 << 30
	small := node()
	small.Broker.MaxStore = 95 * gib
	flushing := node()
	flushing.Logs[0].Flush = configs.FlushSync
	for _, c := range []struct {
		got  string
		want string
	}{
		{summary(assessFreeSpace(node(), diskspace.Usage{Free: 50 * gib, Total: 100 * gib})...), "ok 50.0 GiB of 100.0 GiB are free"},
		{summary(assessFreeSpace(node(), diskspace.Usage{Free: 3 * gib, Total: 100 * gib})...), "problem us-east/us-east-1 has 3.0 % of its disk free, below 5 %"},
		{summary(assessFreeSpace(node(), diskspace.Usage{Free: 50 * gib, Total: 80 * gib})...), "notice retention.max_bytes allows logs to hold 80.0 GiB, but replication stops at 72.0 GiB"},
		{summary(assessFreeSpace(small, diskspace.Usage{Free: 50 * gib, Total: 100 * gib})...), "notice broker.max_store is 95.0 GiB, but replication stops at 90.0 GiB"},
		{summary(assessFlush(node(), time.Millisecond)), "ok a flush takes 1ms"},
		{summary(assessFlush(flushing, 30*time.Millisecond)), "notice a flush takes 30ms, and every publish to a log with flush: sync waits"},
		{summary(assessFiles(node(), 1024, "the node")), "notice the node may open 1024 files, but the node needs 4112"},
		{summary(assessFiles(node(), 0, "the node")), "untried "},
		{summary(assessMemory(node(), 256<<20)), "notice the node may use 256.0 MiB of memory, but with 2 parts it needs 257.0 MiB"},
		{summary(assessClock(false, true, time.Minute)), "notice the clock is not synchronised yet; the machine started 1m0s ago"},
		{summary(assessClock(false, true, time.Hour)), "notice the clock is not synchronised: start"},
		{summary(assessClock(true, true, time.Hour)), "ok "},
		{summary(assessSkew("eu-west/eu-west-1", 900*time.Millisecond, 0)...), ""},
		{summary(assessSkew("eu-west/eu-west-1", -3*time.Second, 2500*time.Millisecond)...), ""},
		{summary(assessSkew("eu-west/eu-west-1", -3*time.Second, time.Second)...), "notice this machine's clock is 3s ahead of that of eu-west/eu-west-1"},
		{summary(assessSkew("eu-west/eu-west-1", time.Minute, time.Second)...), "problem this machine's clock is 1m0s behind that of eu-west/eu-west-1"},
		{summary(assessAttempts("from here to eu-west/eu-west-1", []api.Attempt{{Port: "NATS", Address: "b:4222"}, {Port: "admin", Address: "https://b:8300", Problem: "no response"}})...),
			"problem no connection from here to eu-west/eu-west-1: admin at https://b:8300 (no response); open"},
	} {
		if !strings.HasPrefix(c.got, c.want) || c.want == "" && c.got != "" {
			t.Errorf("got  %s\nwant %s", c.got, c.want)
		}
	}
}

// Each cause is reported once, and a fault of another machine is not a problem here.
func TestPeerFindings(t *testing.T) {
	failed := []api.Attempt{{Port: "admin", Address: "https://b:8300", Problem: "no"}}
	there := api.Node{Region: "eu-west", Name: "b", Answering: true}
	away := there
	away.Answering = false
	for want, o := range map[string]peer{
		"ok eu-west/b and this node reach each other on all ports":    {Node: there},
		"problem eu-west/b rejects this node's credentials: ":         {Node: there, err: api.ErrForbidden, tried: failed},
		"notice eu-west/b does not respond: ":                         {Node: away, err: api.ErrNoAnswer, tried: failed},
		"problem no connection from here to eu-west/b: admin at":      {Node: there, err: api.ErrNoAnswer, tried: failed},
		"problem no connection from eu-west/b to this node: admin at": {Node: there, back: failed},
	} {
		if found := o.assess(""); len(found) != 1 || !strings.HasPrefix(summary(found...), want) {
			t.Errorf("got  %s\nwant %s", summary(found...), want)
		}
	}
}

// The guess uses the node's own offset between gossip and admin port.
func TestGuessAdminPort(t *testing.T) {
	e := checker{Config: Config{Node: node()}}
	for member, want := range map[string]string{
		"b.example.com:7946": "b.example.com:8300", "[2001:db8::1]:8046": "[2001:db8::1]:8400", "127.0.0.1:7946": "", "b:1x": "", "b:65500": "",
	} {
		if got := e.guessAddress(member, e.Node.Listen.Admin); got != want {
			t.Errorf("%s: %q, not %q", member, got, want)
		}
	}
}

func TestManyKeysInOwnRegionAreANotice(t *testing.T) {
	chk := checker{Config: Config{Node: &configs.Config{Region: "us-east", Node: "us-east-1"}}, runs: true}
	chk.deployment(api.Status{Logs: []api.Log{
		{Log: geo.Bucket("conf").Log(1), Origin: "us-east", Region: "us-east", State: api.LogOpen, Subjects: 2_000_000},
		{Log: geo.Bucket("conf").Log(1), Origin: "us-east", Region: "eu-west", State: api.LogOpen, Subjects: 2_000_000},
	}})
	if f := chk.found; len(f) != 1 || f[0].State != Notice || !strings.Contains(f[0].Text, "2.0 million keys in us-east") {
		t.Errorf("%+v", f)
	}
}

func TestUsersFileThatAllowsUnlistedClientsIsReported(t *testing.T) {
	for policy, want := range map[string]State{"": OK, "unlisted: allow": OK, "unlisted: allow\nteams: [{name: shop}]": Notice, "unlisted: refuse": OK} {
		chk := &checker{Config: Config{Node: node()}}
		chk.Node.UsersFile = filepath.Join(t.TempDir(), "users.yaml")
		if err := os.WriteFile(chk.Node.UsersFile, []byte(policy+"\nusers: [{name: ann, certificate: CN=ann}]\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		chk.users()
		if len(chk.found) != 1 || chk.found[0].State != want {
			t.Errorf("%q: %s, want %s", policy, summary(chk.found...), want)
		}
	}
}

func TestMissingBBRIsANoticeWithARemedy(t *testing.T) {
	for err, remedy := range map[error]string{syscall.ENOENT: "modprobe tcp_bbr", syscall.EPERM: "tcp_allowed_congestion_control"} {
		if found := assessBBR(false, err); found.State != Notice || !strings.Contains(found.Text, remedy) {
			t.Errorf("%v: %+v", err, found)
		}
		if found := assessBBR(true, err); found.State != OK {
			t.Errorf("%v, with link.host_congestion: %+v", err, found)
		}
	}
}
